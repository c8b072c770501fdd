// Package leader runs region-wide background work on the leader of the catalog group. A Loop repeats a
// task there, and the Runner has the loops of the catalog's own jobs. A deposed leader may finish its
// round, so each round must be idempotent, and keep its progress where the next leader can resume it.
package leader

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Schedule yields whenever a round is due, and ends with the loop's context. Package loop has the
// schedules, such as Sleeps, Ticks and Wakeups.
type Schedule = func(yield func() bool)

// Loop runs rounds of a task while this node leads the catalog.
type Loop struct {
	Leads    func() bool
	Schedule Schedule
	// EveryNode, if set, is called whenever a round is due and before Leads, whichever node leads.
	EveryNode func()
	// Timeout bounds a round, unless it is 0.
	Timeout time.Duration
	// Reset, if set, is called instead of each round while this node does not lead. It discards what
	// another leader makes out of date.
	Reset func()
}

// Run returns when the schedule ends. A loss of leadership does not interrupt a round.
func (l Loop) Run(ctx context.Context, round func(context.Context)) {
	for range l.Schedule {
		if l.EveryNode != nil {
			l.EveryNode()
		}
		switch {
		case !l.Leads():
			if l.Reset != nil {
				l.Reset()
			}
		case l.Timeout > 0:
			bounded, cancel := context.WithTimeout(ctx, l.Timeout)
			round(bounded)
			cancel()
		default:
			round(ctx)
		}
	}
}

// Retry is Run for a round that can fail. It reports only the first failure of a series, which a success
// or a loss of leadership ends, and none once ctx has ended.
func (l Loop) Retry(ctx context.Context, round func(context.Context) error, report func(error)) {
	failing, reset := false, l.Reset
	l.Reset = func() {
		if failing = false; reset != nil {
			reset()
		}
	}
	l.Run(ctx, func(bounded context.Context) {
		err := round(bounded)
		if err != nil && !failing && ctx.Err() == nil {
			report(err)
		}
		failing = err != nil
	})
}

// Supervise keeps one goroutine of work for each key that due returns, while this node leads the catalog. It
// cancels the others, and restarts one that has returned. Once ctx and the schedule have ended, it waits for all.
func Supervise[K comparable](ctx context.Context, leads func() bool, schedule Schedule, due func() []K, work func(context.Context, K)) {
	var workers loop.Workers[K, struct{}]
	defer workers.Wait()
	keep := func(keys []K) { workers.Sync(ctx, slices.Values(keys), work) }
	Loop{Leads: leads, Schedule: schedule, Reset: func() { keep(nil) }}.Run(ctx, func(context.Context) { keep(due()) })
}
