package main

import (
	"context"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// Cases with one setup share a region, and one that needs -previous is reported as missing.
func TestComparison(t *testing.T) {
	l, c := newTestLab(t), &comparison{}
	var events []string
	add := func(name string, on *setup, rate float64) *loadCase {
		return c.add(name, on, func(_ context.Context, e endpoints) (load.Sample, error) {
			events = append(events, name+" on "+e.name)
			return load.Sample{PerSecond: rate}, nil
		})
	}
	shared := &setup{name: "shared"}
	a, b, earlier := add("a", shared, 6), add("b", shared, 2), add("c", &setup{previous: true}, 1)
	c.figures = []figure{
		{"a", "op/s", series.perSecond, a, "b", b, judge.AtLeast(3)},
		{"a", "op/s", series.perSecond, a, "c", earlier, judge.AtLeast(3)},
	}
	c.then = func(context.Context) error { events = append(events, "then"); return nil }
	err := c.measure(t.Context(), l, func(ctx context.Context, s setup) (endpoints, error) {
		if s.previous {
			return l.start(ctx, s)
		}
		events = append(events, "start")
		return endpoints{name: s.name}, nil
	})
	want := []string{"start", "a on shared", "b on shared", "a on shared", "b on shared", "then"}
	if err != nil || !slices.Equal(events, want) {
		t.Fatalf("%q, %v", events, err)
	}
	if r := l.rows[0]; *r.Ratio != 3 || !*r.Met || r.Rounds != 2 {
		t.Errorf("%+v", r)
	}
	if r := l.rows[1]; r.Met != nil || r.Note != errNoPrevious.Error() {
		t.Errorf("%+v", r)
	}
}

// Each round starts the variants in a new order, and a sample stays with its variant.
func TestAtOnce(t *testing.T) {
	var started []float64
	taken, err := atOnce(newTestLab(t), []float64{10, 20}, []string{"a", "b"},
		func(variants []float64) ([]float64, error) {
			started = append(started, variants...)
			return variants, nil
		},
		func(system float64, workload int) (load.Sample, error) {
			return load.Sample{PerSecond: system + float64(workload)}, nil
		})
	if err != nil || !slices.Equal(started, []float64{20, 10, 10, 20}) {
		t.Fatalf("%v, %v", started, err)
	}
	if !slices.Equal(taken[0][10].perSecond(), []float64{10, 10}) || !slices.Equal(taken[1][20].perSecond(), []float64{21, 21}) {
		t.Errorf("%+v", taken)
	}
}

// Describing a benchmark starts nothing, so an estimate needs no server.
func TestEveryBenchmarkHasAnEstimate(t *testing.T) {
	l := newTestLab(t)
	l.settings.scale, l.settings.nodes = 1, 1
	for _, g := range goals() {
		if g.takes(l) <= 0 || len(l.opened) > 0 {
			t.Errorf("%s takes %v, and has started %d servers", g.name, g.takes(l), len(l.opened))
		}
	}
}
