package lifecycle

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// probing is how a job asks a table's partitions whether the table may become ACTIVE.
type probing struct {
	// within is how long the job waits for the table's settings. An index backfill may take
	// longer, and then the next round asks again.
	within, retryEvery time.Duration
	concurrency        int
}

func (tm *Manager) probing() probing {
	if tm.opts.MultiRegion {
		// Each probe takes up to two round trips between regions.
		return probing{within: 3 * time.Second, retryEvery: 100 * time.Millisecond, concurrency: 256}
	}
	return probing{within: 500 * time.Millisecond, retryEvery: 5 * time.Millisecond, concurrency: 1}
}

// all reports whether probes 0 to count-1 succeed. The first failure cancels the others.
func (p probing) all(ctx context.Context, count int, probe func(context.Context, int) bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for first := range min(count, p.concurrency) {
		wg.Go(func() {
			for i := first; i < count && ctx.Err() == nil; i += p.concurrency {
				if !probe(ctx, i) {
					cancel()
				}
			}
		})
	}
	wg.Wait()
	return ctx.Err() == nil
}

// hasLeaders reports whether every group of a table has a leader that can be read.
func (tm *Manager) hasLeaders(ctx context.Context, table *catalog.Table) bool {
	return len(table.Partitions) > 0 && tm.probing().all(ctx, len(table.Partitions), func(ctx context.Context, i int) bool {
		p := table.Partitions[i]
		_, err := tm.opts.Dispatcher.Get(ctx, dispatch.Target{Group: p.Group, Peers: p.Peers}, probeKey(p), true)
		return err == nil
	})
}

// configured reports whether every partition of a table has its stream, and has built its
// indexes.
func (tm *Manager) configured(ctx context.Context, table *catalog.Table) bool {
	how, settings := tm.probing(), len(table.Indexes)+1
	ctx, cancel := context.WithTimeout(ctx, how.within)
	defer cancel()
	return how.all(ctx, len(table.Partitions)*settings, func(ctx context.Context, i int) bool {
		for !tm.hasSetting(ctx, table, table.Partitions[i/settings], i%settings) {
			if !loop.Sleep(ctx, how.retryEvery) {
				return false
			}
		}
		return true
	})
}

// hasSetting probes the table's i-th index in a partition or, after the last index, its stream.
func (tm *Manager) hasSetting(ctx context.Context, table *catalog.Table, p *catalog.Partition, i int) bool {
	at := dispatch.Target{Group: p.Group, Peers: p.Peers}
	if i < len(table.Indexes) {
		if hidden := table.IndexTable(table.Indexes[i].ID); hidden != nil && hidden.IndexOf.Phase.ServesReads() {
			return true
		}
		_, err := tm.opts.Dispatcher.Page(ctx, at, machine.PageRequest{Index: table.Indexes[i].ID, Limit: 1, CountOnly: true}, true)
		return err == nil
	}
	want := table.LatestStream()
	if want == nil {
		return true
	}
	events, err := tm.opts.Dispatcher.Events(ctx, at, dispatch.EventsRequest{})
	on := slices.ContainsFunc(events.Streams, func(s layout.Stream) bool { return s.ID == want.ID && s.End == 0 })
	return err == nil && on == (want.ClosedMillis == 0)
}

// vectorsBuilt reports whether searches of a table's new vector indexes find all its items.
func (tm *Manager) vectorsBuilt(ctx context.Context, table *catalog.Table) bool {
	if len(table.VectorIndexes) == 0 || table.Status != catalog.Creating && !table.BuildsVectorIndex() {
		return true
	}
	how := tm.probing()
	backoff := loop.Backoff{Min: how.retryEvery, Max: how.within / 4}
	for began := time.Now(); !tm.opts.Vectors.Ready(ctx, table); {
		if time.Since(began) >= how.within || !backoff.Sleep(ctx) {
			return false
		}
	}
	return true
}

// noteConfigured records that the partitions have a table's settings, while its vector index is not yet built.
func (tm *Manager) noteConfigured(ctx context.Context, table *catalog.Table) error {
	if table.Status != catalog.Updating || table.ConfiguredEpoch == table.Epoch {
		return nil
	}
	_, err := tm.Update(ctx, table.Name, func(t *catalog.Table) error {
		if t.ID == table.ID && t.Status == catalog.Updating {
			t.ConfiguredEpoch = table.Epoch
		}
		return nil
	})
	return err
}

// probeKey is a key within a partition's range that no item has.
func probeKey(p *catalog.Partition) []byte {
	if len(p.Lo) > 0 {
		return p.Lo
	}
	return []byte{0}
}
