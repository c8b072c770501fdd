package history

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// read iterates over records.
func (r *Recorder) read(ctx context.Context, space string, keys systable.Range) iter.Seq2[systable.Record, error] {
	return r.opts.Store.All(ctx, space, keys)
}

// selection is the argument of List: one table, or a whole account if name is empty.
type selection struct{ member, name string }

func (s selection) has(table string) bool {
	member, name := schema.SplitName(table)
	return member == s.member && (s.name == "" || name == s.name)
}

// List implements Reader. It reads one small record per series.
func (r *Recorder) List(ctx context.Context, table string, since time.Time) ([]Series, error) {
	now := minuteOf(r.opts.Now())
	from := max(minuteOf(since), now-retention)
	found := map[seriesKey]bool{}
	var selected selection
	selected.member, selected.name = schema.SplitName(table)
	live, err := r.recent(ctx, recentRequest{Tables: []string{table}, AllTables: selected.name == "", Minutes: span{from, now + hour}})
	if err != nil {
		return nil, err
	}
	for _, reply := range live {
		for k, value := range reply.rows {
			if !selected.has(k.table) {
				continue
			}
			if err := value.each(k.table, func(k seriesKey, _ *summary) { found[k] = true }); err != nil {
				return nil, err
			}
		}
	}
	for name, t := range r.opts.Catalog().Tables {
		if selected.has(name) && from <= now {
			for k := range gaugesOf(t, nil) {
				found[k] = true
			}
		}
	}
	if err := r.listStored(ctx, table, selected, from, found); err != nil {
		return nil, err
	}
	var all []Series
	for _, k := range slices.SortedFunc(maps.Keys(found), seriesKey.compare) {
		if k.known() {
			all = append(all, k.series())
		}
	}
	return all, nil
}

func (r *Recorder) listStored(ctx context.Context, table string, selected selection, from minute, found map[seriesKey]bool) error {
	var keys systable.Range
	if selected.name != "" {
		keys.Prefix = tablePrefix(table)
	}
	for record, err := range r.read(ctx, seriesSpace, keys) {
		if err != nil {
			return err
		}
		k, err := decodeSeriesKey(record.Key)
		if err != nil {
			return err
		}
		if listed := minute(readValue(record.Value).Uvarint()); listed+listInterval > from && selected.has(k.table) {
			found[k] = true
		}
		if len(found) > maxPoints {
			return ErrTooLarge
		}
	}
	return nil
}

// rows iterates over the rows of a reply.
func (reply *recentReply) rows(yield func(rowKey, row) bool) {
	for _, b := range reply.Batches {
		for table, value := range b.Rows {
			if !yield(rowKey{table, b.Minute, b.ID}, value) {
				return
			}
		}
	}
}
