package background

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestStepsTakeTurns(t *testing.T) {
	const steps, short = 12, 5 * time.Millisecond
	for name, c := range map[string]struct {
		cpus       int
		floor      float64
		step, want time.Duration
	}{
		"one at a time":     {2, DefaultFloor, short, steps * short},
		"one per four CPUs": {16, DefaultFloor, short, steps / 4 * short},
		"without a quorum":  {2, DefaultFloor, time.Minute, (steps-1)*maxTurn + time.Minute},
		"a raised floor":    {2, 0.5, short, short},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, began := NewBudget(Options{CPUs: c.cpus}), time.Now()
				b.UseBounds(func() Bounds { return Bounds{Min: c.floor, Max: 1} })
				var all sync.WaitGroup
				for range steps {
					all.Go(func() {
						end, _ := b.AwaitTurn(t.Context(), time.Hour)
						time.Sleep(c.step)
						end()
					})
				}
				if all.Wait(); time.Since(began) != c.want || len(b.turns) != 0 {
					t.Errorf("the steps took %v, want %v; %d turns are left", time.Since(began), c.want, len(b.turns))
				}
			})
		})
	}
}

func TestTurnFollowsThePauseOfThePreviousStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(Options{CPUs: 2})
		b.NoteBusy(time.Hour)
		for _, limit := range []time.Duration{time.Hour, time.Millisecond} {
			pause, began := b.Charge(Indexes, 4*time.Millisecond, 0), time.Now()
			end, _ := b.AwaitTurn(t.Context(), limit)
			if end(); pause < 30*time.Millisecond || time.Since(began) != min(pause, limit) {
				t.Errorf("with a pause of %v and a limit of %v, it waited %v", pause, limit, time.Since(began))
			}
		}
	})
}

func TestWaitForATurnEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(Options{CPUs: 2})
		end, _ := b.AwaitTurn(t.Context(), time.Hour)
		defer end()
		if _, ok := b.AwaitTurn(t.Context(), maxTurn/2); ok {
			t.Error("two steps have the turn")
		}
	})
}
