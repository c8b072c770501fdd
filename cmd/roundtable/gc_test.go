package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"
)

func TestGCPercent(t *testing.T) {
	const mb = 1 << 20
	for name, tc := range map[string]struct {
		limit, live, rate uint64
		want              int
	}{
		"idle":                     {512, 20, 1, 100},
		"light load":               {512, 40, 4, 200},
		"bounded by the limit":     {512, 50, 100, 500},
		"a third of the limit":     {512, 170, 100, 100},
		"over the limit":           {128, 200, 100, 100},
		"a small heap, much space": {65536, 32, 100, 800},
		"a large heap, much space": {65536, 4000, 500, 200},
		"a tiny heap":              {512, 4, 100, 1600},
		"before any collection":    {512, 0, 0, 100},
	} {
		tuner := gcTuner{limit: float64(tc.limit * mb)}
		settle := func(rate uint64) (percent int) {
			for range 180 {
				percent = tuner.percent(rate*mb, tc.live*mb)
			}
			return percent
		}
		if got := settle(tc.rate); got != tc.want {
			t.Errorf("%s: GOGC is %d, want %d", name, got, tc.want)
		}
		if got := settle(0); got != defaultGCPercent {
			t.Errorf("%s: GOGC is %d three minutes after the load", name, got)
		}
	}
}

var garbage []byte

func TestTuneGCLeavesTheUsersSetting(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 40))
	current := func() uint64 {
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	for setting, tuned := range map[string]bool{"": true, "50": false} {
		t.Setenv("GOGC", setting)
		synctest.Test(t, func(t *testing.T) {
			before, stop := current(), tuneGC()
			for range 5 {
				runtime.GC()
				_, live := readHeap()
				for range 16 + live>>20 {
					garbage = make([]byte, 1<<20)
				}
				time.Sleep(tuneGCEvery)
			}
			if got := current(); tuned && got <= defaultGCPercent || !tuned && got != before {
				t.Errorf("with GOGC=%q, the percentage went from %d to %d", setting, before, got)
			}
			if stop(); current() != before {
				t.Errorf("the percentage is %d afterwards, want %d", current(), before)
			}
		})
	}
}
