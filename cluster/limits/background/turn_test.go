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
		cpus                int
		floor               float64
		idle                bool
		step, charged, want time.Duration
	}{
		"one at a time":     {cpus: 2, step: short, want: steps * short},
		"at the floor":      {cpus: 2, step: short, charged: short, want: (steps-1)*8*short + short},
		"one per four CPUs": {cpus: 16, step: short, charged: short, want: (steps - 1) * short},
		"without a quorum":  {cpus: 2, step: time.Minute, charged: short, want: (steps-1)*maxTurn + time.Minute},
		"a raised floor":    {cpus: 2, floor: 0.5, step: short, charged: short, want: short},
		"no clients":        {cpus: 2, idle: true, step: short, charged: short, want: short},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, began := NewBudget(Options{CPUs: c.cpus}), time.Now()
				b.UseBounds(func() Bounds { return Bounds{Min: max(c.floor, DefaultFloor), Max: 1} })
				if !c.idle {
					b.NoteBusy(time.Hour)
				}
				var all sync.WaitGroup
				for range steps {
					all.Go(func() {
						turn := b.RequestTurn()
						if turn.Waits() {
							<-turn.Ready()
						}
						time.Sleep(c.step)
						turn.End(c.charged)
					})
				}
				if all.Wait(); time.Since(began) != c.want {
					t.Errorf("the steps took %v, want %v", time.Since(began), c.want)
				}
			})
		})
	}
}

func TestPauseAfterATurnIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := NewBudget(Options{CPUs: 2}), time.Now()
		b.NoteBusy(time.Hour)
		b.RequestTurn().End(time.Minute)
		if <-b.RequestTurn().Ready(); time.Since(began) != maxTurnDebt {
			t.Errorf("waited %v", time.Since(began))
		}
	})
}

func TestAbandonedTurnExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := NewBudget(Options{CPUs: 2}), time.Now()
		b.NoteBusy(time.Hour)
		b.RequestTurn()
		b.RequestTurn()
		if <-b.RequestTurn().Ready(); time.Since(began) != 2*maxTurn {
			t.Errorf("waited %v behind two abandoned turns", time.Since(began))
		}
	})
}
