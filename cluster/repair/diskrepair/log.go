package diskrepair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
)

// maxLogRepairs within retryWindow keeps a failing device from rewriting its log for ever.
const maxLogRepairs = 16

// LogRepair removes damage from the log of a running node, and reports it.
type LogRepair struct {
	disk    *Disk
	discard func(context.Context, *wal.GroupLog) error
	fatal   func(error)
	events  cluster.EventFunc

	// busy holds a token during a repair, and guards recent.
	busy   chan struct{}
	recent []time.Time
}

// NewLogRepair takes the discard function of wal.Log.Repair.
func NewLogRepair(d *Disk, discard func(context.Context, *wal.GroupLog) error, fatal func(error), events cluster.EventFunc) *LogRepair {
	return &LogRepair{disk: d, discard: discard, fatal: fatal, events: events, busy: make(chan struct{}, 1)}
}

// Run repairs the log whenever it has found damage.
func (l *LogRepair) Run(ctx context.Context) {
	for {
		select {
		case <-l.disk.log.Damaged():
		case <-ctx.Done():
			return
		}
		for backoff := (loop.Backoff{Min: time.Second, Max: time.Minute}); ; backoff.Sleep(ctx) {
			err := l.repair(ctx)
			if err == nil || ctx.Err() != nil || storage.AsDamage(err) != nil { // damage has stopped the node
				break
			}
			l.disk.dir.Logger.Warn("failed to remove damage from the Raft log; will retry", "error", err)
		}
	}
}

// repair returns once all known damage is removed and on record.
func (l *LogRepair) repair(ctx context.Context) error {
	select {
	case l.busy <- struct{}{}:
		defer func() { <-l.busy }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	d := l.disk
	repaired, err := d.log.Repair(ctx, l.discard)
	if len(repaired) == 0 {
		return err
	}
	for _, e := range repaired {
		f := d.newFinding(storage.AsDamage(e), finding.Repaired)
		d.dir.Logger.Error("found a damaged segment of the Raft log, and replaced it; no data is lost", "file", f.File, "detail", f.Detail)
		l.events.Emit(cluster.Event{Kind: cluster.RepairEvent}, "The damaged file %s on node %s was replaced without loss.", f.File, d.dir.ID)
		if err := d.repairs.Update(func(r *datadir.Repair) { r.Add(f) }); err != nil {
			d.dir.Logger.Warn("failed to record the repair", "file", f.File, "error", err)
		}
	}
	l.recent = append(slices.DeleteFunc(l.recent, func(t time.Time) bool { return time.Since(t) > retryWindow }), time.Now())
	if len(l.recent) > maxLogRepairs {
		_, dir := d.dir.Log()
		err = storage.Damaged(dir, fmt.Errorf("it has needed %d repairs within %v", len(l.recent), retryWindow))
		l.fatal(err)
	}
	return err
}
