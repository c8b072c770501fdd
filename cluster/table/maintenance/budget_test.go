package maintenance

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// exhaust makes a class wait for an hour after its next step, as if other partitions had used its share.
func (r *rig) exhaust(c background.Class, busyFor time.Duration) {
	r.opts.Budget.NoteBusy(busyFor)
	r.opts.Budget.Charge(c, time.Hour/8, 0)
}

func TestBackfillWaitsForTheBudgetAndNothingElseDoes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const items = 3 * background.SliceItems
		r.fill(items, 0)
		r.exhaust(background.Indexes, 20*time.Second)
		r.change(addIndex)
		time.Sleep(5 * time.Second)
		began := time.Now()
		r.change(enableStream)
		if took := time.Since(began); took > 2*recheckEvery {
			t.Errorf("new settings waited for %v", took)
		}
		if got := r.tended.Load(); got != background.SliceItems {
			t.Errorf("%d items were backfilled, want one slice", got)
		}
		r.until("the backfill on an idle node", func() bool { return r.tended.Load() == items })
	})
}

func TestBackfillWaitsForItsTurnAndNothingElseDoes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const items = 3 * background.SliceItems
		r.fill(items, 0)
		r.opts.Budget.NoteBusy(time.Hour)
		for range 1000 { // other partitions, whose turns last 20 s together
			r.opts.Budget.RequestTurn()
		}
		r.change(addIndex)
		time.Sleep(5 * time.Second)
		began := time.Now()
		if r.change(enableStream); time.Since(began) > 2*recheckEvery {
			t.Errorf("new settings waited for %v", time.Since(began))
		}
		if got := r.tended.Load(); got != 0 {
			t.Errorf("%d items were backfilled out of turn", got)
		}
		r.until("the backfill", func() bool { return r.tended.Load() == items })
	})
}

func TestPolledWorkWaitsForItsPhaseOnlyBesideClients(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		began, phase := time.Now(), loop.Phase(2, pollInterval*3/4)
		r.change(enableTTL)
		r.until("the backfill", func() bool { return r.meta().Settings.Backfilled })
		// afterPoll returns how long after the next poll something is done.
		afterPoll := func(prepare, await func()) time.Duration {
			time.Sleep(2*pollInterval - time.Since(began)%pollInterval - time.Millisecond)
			prepare()
			time.Sleep(2 * time.Millisecond)
			await()
			return time.Since(began) % pollInterval
		}
		fill := func() { r.fill(1, 0) }
		expired := func() { r.until("expiry", func() bool { return r.meta().Items == 0 }) }
		if took := afterPoll(fill, expired); took > phase/4 {
			t.Errorf("an idle node expired an item %v after the poll", took)
		}
		r.opts.Budget.NoteBusy(time.Hour)
		if took := afterPoll(fill, expired); took < phase || took > phase*5/4 {
			t.Errorf("a busy node expired an item %v after the poll, want %v", took, phase)
		}
		if took := afterPoll(func() {}, func() { r.change(enableStream) }); took > phase/4 {
			t.Errorf("new settings waited for %v", took)
		}
	})
}

func TestExpiryOnAFullDiskDoesNotWaitForTheBudget(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const items = 3 * background.SliceItems
		r.change(enableTTL)
		r.until("the backfill", func() bool { return r.meta().Settings.Backfilled })
		r.exhaust(background.Expiry, time.Hour)
		r.fill(items, 0)
		time.Sleep(10 * time.Second)
		if left := r.meta().Items; left != items-background.SliceItems {
			t.Errorf("%d of %d items are left, want one slice to have expired", left, items)
		}
		r.full.Store(true)
		r.until("expiry", func() bool { return r.meta().Items == 0 })
	})
}

func TestExpiryThatStaysBehindGetsMore(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.opts.Budget.NoteBusy(time.Hour)
		w := worker{opts: &r.opts, group: r}
		// rate returns how many items expire in a second, after a step that failed.
		rate := func(commit, behind time.Duration) (items int) {
			at := turn{behind: time.Now().Add(-behind)}
			failing := task{class: background.Expiry, step: func(*worker, context.Context) (bool, error) { return false, errors.New("overloaded") }}
			if _, err := w.takeTurn(t.Context(), failing, &at); err == nil {
				t.Fatal("the error was lost")
			}
			endless := task{class: background.Expiry, step: func(w *worker, _ context.Context) (bool, error) {
				time.Sleep(commit)
				items += w.maxItems
				return true, nil
			}}
			for began := time.Now(); time.Since(began) < time.Second; time.Sleep(time.Until(at.due)) {
				if _, err := w.takeTurn(t.Context(), endless, &at); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Minute)
			return items
		}
		for _, commit := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond} {
			early, late := rate(commit, urgencyDelay-time.Second), rate(commit, urgencyDelay+urgencyRamp)
			if unpaced := stepItems * int(time.Second/commit); early < 1000 || early > 2200 || late != unpaced {
				t.Errorf("with commits of %v, %d items a second expire at first, and %d of %d later", commit, early, late, unpaced)
			}
		}
	})
}

func TestBackfillKeepsUpWithInserts(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.opts.Budget.NoteBusy(time.Hour)
		w, at := worker{opts: &r.opts, group: r}, turn{}
		endless := task{class: background.Indexes, pending: func(*worker) bool { return true }, step: func(*worker, context.Context) (bool, error) { return true, nil }}
		for _, step := range []struct{ items, earned int }{{10, 0}, {110, 100}, {110, 0}} {
			r.fill(step.items, 1000)
			if _, err := w.takeTurn(t.Context(), endless, &at); err != nil {
				t.Fatal(err)
			}
			if w.maxItems != background.SliceItems+step.earned || w.maxBytes < background.SliceBytes+1000*step.earned {
				t.Errorf("a step of %d items and %d bytes after %d inserts", w.maxItems, w.maxBytes, step.earned)
			}
		}
	})
}

func TestCountingIsChargedForWholePages(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const pageTime = 25 * time.Millisecond
		worked := func() time.Duration { return r.opts.Budget.Stats()[background.Indexes].Worked }
		r.fill(2*stepItems+1, 0)
		r.opts.Budget.NoteBusy(time.Hour)
		r.configureTime.Store(int64(pageTime))
		r.change(addIndex)
		r.until("the backfill", func() bool { return r.meta().Settings.Backfilled })
		before := worked()
		r.until("the count", func() bool { return r.meta().Counts.Done })
		if charged := worked() - before; charged < 2*pageTime {
			t.Errorf("two pages of %v were charged %v", pageTime, charged)
		}
	})
}
