package trigger

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// pollInterval is how often a worker repeats a check that has no notification.
	pollInterval = time.Second
	// minMemoryBytes is the smallest share of a mapping.
	minMemoryBytes = 512 << 10
)

// workerID identifies a mapping at a local peer. A snapshot install replaces the peer.
type workerID struct {
	mapping *delivery
	peer    *group.Group
}

// Run delivers until ctx ends, then waits for the workers.
func (s *Service) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	// These wait for other nodes, and must not delay the scheduler or each other.
	tasks.Go(func() { (&watcher{Service: s}).run(ctx) })
	tasks.Go(func() { s.guardDisk(ctx) })
	s.scheduler.Run(ctx, s.opts.Clusters, s.wake, s.plan)
}

// plan assigns the workers, and divides the memory among their mappings.
func (s *Service) plan(pass *feed.Pass[workerID, *worker]) {
	mappings := s.deliveries()
	pass.Idle = len(mappings) == 0
	wanted := map[workerID]assignment{}
	var active []*delivery
	for _, d := range mappings {
		before := len(wanted)
		if s.assign(d, wanted); len(wanted) > before && d.config.Load().Enabled {
			active = append(active, d)
		}
	}
	for _, d := range active {
		d.memory.setLimit(max(s.opts.MemoryBytes/int64(len(active)), minMemoryBytes))
	}
	for id, a := range wanted {
		pass.Assign(id, func() *worker { return newWorker(s, a) })
	}
}

// assign adds the partitions that this node has to deliver for a mapping.
func (s *Service) assign(d *delivery, wanted map[workerID]assignment) {
	c := d.config.Load()
	at, err := s.locate(c.record)
	if err != nil || c.State == Creating {
		return
	}
	regional := s.opts.Node()
	for _, p := range at.Table.AllPartitions() {
		peer, ok := at.Node.Peer(p.Group)
		if !ok || at.Node.Host().Diverged(p.Group) || !feed.Delivers(peer, at.Node != regional) {
			continue
		}
		if m := peer.Machine().Meta(); m.Cursors.Find(s.opts.Region, c.UUID) != nil || isOpen(m.Streams, c.Stream.ID) {
			id := workerID{d, peer}
			wanted[id] = assignment{workerID: id, Located: at, partition: p}
		}
	}
}

func isOpen(streams []layout.Stream, id uint64) bool {
	return slices.ContainsFunc(streams, func(x layout.Stream) bool { return x.ID == id && x.End == 0 })
}

func (s *Service) deliveries() (all []*delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.mu.mappings {
		all = append(all, d)
	}
	return all
}

// workersByMapping also has the mappings without workers.
func (s *Service) workersByMapping() map[*delivery][]*worker {
	all := map[*delivery][]*worker{}
	for _, d := range s.deliveries() {
		all[d] = nil
	}
	for id, w := range s.scheduler.Workers() {
		if workers, ok := all[id.mapping]; ok {
			all[id.mapping] = append(workers, w)
		}
	}
	return all
}
