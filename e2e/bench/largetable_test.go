package main

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

func TestMachineCounters(t *testing.T) {
	before := parseCPUTicks("cpu  100 0 50 800 10 0 5 35 70 0\ncpu0 1 2 3")
	after := parseCPUTicks("cpu  200 0 90 850 10 0 10 40 170 0\ncpu0 1 2 3")
	if got := after.stolenSince(before); got != "2.5%" {
		t.Errorf("stolen: %s", got)
	}
	if got := after.busySince(before); got != 0.75 {
		t.Errorf("busy: %v", got)
	}
	if got := parseCPUTicks("").stolenSince(cpuTicks{}); got != "unknown" {
		t.Errorf("stolen, without counters: %s", got)
	}
	if got, err := parseBytesWritten("  1 2 3 4 5 6 7 8 9\n"); got != 7*512 || err != nil {
		t.Errorf("written: %d, %v", got, err)
	}
	if _, err := parseBytesWritten("1 2"); err == nil {
		t.Error("short statistics are accepted")
	}
}

func TestMarkMillis(t *testing.T) {
	const log = `gc 1 @0.016s 3%: 0.040+1.5+0.004 ms clock, 0.081+0.31/0.21/0+0.008 ms cpu, 3->4->1 MB, 4 MB goal, 2 P
level=INFO msg=ready
gc 2 @31.2s 0%: 0.1+120+0.02 ms clock, 0.2+3/60/50+0.04 ms cpu, 290->295->130 MB, 300 MB goal, 2 P
`
	if got := markMillis([]byte(log)); got != 121.5 {
		t.Errorf("got %v ms, want 121.5", got)
	}
}

func TestOnlyLastItemsExpire(t *testing.T) {
	table := keptTable{items: 10}
	for i := range table.items {
		var item map[string]any
		if err := json.Unmarshal([]byte(table.item(i)), &item); err != nil {
			t.Fatal(err)
		}
		if _, expires := item[expiryAttribute]; expires != (i >= 8) {
			t.Errorf("item %d expires: %t", i, expires)
		}
	}
}

func TestComparableRate(t *testing.T) {
	for maximum, want := range map[float64]float64{1400: 630, 9000: largeTableRate} {
		if got := comparableRate(maximum); got != want {
			t.Errorf("%v of %v, want %v", got, maximum, want)
		}
	}
}

func TestAlternateReversesOrder(t *testing.T) {
	l, n := newTestLab(t), 0.0
	systems := []system{{name: "a", settle: context.Cause}, {name: "b", settle: context.Cause}}
	taken, err := l.alternate(t.Context(), "x", systems, func(system) (load.Sample, error) {
		n++
		return load.Sample{PerSecond: n}, nil
	})
	if err != nil || !slices.Equal(taken[0].samples.perSecond(), []float64{1, 4}) || !slices.Equal(taken[1].samples.perSecond(), []float64{2, 3}) {
		t.Errorf("%+v, %v", taken, err)
	}
}

func TestInvalidMeasurementsHaveNoVerdict(t *testing.T) {
	compare := func(ours, theirs int64) judge.Row {
		a, b := roundSamples{samples: series{{P99: 1, Errors: ours}}}, roundSamples{name: "b", samples: series{{P99: 4, Errors: theirs}}}
		return new(lab).compare("p99", "ms", a, b, series.p99, judge.AtMost(0.35))
	}
	valid := compare(0, 0)
	if row := requireReads(valid, 1, 1); row.Met == nil || !*row.Met {
		t.Errorf("not met: %s", row.Line())
	}
	for _, row := range []judge.Row{compare(1, 0), compare(0, 1), requireReads(valid, 0, 1), requireReads(valid, 1, 0)} {
		if row.Met != nil {
			t.Errorf("judged: %s", row.Line())
		}
	}
}

func TestCasesContinueAfterFailure(t *testing.T) {
	broken, measured := errors.New("broken"), 0
	err := newTestLab(t).eachCase(t.Context(), []string{"a", "b"}, func(string) error { measured++; return broken })
	if !errors.Is(err, broken) || measured != 2 {
		t.Errorf("%d cases: %v", measured, err)
	}
}

func TestHighestRate(t *testing.T) {
	at := func(rate float64, p99 ...float64) (t roundSamples) {
		for _, ms := range p99 {
			t.samples = append(t.samples, load.Sample{PerSecond: rate, P99: ms})
		}
		return t
	}
	failed := at(200, 1)
	failed.samples[0].Errors, failed.samples[0].First = 1, errors.New("rejected")
	for name, c := range map[string]struct {
		taken []roundSamples
		want  float64
	}{
		"one slow round":            {[]roundSamples{at(100, 3, 3, 3), at(200, 5, 40, 6), at(300, 10, 12, 9)}, 200},
		"a slower rate is too slow": {[]roundSamples{at(100, 11), at(200, 5)}, 0},
		"a failure":                 {[]roundSamples{at(100, 3), failed, at(300, 3)}, 100},
	} {
		if got := highestRate(c.taken, 10); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

type countedClient struct{ open *atomic.Int64 }

func (countedClient) Do(context.Context) error { return nil }
func (c countedClient) Close()                 { c.open.Add(-1) }

func TestWarmUpKeepsItsConnections(t *testing.T) {
	var opened, open atomic.Int64
	reuse, closeAll := reuseClients(func(int) (load.Client, error) {
		opened.Add(1)
		open.Add(1)
		return countedClient{&open}, nil
	})
	for range 2 {
		atRate(t.Context(), 1000, time.Millisecond, nil, reuse)
	}
	if closeAll(); opened.Load() != scheduledClients || open.Load() != 0 {
		t.Errorf("%d clients were opened, and %d are still open", opened.Load(), open.Load())
	}
}
