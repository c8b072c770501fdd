package history

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// sizeInterval is how often tables are measured.
	sizeInterval minute = 15
	// stepInterval is how often an unchanged step is repeated, so that older ones can expire.
	stepInterval = day
)

var (
	recordedMinutes = idOf(RecordedMinutes)
	tableSize       = idOf(TableSize)
	itemCount       = idOf(ItemCount)
)

// step is the gauges of a table from a minute until its next step. A deleted table has none.
type step struct {
	from   minute
	gauges map[seriesKey]float64
}

// gaugesOf returns the current gauges of a table. size may be nil, to report sizes as 0.
func gaugesOf(t *catalog.Table, size func(*catalog.Table, uint16) (items, bytes int64)) map[seriesKey]float64 {
	gauges := map[seriesKey]float64{{table: t.Name, metric: recordedMinutes}: 1}
	add := func(q qualifier, x *schema.Index) {
		settings := map[string]int64{OnDemandMaxReadRequestUnits: x.MaxReadUnits, OnDemandMaxWriteRequestUnits: x.MaxWriteUnits}
		if t.BillingMode == schema.Provisioned {
			settings = map[string]int64{ProvisionedReadCapacityUnits: x.ReadUnits, ProvisionedWriteCapacityUnits: x.WriteUnits}
		}
		for name, units := range settings {
			if units > 0 {
				gauges[seriesKey{t.Name, idOf(name), q}] = float64(units)
			}
		}
		var items, bytes int64
		if size != nil {
			items, bytes = size(t, x.ID)
		}
		gauges[seriesKey{t.Name, itemCount, q}] = float64(max(items, 0))
		gauges[seriesKey{t.Name, tableSize, q}] = float64(max(bytes, 0))
	}
	add(qualifier{}, &schema.Index{ReadUnits: t.ReadUnits, WriteUnits: t.WriteUnits, MaxReadUnits: t.MaxReadUnits, MaxWriteUnits: t.MaxWriteUnits})
	for i := range t.Indexes {
		if x := &t.Indexes[i]; !x.Local {
			add(qualifier{}.with(globalIndexDimension, x.Name), x)
		}
	}
	return gauges
}

func createdIn(t *catalog.Table) minute { return minuteOf(time.UnixMilli(t.CreatedMillis)) }

// sameSettings compares gauges without the values of their sizes.
func sameSettings(a, b map[seriesKey]float64) bool {
	for k, v := range a {
		other, ok := b[k]
		if !ok || other != v && k.metric != tableSize && k.metric != itemCount {
			return false
		}
	}
	return len(a) == len(b)
}

func (s step) row() row {
	r := row(newValue())
	for _, k := range slices.SortedFunc(maps.Keys(s.gauges), seriesKey.compare) {
		r = r.with(k, &summary{count: 1, sum: s.gauges[k]})
	}
	return r
}

func decodeStep(table string, from minute, r row) (step, error) {
	s := step{from, map[seriesKey]float64{}}
	return s, r.each(table, func(k seriesKey, value *summary) { s.gauges[k] = value.sum })
}

// gaugeWriter stores gauges when they change, while this node leads the catalog.
type gaugeWriter struct {
	lock
	opts *Options
	// last has the latest step of each table. It is nil while another node leads.
	last map[string]step
	// deferred has the tables whose only step is not stored, because it alone is no reason to
	// create the system table.
	deferred map[string]bool
}

// record stores the changes of the minute that has just ended.
func (w *gaugeWriter) record(ctx context.Context, own coverage) error {
	if err := w.acquire(ctx); err != nil {
		return err
	}
	defer w.release()
	if !w.opts.Leads() || w.opts.DiskFull() {
		w.last = nil
		return nil
	}
	if w.last == nil {
		if err := w.load(ctx); err != nil {
			return err
		}
	}
	ended, tables := own.Until-1, w.opts.Catalog().Tables
	changes, store := map[string]step{}, w.opts.Store.Exists()
	for name, t := range tables {
		old, known := w.last[name]
		switch {
		case !known:
			changes[name] = step{min(max(createdIn(t), own.From), own.Until), gaugesOf(t, w.opts.Size)}
		case !sameSettings(old.gauges, gaugesOf(t, nil)):
			changes[name], store = step{ended, gaugesOf(t, w.opts.Size)}, true
		case store && ended%sizeInterval == 0:
			if next := (step{ended, gaugesOf(t, w.opts.Size)}); !bytes.Equal(old.row(), next.row()) || ended >= old.from+stepInterval {
				changes[name] = next
			}
		}
	}
	for name := range w.last {
		if tables[name] == nil {
			changes[name] = step{from: own.Until}
		}
	}
	if store {
		if err := w.store(ctx, changes); err != nil {
			return err
		}
	}
	w.remember(changes, store)
	return nil
}

func (w *gaugeWriter) remember(changes map[string]step, stored bool) {
	if stored {
		clear(w.deferred)
	}
	for name, s := range changes {
		if len(s.gauges) == 0 {
			delete(w.last, name)
			delete(w.deferred, name)
			continue
		}
		w.last[name] = s
		if !stored {
			w.deferred[name] = true
		}
	}
}

func (w *gaugeWriter) load(ctx context.Context) error {
	last := map[string]step{}
	if w.opts.Store.Exists() {
		for record, err := range w.opts.Store.All(ctx, lastStepSpace, systable.Range{}) {
			if err != nil {
				return err
			}
			value := readValue(record.Value)
			from := minute(value.Uvarint())
			if last[record.Key], err = decodeStep(record.Key, from, value.Rest); err != nil {
				return err
			}
		}
	}
	w.last, w.deferred = last, map[string]bool{}
	return nil
}

// store writes the deferred steps and the changes. lastStepSpace comes last, so that the next
// leader repeats what was interrupted.
func (w *gaugeWriter) store(ctx context.Context, changes map[string]step) error {
	steps, latest := map[string]systable.Record{}, map[string]systable.Record{}
	expires := w.opts.Now().Add(Retention + 2*time.Duration(stepInterval)*time.Minute)
	add := func(table string, s step) {
		key, value := tablePrefix(table)+s.from.key(), s.row()
		steps[key] = systable.Record{Key: key, Value: value, Expires: expires}
		latest[table] = systable.Record{Key: table, Value: append(newValue(s.from), value...), Expires: expires}
	}
	for table := range w.deferred {
		add(table, w.last[table])
	}
	var deleted []string
	var ended []seriesKey // List finds the others in the catalog
	for table, s := range changes {
		if add(table, s); len(s.gauges) == 0 {
			delete(latest, table)
			deleted = append(deleted, table)
		}
		for k := range w.last[table].gauges {
			if _, ok := s.gauges[k]; !ok {
				ended = append(ended, k)
			}
		}
	}
	store := w.opts.Store
	if err := store.Put(ctx, stepSpace, slices.Collect(maps.Values(steps))...); err != nil {
		return err
	}
	if err := listSeries(ctx, store, ended, minuteOf(w.opts.Now())); err != nil {
		return err
	}
	if err := store.Put(ctx, lastStepSpace, slices.Collect(maps.Values(latest))...); err != nil {
		return err
	}
	return store.Delete(ctx, lastStepSpace, deleted...)
}
