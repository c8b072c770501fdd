package strong

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
)

// tableJobTimeout bounds one run of a table's job.
const tableJobTimeout = 15 * time.Second

// pausePerJob is each job's share of the pause between two rounds.
const pausePerJob = 5 * time.Millisecond

// scheduler runs one worker per table, so a table or a cluster that is stuck delays no other.
type scheduler struct {
	site
	nodes       *embedded.Supervisor
	converter   *converter
	replicas    *replicas
	fences      fences
	coordinator func() bool
}

// tableKey identifies a table. The ID is that in the multi-region cluster, if there is one.
type tableKey struct{ id, name string }

// tableJob is what a table's worker remembers between runs.
type tableJob struct {
	firstSeen time.Time
	lastErr   error
	sealed    bool // sealEmpty has succeeded
}

// run wakes the workers whenever a catalog changes, and every pollInterval.
func (s *scheduler) run(ctx context.Context, clusterChanged <-chan struct{}) {
	var workers loop.Workers[tableKey, chan struct{}]
	defer workers.Wait()
	for ctx.Err() == nil {
		changed := s.regional.Catalog().Changed()
		due := s.due()
		workers.Retain(func(key tableKey, _ chan struct{}) bool { return due[key] })
		for key := range due {
			wake, ok := workers.Get(key)
			if !ok {
				wake = make(chan struct{}, 1)
				workers.Start(ctx, key, wake, func(wanted context.Context) { s.work(ctx, key, wake, wanted.Done()) })
			}
			loop.Signal(wake)
		}
		// A round costs more the more tables there are, so changes are batched accordingly.
		loop.Sleep(ctx, min(time.Duration(len(due))*pausePerJob, pollInterval))
		select {
		case <-changed:
		case <-clusterChanged:
		case <-time.After(pollInterval):
		case <-ctx.Done():
		}
	}
}

// due returns the tables that need a worker on this node.
func (s *scheduler) due() map[tableKey]bool {
	coordinator, due := s.coordinator(), map[tableKey]bool{}
	for _, t := range s.state().Tables {
		if t.Strong == nil && t.ConversionError != "" {
			due[tableKey{t.ID, t.Name}] = true
		} else if t.Strong != nil && coordinator {
			due[tableKey{t.Strong.ID, t.Name}] = true
		}
	}
	for _, l := range s.nodes.All() {
		if !coordinator || !l.Joined() {
			continue
		}
		for _, shared := range l.Catalog().State().Tables {
			if hasReplica(shared, s.region) {
				due[tableKey{shared.ID, shared.Name}] = true
			}
		}
	}
	return due
}

func hasReplica(shared *catalog.Table, region string) bool {
	return shared.Strong != nil && shared.Status != catalog.Deleting && slices.Contains(shared.Strong.Regions, region)
}

// work reconciles a table at each wake-up. stop does not interrupt a run, whose own change may have caused it.
func (s *scheduler) work(ctx context.Context, key tableKey, wake, stop <-chan struct{}) {
	for j := (&tableJob{firstSeen: time.Now()}); ctx.Err() == nil; {
		select {
		case <-wake:
		case <-stop:
			return
		}
		j.lastErr = s.reconcile(ctx, key, j)
		if _, waits := errors.AsType[waitError](j.lastErr); j.lastErr != nil && !waits && ctx.Err() == nil {
			s.logger.Warn("failed to reconcile a strong table, will retry", "table", key.name, "error", j.lastErr)
		}
	}
}

func (s *scheduler) reconcile(ctx context.Context, key tableKey, j *tableJob) error {
	ctx, cancel := context.WithTimeout(ctx, tableJobTimeout)
	defer cancel()
	switch t := s.state().Tables[key.name]; {
	case t != nil && t.Strong == nil && t.ID == key.id:
		return s.fences.removeLateFences(ctx, t)
	case !s.coordinator():
	case t == nil || t.Strong == nil || t.Strong.ID != key.id:
		for _, l := range s.nodes.All() {
			if shared, ok := l.Catalog().State().TableByID(key.id); ok && l.Joined() && hasReplica(shared, s.region) {
				return s.replicas.adoptTable(ctx, shared, l)
			}
		}
	case t.Moving() != nil: // see runMoves
	case converting(t):
		return s.converter.convert(ctx, t, j)
	case t.Status != catalog.Deleting:
		if l := s.nodes.Running(t.Strong.Cluster); l.Joined() {
			return s.replicas.reconcileReplica(ctx, t, l, j)
		}
	}
	return nil
}
