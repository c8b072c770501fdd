package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/chart"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// reference-latency: YCSB A on a fixed schedule at shares of its maximum rate, as a plot.

const (
	// tailLimit is the p99 in milliseconds for which the highest rate is reported.
	tailLimit            = 10
	referenceLatencyTime = 20 * time.Second
)

// referenceShares are closer together at low rates, where p99 passes tailLimit.
var referenceShares = []float64{0.05, 0.1, 0.15, 0.2, 0.3, 0.5, 0.7}

func durationOfReferenceLatency(l *lab) time.Duration {
	_, rounds, _ := l.largeSize()
	return time.Duration(rounds*(1+len(referenceShares))) * (l.loadTime(referenceLatencyTime) + 4*time.Second)
}

func measureReferenceLatency(ctx context.Context, l *lab) error {
	items, _ := l.referenceSizes()
	r := l.reference(3, items)
	if err := l.loadReferences(ctx, r); err != nil {
		return err
	}
	if err := r.start(ctx); err != nil {
		return err
	}
	if err := r.cache(); err != nil {
		return err
	}
	s := system{name: r.name, processes: r.processes, clients: r.ycsb, settle: r.settle}
	name := fmt.Sprintf("YCSB A, %d clients", productionClients)
	most, err := l.alternate(ctx, name, []system{s}, func(s system) (load.Sample, error) { return l.closedLoop(ctx, s, "ycsb-a") })
	if err != nil {
		return err
	}
	l.report(unlessFailed(judge.Alone(l.goal, name, "op/s", most[0].samples.perSecond(), judge.Target{}), most...))

	var systems []system
	rates := map[string]float64{}
	for _, share := range referenceShares {
		rate := share * judge.Median(most[0].samples.perSecond())
		s.name, s.settle = fmt.Sprintf("%.0f op/s", rate), context.Cause // compactions are part of the latency
		systems, rates[s.name] = append(systems, s), rate
	}
	d := l.loadTime(referenceLatencyTime)
	taken, err := l.alternate(ctx, "YCSB A", systems, func(s system) (load.Sample, error) { return l.scheduled(ctx, s, rates[s.name], d) })
	if err != nil {
		return err
	}
	l.report(l.valueRow(fmt.Sprintf("highest rate with a p99 below %d ms", tailLimit), "op/s", highestRate(taken, tailLimit), judge.Target{}))
	r.reportMemory(ctx, "latency")
	return l.plotReferenceLatency(r, taken, d)
}

// ycsb returns clients that read consistently and replace items. The table keeps its keys and its size.
func (r *reference) ycsb(name string) (func(int) (load.Client, error), error) {
	return r.ycsbOf(name, r.items, r.get, r.overwrite)
}

// highestRate returns the rate up to which the median p99 stays below a limit and no request fails, or 0.
// The turns are in the order of their rates.
func highestRate(taken []roundSamples, limit float64) (rate float64) {
	for _, t := range taken {
		if judge.Median(t.samples.p99()) >= limit || t.samples.errors() != "" {
			break
		}
		rate = judge.Median(t.samples.perSecond())
	}
	return rate
}

func (l *lab) plotReferenceLatency(r *reference, taken []roundSamples, d time.Duration) error {
	plot := chart.Chart{
		Title: "YCSB A on three encrypted nodes", X: "requests per second", Y: "latency, ms",
		Note: fmt.Sprintf("fixed schedule; %d items of 1 KB; one GSI; medians of %d rounds of %v", r.items, len(taken[0].samples), d),
	}
	for _, t := range taken {
		l.report(judge.Alone(l.goal, "CPU use at "+t.name, "%", t.samples.busyPercent(), judge.Target{}))
	}
	for i, percentile := range []func(series) []float64{series.p50, series.p99, series.p999} {
		line := chart.Series{Name: []string{"p50", "p99", "p99.9"}[i]}
		for _, t := range taken {
			label := line.Name + " at " + t.name
			l.report(unlessFailed(judge.Alone(l.goal, label, "ms", percentile(t.samples), judge.Target{}), t))
			if t.samples.errors() == "" { // failures can be fast
				line.Points = append(line.Points, chart.Point{X: judge.Median(t.samples.perSecond()), Y: judge.Median(percentile(t.samples)), Label: label})
			}
		}
		plot.Series = append(plot.Series, line)
	}
	return l.writePlot("reference-latency.svg", plot)
}
