package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// reference-workloads: the maximum rate of each workload, and its latency at half that rate.

// The uniform workloads have no hot items, which caches could serve and the memtable could coalesce.
const uniformReads, uniformUpdates = "uniform reads", "uniform updates"

var (
	// Only the case small uses the small table.
	referenceWorkloadCases = []string{"small", "large", "uniform"}
	zipfianWorkloads       = []string{"ycsb-a", "ycsb-b", "ycsb-c"}
	referenceWorkloads     = map[string][]string{"small": zipfianWorkloads, "large": zipfianWorkloads, "uniform": {uniformReads, uniformUpdates}}
)

func durationOfReferenceWorkloads(l *lab) (total time.Duration) {
	_, rounds, d := l.largeSize()
	cases, _ := chooseCases(l.settings, referenceWorkloadCases)
	for _, name := range cases {
		total += time.Duration(len(referenceWorkloads[name])*rounds) * (closedLoopTime(d) + d + 8*time.Second)
	}
	return total
}

func measureReferenceWorkloads(ctx context.Context, l *lab) error {
	small, large := l.referenceSizes()
	return l.eachCase(ctx, referenceWorkloadCases, func(name string) error {
		r := l.reference(3, large)
		if name == "small" {
			r = l.reference(3, small)
		}
		if err := l.loadReferences(ctx, r); err != nil {
			return err
		}
		if err := r.start(ctx); err != nil {
			return err
		}
		if err := r.cache(); err != nil { // as much as fits, like a node that has run for long
			return err
		}
		for _, workload := range referenceWorkloads[name] {
			if err := r.measureWorkload(ctx, workload); err != nil {
				return err
			}
		}
		r.reportMemory(ctx, "workloads")
		return nil
	})
}

func (r *reference) workloadClients(workload string) (func(int) (load.Client, error), error) {
	switch workload {
	case uniformReads:
		return r.callers(func(c *caller) (string, func([]byte) error) { return r.get(c, c.random.IntN(r.items)) }), nil
	case uniformUpdates:
		return r.callers(func(c *caller) (string, func([]byte) error) { return r.moveInIndex(c, c.random.IntN(r.items)) }), nil
	}
	return r.ycsb(workload)
}

// moveInIndex builds a request that gives an item a new key in the GSI. No benchmark of three nodes queries that index.
func (r *reference) moveInIndex(c *caller, i int) (string, func([]byte) error) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{%s},"UpdateExpression":"SET g = :g","ExpressionAttributeValues":{":g":{"S":"%s"}}}`,
		table, r.key(i), scatteredKey(c.random.Int()))
	return "UpdateItem", anything
}

func (r *reference) measureWorkload(ctx context.Context, workload string) error {
	l := r.lab
	s := system{
		name: r.name, processes: r.processes, settle: context.Cause, // compactions are part of the result
		clients: func(string) (func(int) (load.Client, error), error) { return r.workloadClients(workload) },
	}
	report := func(name, unit string, t roundSamples, value func(series) []float64) {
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
	report(name+": CPU use", "%", half[0], series.busyPercent)
	return nil
}
