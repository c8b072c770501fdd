package nodestats

import (
	"context"
	"math"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func TestExportedSeries(t *testing.T) {
	measured, err := telemetry.New(telemetry.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer measured.Close()
	var r Recorder
	if err := r.observe(measured, func() engine.Stats { return engine.Stats{Bytes: 9, Lookups: 11, CompactionDebt: 7, Level0Fill: 0.5} }).Err(); err != nil {
		t.Fatal(err)
	}
	hooks := r.Hooks(nil)
	for _, d := range []time.Duration{0, time.Millisecond, time.Millisecond + 1, time.Minute} {
		hooks.Synced(d)
	}
	hooks.Committed(time.Second, true)
	w := httptest.NewRecorder()
	measured.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, want := range []string{
		`roundtable_wal_fsync_duration_seconds_bucket{le="0.0005"} 1`,
		`roundtable_wal_fsync_duration_seconds_bucket{le="0.001"} 2`,
		`roundtable_wal_fsync_duration_seconds_bucket{le="0.002"} 3`,
		`roundtable_wal_fsync_duration_seconds_bucket{le="16.384"} 3`,
		`roundtable_wal_fsync_duration_seconds_count 4`,
		`roundtable_wal_fsync_duration_seconds_sum 60.002000001`,
		`roundtable_raft_proposal_duration_seconds_count{scope="multi_region"} 1`,
		`roundtable_raft_proposal_duration_seconds_count{scope="regional"} 0`,
		`roundtable_raft_elections_total{cause="failure"} 0`,
		`roundtable_storage_compaction_debt_bytes 7`,
		`roundtable_storage_level0_fill_ratio 0.5`,
		`roundtable_storage_size_bytes 9`,
		`roundtable_storage_lookups_total 11`,
	} {
		if !strings.Contains(w.Body.String(), want+"\n") {
			t.Errorf("the scrape lacks %s", want)
		}
	}
}

func TestP99CoversOnlyTheInterval(t *testing.T) {
	var h histogram
	h.observe(time.Hour)
	before := h.counts()
	if got := before.p99Since(counts{}); got != 16.384 {
		t.Errorf("beyond the last bucket: %v", got)
	}
	if got := before.p99Since(before); got != 0 {
		t.Errorf("without observations: %v", got)
	}
	for range 98 {
		h.observe(time.Millisecond)
	}
	h.observe(20 * time.Millisecond)
	h.observe(20 * time.Millisecond)
	if got := h.counts().p99Since(before); math.Abs(got-0.024) > 1e-9 {
		t.Errorf("got %v, want the middle of the bucket from 16 to 32 ms", got)
	}
}

func TestOverlappingStallsCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c stallClock
		first := c.begin()
		time.Sleep(time.Second)
		second := c.begin()
		time.Sleep(time.Second)
		first()
		if got := c.total(); got != 2*time.Second {
			t.Errorf("during the stall: %v", got)
		}
		time.Sleep(time.Second)
		second()
		time.Sleep(time.Second)
		if got := c.total(); got != 3*time.Second {
			t.Errorf("after the stall: %v", got)
		}
	})
}

func TestSamplerKeepsAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		s := &sampler{
			recorder: new(Recorder),
			publish:  func(context.Context, Sample) {},
			storage:  func() engine.Stats { return engine.Stats{Bytes: 9, Lookups: 11, CompactionDebt: 7} },
			requests: func() int64 { return 5 * int64(time.Since(start)/time.Second) },
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		s.run(ctx)
		samples := s.list()
		oldest, newest := samples[0], samples[len(samples)-1]
		if len(samples) != 360 || time.Since(oldest.Time) > time.Hour || time.Since(newest.Time) > interval {
			t.Errorf("%d samples from %v to %v", len(samples), oldest.Time, newest.Time)
		}
		if newest.RequestsPerSecond != 5 || newest.DiskBytes != 9 || newest.CompactionDebtBytes != 7 || newest.MemoryBytes == 0 {
			t.Errorf("the newest sample is %+v", newest)
		}
	})
}

func BenchmarkObserve(b *testing.B) {
	hooks := new(Recorder).Hooks(nil)
	for b.Loop() {
		hooks.Committed(3*time.Millisecond, false)
	}
}
