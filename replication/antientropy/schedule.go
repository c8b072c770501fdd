package antientropy

import (
	"context"
	"hash/fnv"
	"log/slog"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// maxExactBalances bounds the memory of the passes that wait for their next time slice. Each takes up to 9 MB.
const maxExactBalances = 2

// scheduleEntry is the next time slice of a Pair.
type scheduleEntry struct {
	at       time.Time
	replicas string
	// pass is the comparison in progress, or nil. again says that another must follow at once.
	pass  *pass
	again bool
	// stored says that Tables.LoadPasses may return a record.
	stored bool
	// retry is the wait after the last time slice, if that failed.
	retry time.Duration
}

func (r *Repairer) run() {
	var (
		now  time.Time
		back map[string]bool
		s    *catalog.State
		more bool
	)
	leader.Loop{
		Leads: r.options.Tables.Coordinator,
		Schedule: loop.Pauses(r.ctx, func() time.Duration {
			if more {
				return 0
			}
			return min(scheduleInterval, r.options.Every)
		}),
		EveryNode: func() {
			now = time.Now()
			back, s = r.reconnected(now), r.options.Tables.State()
			r.prune(s)
		},
		Reset: func() {
			clear(r.schedule)
			r.resumed, more = false, false
			r.publishProgress()
		},
	}.Run(r.ctx, func(context.Context) {
		more = r.runDue(s, back, now)
		r.publishProgress()
	})
}

// runDue gives a time slice to each comparison that is due, and reports whether any can continue at once.
// back has the regions that have reconnected.
func (r *Repairer) runDue(s *catalog.State, back map[string]bool, now time.Time) (more bool) {
	r.eachPair(s, func(p Pair, t *catalog.Table) { r.plan(p, t, back[p.Region], now) })
	r.resume()
	exact := 0
	r.eachPair(s, func(p Pair, t *catalog.Table) {
		e := r.schedule[p]
		if !now.Before(e.at) && r.comparable(t, p.Region) && r.options.Link(p.Region).Up() && r.options.Tables.Coordinator() {
			more = r.runSlice(p, t, e) || more
		}
		if e.pass != nil && len(e.pass.Balance.sums) > coarseBuckets {
			if exact++; exact > maxExactBalances {
				e.pass.Balance = e.pass.Balance.coarsened()
			}
		}
	})
	return more
}

// eachPair visits the pairs that this region compares: those with a region whose name sorts later.
func (r *Repairer) eachPair(s *catalog.State, visit func(Pair, *catalog.Table)) {
	for _, name := range s.TableNames() {
		t := s.Tables[name]
		for _, region := range t.Global.Others(r.options.Self) {
			if region > r.options.Self {
				visit(Pair{region, t.Global.ID}, t)
			}
		}
	}
}

// plan spreads first comparisons over the interval, and brings one forward if the replica set has
// changed or the region has reconnected.
func (r *Repairer) plan(p Pair, t *catalog.Table, back bool, now time.Time) {
	switch e, replicas := r.schedule[p], replicasOf(t); {
	case e == nil:
		h := fnv.New32a()
		h.Write([]byte(p.Region + p.TableID))
		r.schedule[p] = &scheduleEntry{at: now.Add(r.options.Every / 64 * time.Duration(h.Sum32()%64)), replicas: replicas}
	case e.replicas != replicas:
		*e = scheduleEntry{at: now, replicas: replicas, stored: e.stored}
	case back:
		e.at, e.again = now, e.pass != nil
	}
}

// runSlice advances a comparison, schedules its next time slice, and reports whether that is due at once.
func (r *Repairer) runSlice(p Pair, t *catalog.Table, e *scheduleEntry) (more bool) {
	if e.pass == nil {
		e.pass, e.again = newPass(t, p.Region), false
	}
	advanced := false
	err := r.compare(r.ctx, t, e.pass, func() { advanced = true })
	if advanced {
		e.retry = 0
		r.save(p, e)
	}
	switch {
	case err != nil:
		level := slog.LevelInfo
		if e.retry = min(max(2*e.retry, scheduleInterval), retryEvery); !e.pass.long() {
			level, e.pass, e.retry = slog.LevelDebug, nil, retryEvery
		}
		e.at = time.Now().Add(min(e.retry, r.options.Every))
		if r.ctx.Err() == nil {
			r.options.Logger.Log(r.ctx, level, "repair: failed to compare a table, will retry", "table", t.Name, "remote_region", p.Region, "error", err)
		}
	case e.pass.Phase != finished:
		return true
	default:
		if e.pass = nil; !e.again {
			e.at = time.Now().Add(r.options.Every)
		}
	}
	return false
}

func (r *Repairer) publishProgress() {
	comparing := map[Pair]float64{}
	for p, e := range r.schedule {
		if e.pass != nil {
			comparing[p] = e.pass.progress()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.comparing = comparing
}
