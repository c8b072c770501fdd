package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// large-table: latency, CPU time and maximum rates on 1.5 million items, beside an earlier release,
// a small table and MongoDB. All systems of a case keep running, and take turns.

const (
	largeTableRate  = 1000
	smallTableItems = 10_000
)

var largeTableCases = []string{"latency", "maximum", "small", "mongodb"}

func durationOfLargeTable(l *lab) (total time.Duration) {
	_, rounds, d := l.largeSize()
	cases, _ := chooseCases(l.settings, largeTableCases)
	closed := closedLoopTime(d) + 4*time.Second
	round := map[string]time.Duration{"latency": 3 * (d + 4*time.Second), "maximum": 4 * closed, "small": 4 * min(closed, 7*time.Second), "mongodb": 4*closed + d}
	for _, name := range cases {
		total += 20*time.Second + time.Duration(rounds)*round[name]
	}
	return total
}

func measureLargeTable(ctx context.Context, l *lab) error {
	return l.eachCase(ctx, largeTableCases, func(name string) error {
		if name == "mongodb" {
			return l.besideMongoDB(ctx)
		}
		builds, err := l.bothBuilds(ctx)
		if err != nil {
			return err
		}
		if name == "small" {
			return l.compareSmallTables(ctx, builds)
		}
		items, _, _ := l.largeSize()
		var both []system
		for _, b := range builds {
			t := l.keptTableOf(b, items, productionPartitions)
			if err := t.start(ctx, l); err != nil {
				return err
			}
			both = append(both, t.system(l))
		}
		if name == "latency" {
			return l.compareLatency(ctx, both[0], both[1])
		}
		_, err = l.compareMaximums(ctx, both[0], both[1], judge.AtLeast(1.3), judge.Target{})
		return err
	})
}

func (l *lab) compareLatency(ctx context.Context, ours, theirs system) error {
	small := l.keptTableOf(l.thisBuild(), smallTableItems, productionPartitions)
	small.build.name, small.dir = fmt.Sprint(smallTableItems, " items"), filepath.Join(l.dir, "small")
	if err := small.start(ctx, l); err != nil {
		return err
	}
	_, _, d := l.largeSize()
	name := fmt.Sprintf("YCSB A at %d op/s", largeTableRate)
	taken, err := l.alternate(ctx, name, []system{theirs, ours, small.system(l)}, func(s system) (load.Sample, error) {
		return l.scheduled(ctx, s, largeTableRate, d)
	})
	if err != nil {
		return err
	}
	previous, current, few := taken[0], taken[1], taken[2]
	l.report(l.compare(name+": p50", "ms", current, previous, series.p50, judge.Target{}))
	l.report(l.compare(name+": p99", "ms", current, previous, series.p99, judge.AtMost(0.35)))
	l.report(l.compare(name+": p99.9", "ms", current, previous, series.p999, judge.AtMost(0.25)))
	l.report(l.compare(name+": CPU per request", "µs", current, previous, series.serverCPU, judge.AtMost(0.75)))
	l.report(l.compare(name+": p99 against a small table", "ms", current, few, series.p99, judge.AtMost(1.5)))
	return nil
}

// compareMaximums judges each of productionWorkloads. It returns the lowest rate of YCSB A in any turn.
func (l *lab) compareMaximums(ctx context.Context, ours, theirs system, targets ...judge.Target) (lowest float64, err error) {
	for i, workload := range productionWorkloads {
		name := fmt.Sprintf("%s, %d clients", workload, productionClients)
		taken, err := l.alternate(ctx, name, []system{ours, theirs}, func(s system) (load.Sample, error) { return l.closedLoop(ctx, s, workload) })
		if err != nil {
			return 0, err
		}
		l.report(l.compare(name, "op/s", taken[0], taken[1], series.perSecond, targets[i]))
		if workload == "ycsb-a" {
			lowest = slices.Min(slices.Concat(taken[0].samples, taken[1].samples).perSecond())
		}
	}
	return lowest, nil
}

// compareSmallTables uses the table and the clients of puts and reads.
func (l *lab) compareSmallTables(ctx context.Context, builds []build) error {
	var both []system
	ends := map[string]endpoints{}
	for _, b := range builds {
		e, err := l.start(ctx, setup{binary: b.binary, arguments: append([]string{noLoadSplits}, b.arguments...)})
		if err != nil {
			return err
		}
		ends[b.name], both = e, append(both, system{name: b.name, settle: context.Cause})
	}
	for _, workload := range []string{"put", "get-strong"} {
		name := fmt.Sprintf("small table, %s, %d clients", workload, productionClients)
		taken, err := l.alternate(ctx, name, both, func(s system) (load.Sample, error) {
			o := l.options(ends[s.name])
			_, _, d := l.largeSize()
			o.Clients, o.Duration = []int{productionClients}, min(closedLoopTime(d), 5*time.Second)
			return sampleOnce(ctx, o, workload)
		})
		if err != nil {
			return err
		}
		l.report(l.compare(name, "op/s", taken[0], taken[1], series.perSecond, judge.AtLeast(1)))
	}
	return nil
}
