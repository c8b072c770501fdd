package pace

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// measure returns the table's units per second of eight workers whose estimates are too low.
func measure(t *testing.T, p *Pacer, d time.Duration, cost Units) float64 {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var requests atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for ctx.Err() == nil {
				if r, err := p.Reserve(ctx, cost.Table/2); err == nil {
					time.Sleep(20 * time.Millisecond)
					r.Settle(cost)
					requests.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return float64(requests.Load()) * cost.Table / d.Seconds()
}

func expectRate(t *testing.T, what string, got, want float64) {
	t.Helper()
	if math.Abs(got-want) > want/20 {
		t.Errorf("%s: %.1f units/s, want %.1f", what, got, want)
	}
}

func TestRates(t *testing.T) {
	const open = 4000 // what the workers reach without a limit
	table := Capacity{Units: Units{Table: 400}}
	indexed := Capacity{Units: Units{Table: 400, Indexes: map[string]float64{"narrow": 100, "sparse": 1}}}
	unenforced := Capacity{Units: table.Units, Unenforced: true}
	for name, c := range map[string]struct {
		limit    string
		capacity Capacity
		urgent   bool
		want     float64
	}{
		"default":             {"auto", table, false, 100},
		"share":               {"75%", table, false, 300},
		"rate":                {"1000", indexed, false, 1000},
		"unlimited":           {"unlimited", indexed, false, open},
		"on demand":           {"auto", Capacity{}, false, open},
		"index":               {"auto", indexed, false, 50},
		"unenforced":          {"auto", unenforced, false, open},
		"share of unenforced": {"25%", unenforced, false, 100},
		"urgent":              {"50%", indexed, true, open},
		"urgent with a rate":  {"200", table, true, 200},
	} {
		synctest.Test(t, func(t *testing.T) {
			var limit Limit
			if err := limit.Set(c.limit); err != nil || limit.String() != c.limit {
				t.Fatal(limit, err)
			}
			p, cost := New(limit), Units{Table: 10, Indexes: map[string]float64{"narrow": 5}}
			p.SetCapacity(c.capacity)
			p.SetUrgent(c.urgent)
			measure(t, p, 10*time.Second, cost)
			expectRate(t, name, measure(t, p, 20*time.Second, cost), c.want)
		})
	}
}

func TestCapacityChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Limit{})
		for _, step := range []struct{ capacity, want float64 }{{400, 100}, {4000, 100}, {200, 50}, {800, 100}} {
			p.SetCapacity(Capacity{Units: Units{Table: step.capacity}})
			expectRate(t, "after a change", measure(t, p, time.Minute, Units{Table: 10}), step.want)
		}
	})
}

func TestSlowdownAndRecovery(t *testing.T) {
	for _, c := range []struct{ capacity, full, least float64 }{{1600, 400, 400 / maxSlowdown}, {0, 4000, minOpenRate}} {
		synctest.Test(t, func(t *testing.T) {
			p, cost := New(Limit{}), Units{Table: 10}
			p.SetCapacity(Capacity{Units: Units{Table: c.capacity}})
			throttle := func() {
				var admitted [8]*Reservation
				for i := range admitted {
					admitted[i], _ = p.Reserve(t.Context(), 1)
				}
				for _, r := range admitted {
					r.Throttled()
				}
			}
			measure(t, p, 10*time.Second, cost)
			throttle()
			expectRate(t, "after concurrent throttles", p.Status().Rate, c.full/2)
			for range 12 {
				time.Sleep(slowdownInterval)
				throttle()
			}
			expectRate(t, "after lasting throttles", p.Status().Rate, c.least)
			expectRate(t, "while recovering", measure(t, p, 2*recoveryTime, cost), c.least*3/(2*math.Ln2))
			time.Sleep(time.Minute)
			measure(t, p, time.Second, cost)
			expectRate(t, "after the recovery", measure(t, p, 10*time.Second, cost), c.full)
		})
	}
}

func TestInvalidLimits(t *testing.T) {
	for _, text := range []string{"", "0", "0.5", "-1", "0%", "101%", "%", "NaN", "Inf", "fast"} {
		if l := (Limit{share: 1}); l.Set(text) == nil || l.share != 1 {
			t.Errorf("%q was accepted as %v", text, l)
		}
	}
}
