package job

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRate(t *testing.T) {
	type phase struct{ seconds, perSecond, every int64 }
	for name, c := range map[string]struct {
		total  int64
		phases []phase
		rate   float64
		left   time.Duration // 0 is unknown
	}{
		"just begun":        {1000, []phase{{4, 10, 1}}, 0, 0},
		"steady":            {1000, []phase{{10, 10, 1}}, 10, 90 * time.Second},
		"slowed down":       {10_000, []phase{{60, 100, 1}, {100, 10, 1}}, 10, 300 * time.Second},
		"with long steps":   {1000, []phase{{500, 1, 200}}, 1, 500 * time.Second},
		"without a total":   {0, []phase{{10, 10, 1}}, 10, 0},
		"beyond its total":  {50, []phase{{10, 10, 1}}, 10, 0},
		"overdue":           {110, []phase{{10, 10, 1}, {5, 0, 1}}, 10, 0},
		"stalled":           {10_000, []phase{{10, 10, 1}, {61, 0, 1}}, 0, 0},
		"stuck later":       {10_000, []phase{{2000, 1, 100}, {201, 0, 1}}, 0, 0},
		"stalled twice":     {10_000, []phase{{10, 10, 1}, {3600, 0, 1}, {5, 10, 1}, {601, 0, 1}}, 0, 0},
		"that barely moves": {1 << 62, []phase{{10, 1, 1}}, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var m rateMeter
			p := Progress{Total: c.total}
			got := m.observe(p, time.Now())
			for _, ph := range c.phases {
				for second := range ph.seconds {
					time.Sleep(time.Second)
					if n := ph.perSecond * ph.every; (second+1)%ph.every == 0 {
						p = p.plus(Progress{Done: n, Items: n, Bytes: 100 * n})
					}
					got = m.observe(p, time.Now())
				}
			}
			want := Rate{ItemsPerSecond: c.rate, BytesPerSecond: 100 * c.rate}
			if c.left > 0 {
				want.ExpectedEnd = time.Now().Add(c.left).UTC()
			}
			if got != want {
				t.Errorf("a job %s: got %+v, want %+v", name, got, want)
			}
		})
	}
}

func TestRateForgetsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m rateMeter
		var rate Rate
		for step := range int64(45) {
			if time.Sleep(time.Second); step == 10 {
				time.Sleep(time.Hour)
			}
			rate = m.observe(Progress{Items: 100 * step}, time.Now())
		}
		if rate.ItemsPerSecond != 100 {
			t.Errorf("got %+v after a stall, want 100 items a second", rate)
		}
	})
}

// A job that shares a slot is fast during its turn, and then waits for the others.
func TestRateIncludesTheWaitForASlot(t *testing.T) {
	for jobs := 2; jobs <= 10; jobs++ {
		synctest.Test(t, func(t *testing.T) {
			const perSecond = 2520 // a multiple of each number of jobs
			var m rateMeter
			var p Progress
			rate, want := m.observe(p, time.Now()), float64(perSecond/jobs)
			for turn := range 10 {
				for range time.Duration(jobs-1) * timeSlice / time.Second {
					time.Sleep(time.Second)
					if got := m.observe(p, time.Now()); got != rate {
						t.Fatalf("%d jobs: got %+v before turn %d, want %+v as before", jobs, got, turn, rate)
					}
				}
				for range timeSlice / time.Second {
					time.Sleep(time.Second)
					p.Items += perSecond
					rate = m.observe(p, time.Now())
					if turn > 0 && (rate.ItemsPerSecond < 0.5*want || rate.ItemsPerSecond > want) {
						t.Errorf("%d jobs: got %+v during turn %d, want about %v items a second", jobs, rate, turn, want)
					}
				}
				if rate.ItemsPerSecond != want {
					t.Errorf("%d jobs: got %+v after turn %d, want %v items a second", jobs, rate, turn, want)
				}
			}
		})
	}
}

// Metrics and finished tasks also read the progress, at any time.
func TestFrequentReadingsDoNotShortenTheRateWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m rateMeter
		var rate Rate
		for step := range int64(1001) {
			time.Sleep(10 * time.Millisecond)
			rate = m.observe(Progress{Items: step}, time.Now())
		}
		if rate.ItemsPerSecond != 100 {
			t.Errorf("got %+v, want 100 items a second", rate)
		}
	})
}
