package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/replication"
)

// Record is what is left of a run: all that there is to check. Checking it
// takes real time, so it is done outside of the bubble.
type Record struct {
	Plan Plan
	Log  *Log
	// Err is why the run could not be carried through: something did not come
	// back to life after everything was healed, or happened that must not.
	Err error

	Histories map[string][]check.Operation
	Newest    *check.Newest
	Versions  *check.Versions
	Kept      *check.Kept
	Own       map[string]*check.Kept
	// Held is what each region holds at the end.
	Held map[string]Holding
	// Peers is how peers of one group differ at the end.
	Peers error
	// Synced is how many writes to a strong table were checked for TwoRegions, and Durability the result.
	Synced     int
	Durability error
	// FourVoters is how long each peer move left its group with four voters: see StrongPlan.TimeMoves.
	FourVoters []time.Duration
	// Backups is set for a plan with backups.
	Backups *BackupRecord
	// Recovery is set for a plan with a partial network failure.
	Recovery partial.Recovery
	// transfers has the history of the workload "strong transactions".
	transfers *traffic.Transfers

	// Repaired is how many items regions have lost though they were delivered, and got back
	// when they were compared; Compared how many processes had compared two regions.
	Repaired, Compared int64
	// Splits and Scans count those that were seen to complete.
	Splits, Scans int64
	// Rebuilds counts the partitioned indexes that were found damaged.
	Rebuilds uint64
	// Damaged is set if a file was damaged. DamageFound counts those that nodes have found and repaired.
	Damaged     bool
	DamageFound int
	// FutureVersions is set if a wrong clock has given a write a version far in the future.
	FutureVersions bool

	// Work counts what the workload of each feature did, in a unit of its own.
	Work map[string]int
	// Requests counts the API requests of the workloads' clients that succeeded, by operation.
	Requests map[string]int
	applied  []Event
	noticed  []Kind

	Tally Tally
	// Virtual is how long the run took, Settling how long the regions took to
	// converge after everything was healed.
	Virtual, Settling time.Duration
}

// Twist is what a test adds to a plan.
type Twist struct {
	// Faults make the nodes of the regions named here wrong: negative controls.
	Faults map[string]node.Faults
	// Replicate changes how nodes take part in replication, from the beginning.
	Replicate func(*replication.Config)
	// Story takes the place of the plan's events. Clients go on beside it, for
	// as long as the storm lasts. It runs on the controller's goroutine.
	Story func(ctx context.Context, w *World) error
	// Healing, if set, shortens the waits for the nodes and the workloads after the storm, for faults that they may never recover from.
	Healing time.Duration
	// Checking, if set, shortens the time for which each workload repeats its final check.
	Checking time.Duration
	// Log, if set, is used as the run's log, so that it can be read before the run ends.
	Log *Log
	// Abort ends the run with ErrAborted once it is true. It may be set from outside the bubble.
	Abort *atomic.Bool
	// WithoutMergeTags runs the workload "merge" on a table where the last writer wins: a negative control.
	WithoutMergeTags bool
	// RegionalTokens makes the workload "strong transactions" use another token in each region: a negative control.
	RegionalTokens bool
}

// Run carries a plan out, within a bubble of testing/synctest, with the state
// of the nodes below dir.
func Run(plan Plan, dir string, twist Twist) *Record {
	log := cmp.Or(twist.Log, &Log{})
	w := New(Options{
		Seed: plan.Seed, Regions: plan.Regions, Dir: dir, Partitions: plan.Partitions,
		Network: plan.Network, Tuning: plan.Tuning, Leaders: plan.Leaders, Clock: plan.Clock, CheckpointEvery: plan.Checkpoint,
		Derive: plan.Derive, Forget: plan.Forget, Compare: plan.Compare, Replicate: twist.Replicate,
		Strong: plan.Strong, Backups: plan.Backups, Indexes: plan.Indexes, Spares: plan.Splits || plan.has(DrainNode, RemoveNode), Log: log,
		nodes: plan.partial.nodes,
	})
	w.fullDisks = plan.has(DiskFull, DisksFull)
	w.knowsTables = twist.Story == nil && plan.Mistake == nil && plan.Replicas == nil
	w.quorumHolds = plan.phase != nil
	rec := &Record{Plan: plan, Log: log, Histories: map[string][]check.Operation{}}
	watching, stop := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	if plan.Strong != nil && plan.Strong.TimeMoves {
		watchers.Go(func() { rec.FourVoters = w.timeMoves(watching) })
	}
	s := &simulation{World: w, plan: plan, twist: twist, rec: rec}
	rec.Err = s.drive()
	stop()
	watchers.Wait()
	log.Notef("over: %v", rec.Err)
	if w.aborted == nil && (rec.Err != nil || rec.Peers != nil) {
		w.describe()
	}
	rec.Err = errors.Join(w.aborted, rec.Err, w.Close(), w.Surprises(), w.checkRebuilds(rec))
	rec.Virtual = w.Elapsed()
	rec.Damaged = slices.ContainsFunc(w.Regions, func(r *Region) bool { return r.damaged.Load() })
	rec.Repaired, rec.Compared = w.repaired.Load(), w.compared.Load()
	rec.Splits, rec.Scans = w.splits.Load(), w.scans.Load()
	rec.applied, rec.noticed, rec.Requests = w.mu.applied, w.mu.noticed, w.mu.requests
	s.report()
	return rec
}

// spoil restarts the nodes of some regions with faults. It comes after the
// founding, which need not survive them.
func (w *World) spoil(ctx context.Context, faults map[string]node.Faults) error {
	if len(faults) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	w.options.Faults = faults
	for _, r := range w.Regions {
		if _, ok := faults[r.Name]; !ok {
			continue
		}
		for _, n := range r.Nodes {
			if err := n.Stop(false); err != nil {
				return err
			}
		}
	}
	return w.Calm(ctx)
}

// weather lets the events of a plan happen.
func (w *World) weather(ctx context.Context, events []Event) error {
	begin := time.Now()
	for i, e := range events {
		if err := w.pause(ctx, time.Until(begin.Add(e.At))); err != nil {
			return err
		}
		if err := w.Apply(ctx, e); err != nil {
			return err
		}
		// A restart can take seconds. The steps of a disk rollback must not catch up afterwards, because it
		// can be detected only if the other nodes have had time to see the disk's later state.
		if slices.ContainsFunc(events[i+1:], func(e Event) bool { return e.Kind == PutBack }) {
			begin = time.Now().Add(-e.At)
		}
	}
	return nil
}
