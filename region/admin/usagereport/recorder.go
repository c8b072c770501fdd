package usagereport

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/replication/receiver"
)

// recorder stores what this node has counted. It keeps whatever it cannot store, which takes one entry per table and month.
type recorder struct {
	env      *service.Env
	diskFull func() bool
	meter    meter
	// flushFailed is used only by the shutdown.
	flushFailed bool

	// busy guards the rest.
	busy lock
	// started is when this process began to record, and collected when it last drained the meter.
	started, collected time.Time
	// jumped has the days over which the region time has jumped, until they are in covered.
	jumped days
	// received has the write units of incoming replication that have been collected.
	received map[receiver.Source]uint64
	// pending is what has been collected and is in no ledger yet, by table ID.
	pending map[month]map[string]*counted
	ledgers map[month]*ledger
	// covered is nil until the node's earlier coverage has been read. stored is the Through that this process last stored.
	covered  *coverage
	stored   time.Time
	stopping bool
}

type counted struct {
	amounts
	table *catalog.Table
	day   day
}

func newRecorder(env *service.Env, diskFull func() bool) *recorder {
	return &recorder{env: env, diskFull: diskFull, busy: make(lock, 1), pending: map[month]map[string]*counted{}, ledgers: map[month]*ledger{}}
}

// prepare clears the mark of a clean shutdown before the node serves clients, so that a crash is noticed.
func (r *recorder) prepare(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = r.store(ctx) // the next round tries again, and logs a failure
}

// flush implements service.Service.Flush. A drained node may be unable to reach the system table, so the first call stores most.
func (r *recorder) flush(ctx context.Context, final bool) {
	endsWithProcess := r.env.Dir == "" && len(r.env.Node().Catalog().State().Nodes) == 1
	if endsWithProcess || final && r.flushFailed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	err := r.busy.do(ctx, func() error {
		r.stopping = final
		return r.storeLocked(ctx)
	})
	if r.flushFailed = err != nil; r.flushFailed {
		r.env.Logger.Info("the latest usage was not stored before shutdown", "error", err)
	}
}

// store stores everything that has been counted so far.
func (r *recorder) store(ctx context.Context) error {
	return r.busy.do(ctx, func() error { return r.storeLocked(ctx) })
}

func (r *recorder) storeLocked(ctx context.Context) error {
	now, writer := r.env.Node().Now(), writerOf(r.env.Node().ID())
	if now.Unix() == 0 { // the node does not know the time yet
		return nil
	}
	if r.started.IsZero() {
		r.started, r.collected = now, now
	}
	if now.Sub(r.collected).Abs() > silence {
		r.jumped = r.jumped.with(r.collected, now)
	}
	r.collect(now)
	if len(r.pending) == 0 && len(r.ledgers) == 0 && !r.env.System.Exists() {
		return nil // coverage alone is no reason to create the system table
	}
	if err := r.resume(ctx, writer); err != nil {
		return err
	}
	changed, err := r.storeTotals(ctx, writer, now)
	if err != nil || !changed && !r.stopping && now.Truncate(heartbeat).Equal(r.stored.Truncate(heartbeat)) {
		return err
	}
	c := r.covered
	c.Lost, r.jumped = append(c.Lost, r.jumped...), nil
	c.Through, c.Stopped, c.Recorded = now, r.stopping, c.Recorded.with(r.started, now)
	if err := c.save(ctx, r.env.System, writer); err != nil {
		return err
	}
	r.stored = now
	return nil
}

// collect moves the counts to pending, under the day of the previous call.
func (r *recorder) collect(now time.Time) {
	m, today, tables := monthOf(r.collected), dayOf(r.collected), r.env.Node().Catalog().State().Tables
	take := func(t *catalog.Table, a amounts) {
		if current := tables[t.Name]; current != nil && current.ID == t.ID {
			t = current
		}
		if r.pending[m] == nil {
			r.pending[m] = map[string]*counted{}
		}
		c := cmp.Or(r.pending[m][t.ID], new(counted))
		c.add(a)
		c.table, c.day, r.pending[m][t.ID] = t, today, c
	}
	r.meter.drain(take)

	received := map[receiver.Source]uint64{}
	for _, in := range r.env.Replicator.Metrics().Incoming {
		source, units := receiver.Source{Region: in.Region, TableID: in.GlobalID}, in.WriteUnits
		if received[source] = units; units >= r.received[source] { // or else the replica was deleted and added again
			units -= r.received[source]
		}
		if t := tables[in.Table]; t != nil && units > 0 {
			take(t, amounts{ReplicatedWriteUnits: float64(units)})
		}
	}
	// A table is often tagged after its first requests.
	if l := r.ledgers[m]; l != nil {
		for _, t := range tables {
			if own := l.latest[t.ID]; own != nil && own.From == today && !maps.Equal(own.Tags, t.Tags) && l.fits(&t.Table, today) {
				take(t, amounts{})
			}
		}
	}
	r.received, r.collected = received, now
}

// resume reads what the node's earlier processes have covered, and notes what may be missing since: after a crash,
// a process that did not record, or a jump of the clock.
func (r *recorder) resume(ctx context.Context, writer string) error {
	if r.covered != nil {
		return nil
	}
	all, err := loadCoverage(ctx, r.env.System)
	if err != nil {
		return err
	}
	c, known := all[writer]
	boot := r.env.Node().LiveProcesses()[r.env.Node().ID()].Boot
	if !known {
		c.Began = r.started
	} else if !c.Stopped || boot != c.Boot+1 || c.Through.Sub(r.started) > silence {
		c.Lost = c.Lost.with(c.Through, r.started)
	}
	c.Boot, r.covered = boot, &c
	return nil
}

func (r *recorder) storeTotals(ctx context.Context, writer string, now time.Time) (changed bool, _ error) {
	for m, counts := range r.pending {
		if r.ledgers[m] == nil {
			l, err := loadLedger(ctx, r.env.System, m, writer)
			if err != nil {
				return false, err
			}
			r.ledgers[m] = l
		}
		for _, c := range counts {
			r.ledgers[m].open(&c.table.Table, c.day).Amounts.add(c.amounts)
		}
		delete(r.pending, m)
	}
	if r.diskFull() { // the counts wait in the ledgers, whose size is limited
		return false, errDiskFull
	}
	for m, l := range r.ledgers {
		changed = changed || len(l.changed) > 0
		if err := l.save(ctx, r.env.System); err != nil {
			return false, err
		}
		if m != monthOf(now) {
			delete(r.ledgers, m)
		}
	}
	return changed, nil
}
