package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// reference-workloads: the maximum rate of each workload at both sizes, and its latency at half that rate.

var (
	referenceSizeCases = []string{"small", "large"}
	referenceWorkloads = []string{"ycsb-a", "ycsb-b", "ycsb-c"}
)

func durationOfReferenceWorkloads(l *lab) time.Duration {
	_, rounds, d := l.largeSize()
	cases, _ := chooseCases(l.settings, referenceSizeCases)
	return time.Duration(len(cases)*len(referenceWorkloads)*rounds) * (closedLoopTime(d) + d + 8*time.Second)
}

func measureReferenceWorkloads(ctx context.Context, l *lab) error {
	small, large := l.referenceSizes()
	return l.eachCase(ctx, referenceSizeCases, func(size string) error {
		r := l.reference(3, map[string]int{"small": small, "large": large}[size])
		if err := l.loadReferences(ctx, r); err != nil {
			return err
		}
		if err := r.start(ctx); err != nil {
			return err
		}
		if err := r.cache(); err != nil { // as much as fits, like a node that has run for long
			return err
		}
		for _, workload := range referenceWorkloads {
			if err := r.measureWorkload(ctx, workload); err != nil {
				return err
			}
		}
		r.reportMemory(ctx, "workloads")
		return nil
	})
}

func (r *reference) measureWorkload(ctx context.Context, workload string) error {
	l := r.lab
	s := system{
		name: r.name, processes: r.processes, settle: context.Cause, // compactions are part of the result
		clients: func(string) (func(int) (load.Client, error), error) { return r.ycsb(workload) },
	}
	report := func(name, unit string, t turns, value func(series) []float64) {
		l.report(unlessFailed(judge.Alone(l.goal, r.name+", "+name, unit, value(t.samples), judge.Target{}), t))
	}
	name := fmt.Sprintf("%s, %d clients", workload, productionClients)
	most, err := l.alternate(ctx, name, []system{s}, func(s system) (load.Sample, error) { return l.closedLoop(ctx, s, workload) })
	if err != nil {
		return err
	}
	report(name, "op/s", most[0], series.perSecond)
	report(name+": CPU per request", "µs", most[0], series.serverCPU)

	_, _, d := l.largeSize()
	rate := judge.Median(most[0].samples.perSecond()) / 2
	name = fmt.Sprintf("%s at %.0f op/s", workload, rate)
	half, err := l.alternate(ctx, name, []system{s}, func(s system) (load.Sample, error) { return l.scheduled(ctx, s, rate, d) })
	if err != nil {
		return err
	}
	report(name+": p50", "ms", half[0], series.p50)
	report(name+": p99", "ms", half[0], series.p99)
	report(name+": p99.9", "ms", half[0], series.p999)
	report(name+": CPU per request", "µs", half[0], series.serverCPU)
	return nil
}
