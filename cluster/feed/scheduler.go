package feed

import (
	"context"
	"reflect"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

// Worker delivers one partition to one reader. If it returns while it is still assigned, the next
// pass starts another.
type Worker interface{ Run(context.Context) }

// Scheduler keeps a worker running for each delivery that this process is responsible for. Two workers
// with the same key never overlap. The zero value is ready.
type Scheduler[K comparable, W Worker] struct{ workers loop.Workers[K, W] }

// Pass is one round of scheduling. The workers that it neither assigns nor keeps are stopped.
type Pass[K comparable, W Worker] struct {
	// Nodes are the process's running members. A change of their catalogs starts the next pass.
	Nodes []*node.Node
	// CatalogChange says that such a change has started this pass, which therefore need not cover all workers.
	CatalogChange bool

	// Keep may be set, to select the workers that the pass has not covered.
	Keep func(K) bool
	// Idle may be set if there is nothing to deliver until the scheduler is woken. No timer runs meanwhile.
	Idle bool

	assigned map[K]bool
	start    func(K, func() W)
}

// Assign starts a worker for a key, unless it has one.
func (p *Pass[K, W]) Assign(key K, newWorker func() W) {
	p.assigned[key] = true
	p.start(key, newWorker)
}

// Run calls plan at once, every pollInterval, on receiving from wake, and when a catalog changes, so
// that the children of a split need not wait for a poll. When ctx ends, it waits for the workers.
func (s *Scheduler[K, W]) Run(ctx context.Context, clusters func() hosted.List, wake <-chan struct{}, plan func(*Pass[K, W])) {
	defer s.workers.Wait()
	start := func(key K, newWorker func() W) {
		if _, running := s.workers.Get(key); !running {
			w := newWorker()
			s.workers.Start(ctx, key, w, w.Run)
		}
	}
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	const alwaysAwaited, firstCatalog = 2, 3
	for event := 0; ctx.Err() == nil; {
		pass := Pass[K, W]{Nodes: clusters().Nodes(), CatalogChange: event >= firstCatalog, assigned: map[K]bool{}, start: start}
		// The channels are taken before plan reads the catalogs, so that no change is missed.
		events := []any{wake, ctx.Done(), ticker.C}
		for _, n := range pass.Nodes {
			events = append(events, n.Catalog().Changed())
		}
		plan(&pass)
		s.workers.Retain(func(key K, _ W) bool { return pass.assigned[key] || pass.Keep != nil && pass.Keep(key) })
		if pass.Idle {
			events = events[:alwaysAwaited]
		}
		event = awaitAny(events)
	}
}

// Workers returns the workers that have not been stopped. It is safe for concurrent use.
func (s *Scheduler[K, W]) Workers() map[K]W { return s.workers.All() }

// awaitAny receives from one of the channels, and returns its index.
func awaitAny(channels []any) int {
	cases := make([]reflect.SelectCase, len(channels))
	for i, c := range channels {
		cases[i] = reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(c)}
	}
	chosen, _, _ := reflect.Select(cases)
	return chosen
}
