package integration

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// fakeTables is a catalog of regional tables.
type fakeTables struct {
	mu      sync.Mutex
	state   *catalog.State
	changed chan struct{}
}

func (f *fakeTables) State() *catalog.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fakeTables) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fakeTables) Refresh(context.Context) error { return nil }

func (f *fakeTables) ReplicaRegions(*catalog.Table) []string { return []string{"eu"} }

func (f *fakeTables) edit(change func(tables map[string]*catalog.Table) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := &catalog.State{Tables: maps.Clone(f.state.Tables), System: f.state.System}
	if err := change(next.Tables); err != nil {
		return err
	}
	close(f.changed)
	f.state, f.changed = next, make(chan struct{})
	return nil
}

func (f *fakeTables) UpdateScaling(_ context.Context, name string, change func(*catalog.Table) error) (t *catalog.Table, err error) {
	err = f.edit(func(tables map[string]*catalog.Table) error {
		if tables[name] == nil {
			return storage.Errorf(storage.ResourceNotFound, "no table")
		}
		t = new(*tables[name])
		t.Indexes = slices.Clone(t.Indexes)
		tables[name] = t
		return change(t)
	})
	return t, err
}

func unitsOf(t *catalog.Table, d catalog.ScalingDimension) *int64 {
	switch index := t.Index(d.Index); {
	case t.BillingMode == schema.PayPerRequest, d.Index != "" && index == nil:
		return nil
	case index != nil && d.Write:
		return &index.WriteUnits
	case index != nil:
		return &index.ReadUnits
	case d.Write:
		return &t.WriteUnits
	}
	return &t.ReadUnits
}

func (f *fakeTables) ScaledUnits(t *catalog.Table, d catalog.ScalingDimension) (int64, bool) {
	if units := unitsOf(t, d); units != nil {
		return *units, true
	}
	return 0, false
}

func (f *fakeTables) ScaleCapacity(ctx context.Context, t *catalog.Table, d catalog.ScalingDimension, units int64) (*catalog.Table, error) {
	return f.UpdateScaling(ctx, t.Name, func(now *catalog.Table) error {
		current := unitsOf(now, d)
		if current == nil || *current != *unitsOf(t, d) {
			return storage.Errorf(storage.ResourceInUse, "changed")
		}
		*current = units
		return nil
	})
}

func (f *fakeTables) ClampCapacity(ctx context.Context, t *catalog.Table, d catalog.ScalingDimension) error {
	target, _ := t.ScalingTarget(d)
	_, err := f.ScaleCapacity(ctx, t, d, max(target.MinUnits, min(*unitsOf(t, d), target.MaxUnits)))
	return err
}

// fakeSystem is a system table.
type fakeSystem struct {
	mu       sync.Mutex
	spaces   map[string]map[string]systable.Record
	revision systable.Revision
	requests int
	readOnly bool
}

func live(r systable.Record) bool {
	return r.Revision != 0 && (r.Expires.IsZero() || time.Now().Before(r.Expires))
}

func (f *fakeSystem) Get(_ context.Context, space, key string) (systable.Record, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	if r := f.spaces[space][key]; live(r) {
		return r, nil
	}
	return systable.Record{}, systable.ErrNotFound
}

func (f *fakeSystem) All(_ context.Context, space string, r systable.Range) iter.Seq2[systable.Record, error] {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	var found []systable.Record
	for key, record := range f.spaces[space] {
		if live(record) && strings.HasPrefix(key, r.Prefix) && key > r.After && (r.Before == "" || key < r.Before) {
			found = append(found, record)
		}
	}
	slices.SortFunc(found, func(a, b systable.Record) int { return strings.Compare(a.Key, b.Key) })
	return func(yield func(systable.Record, error) bool) {
		for _, record := range found {
			if !yield(record, nil) {
				return
			}
		}
	}
}

func (f *fakeSystem) Commit(_ context.Context, writes ...systable.Write) (systable.Revision, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	if f.readOnly || len(writes) > 100 {
		return 0, errors.New("commit failed")
	}
	for _, w := range writes {
		if w.Compare && f.spaces[w.Space][w.Key].Revision != w.Revision {
			return 0, systable.ErrConflict
		}
	}
	f.revision++
	for _, w := range writes {
		if f.spaces[w.Space] == nil {
			f.spaces[w.Space] = map[string]systable.Record{}
		}
		w.Revision = f.revision
		f.spaces[w.Space][w.Key] = w.Record
		if w.Delete {
			delete(f.spaces[w.Space], w.Key)
		}
	}
	return f.revision, nil
}

func (f *fakeSystem) setReadOnly(readOnly bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readOnly = readOnly
}

func (f *fakeSystem) counts() (records, requests int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, space := range f.spaces {
		records += len(space)
	}
	return records, f.requests
}

type sample struct {
	metric, index string
	minute        int64
}

// fakeHistory has the metrics of one table.
type fakeHistory struct {
	history.Reader
	mu      sync.Mutex
	points  map[sample]history.Point
	missing map[int64]bool
}

func (f *fakeHistory) record(metric, index string, minute time.Time, count, sum float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if count > 0 {
		f.points[sample{metric, index, minute.Unix()}] = history.Point{Time: minute, Count: count, Sum: sum}
	}
}

func (f *fakeHistory) lose(minute time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.missing[minute.Unix()] = true
}

func (f *fakeHistory) Query(_ context.Context, queries []history.Query) ([]history.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	results := make([]history.Result, len(queries))
	for i, q := range queries {
		var index string
		if len(q.Series.Dimensions) > 1 {
			index = q.Series.Dimensions[1].Value
		}
		for minute := q.Start; minute.Before(q.End); minute = minute.Add(q.Period) {
			if p, ok := f.points[sample{q.Series.Name, index, minute.Unix()}]; ok {
				results[i].Points = append(results[i].Points, p)
			}
		}
	}
	return results, nil
}

func (f *fakeHistory) Complete(_ context.Context, start, end time.Time) (complete []bool, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for minute := start; minute.Before(end); minute = minute.Add(time.Minute) {
		complete = append(complete, !f.missing[minute.Unix()])
	}
	return complete, nil
}

type disabledHistory struct{ history.Reader }

func (disabledHistory) Complete(context.Context, time.Time, time.Time) ([]bool, error) {
	return nil, history.ErrDisabled
}
