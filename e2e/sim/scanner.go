package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A scan reads small pages slowly, so that partitions split between them.
const (
	scanPageItems = 12
	scanPause     = 120 * time.Millisecond
)

// diaries is the acknowledged diary entries, which are never changed or deleted.
type diaries struct {
	mu    sync.Mutex
	names map[source]map[string]bool
}

func (d *diaries) add(region int, at traffic.Key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := source{region, at.Table}
	if d.names == nil {
		d.names = map[source]map[string]bool{}
	}
	if d.names[s] == nil {
		d.names[s] = map[string]bool{}
	}
	d.names[s][at.Name] = true
}

func (d *diaries) of(s source) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.names[s]))
}

// scanner scans a table or, if index is not 0, one of its indexes, again and again until ctx ends. Each
// scan must return every entry that was acknowledged before it began, once.
func (t *Traffic) scanner(ctx context.Context, s source, index uint16) {
	r := t.world.Regions[s.region]
	var want, got []string
	req := machine.PageRequest{Index: index, Limit: scanPageItems}
	// A partitioned index lags, but none of its peers may answer without the items that preceded it.
	// A peer of the table may, after a restart, so co-located entries are read consistently.
	lags := index != 0 && t.preloaded != nil
	for t.rest(ctx, scanPause) {
		if req.Lo == nil {
			want, got = t.diaries.of(s), nil
		}
		if lags {
			want = t.preloaded
		}
		var page machine.Page
		if err := r.call(ctx, func(ctx context.Context, p *Process) error {
			table, err := p.items().Lookup(s.table)
			if err == nil {
				colocated := p.Node.Catalog().State().ServingIndexTable(table.ID, index) == nil
				page, err = p.items().Page(ctx, table, req, colocated)
			}
			return err
		}); err != nil {
			continue // with the same page, as an SDK does
		}
		for _, found := range page.Items {
			id, _, _ := found.Attribute("id") // a wrong name shows as a missing item
			got = append(got, id.Str())
		}
		if page.More {
			req.Lo = append(slices.Clone(page.Last), 0)
			continue
		}
		req.Lo = nil
		t.world.scans.Add(1)
		if err := check.Scanned(want, got); err != nil {
			t.world.unexpected(fmt.Errorf("%s, %s, index %d: %w", r.Name, s.table, index, err))
			return
		}
	}
}
