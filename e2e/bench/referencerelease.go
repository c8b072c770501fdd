package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// reference-release: the reference deployment beside that of an earlier release. Each has loaded its own
// data, both keep running, and they take turns.

const (
	speedRelease = "33768b70"
	halfBusy     = 0.5
	// uncachedRate is the share of the earlier release's maximum rate at which uncached updates are sent.
	uncachedRate = 0.25
)

// The case uncached changes the keys of the index in the table of one-partition, so it comes last.
var releaseCases = []string{"ycsb", "half-busy", "one-partition", "puts", "uncached"}

func durationOfReferenceRelease(l *lab) time.Duration {
	_, rounds, d := l.largeSize()
	cases, _ := chooseCases(l.settings, releaseCases)
	return time.Duration(len(cases)) * (time.Minute + time.Duration(3*rounds)*(d+3*time.Second))
}

func measureReferenceRelease(ctx context.Context, l *lab) error {
	name, binary, err := l.baselineRelease(ctx, speedRelease)
	if err != nil {
		return err
	}
	ours, theirs := l.thisBuild(), build{name: name, binary: binary, folder: speedRelease}
	return l.eachCase(ctx, releaseCases, func(name string) error {
		switch name {
		case "ycsb":
			return l.withReferences(ctx, productionPartitions, l.compareYCSB, ours, theirs)
		case "half-busy":
			return l.withReferences(ctx, productionPartitions, l.measureHalfBusy, ours)
		case "one-partition":
			return l.withReferences(ctx, 1, l.measureHalfBusy, ours)
		case "uncached":
			return l.withReferences(ctx, 1, l.compareUncachedUpdates, ours, theirs)
		}
		return errors.Join(l.comparePuts(ctx, productionPartitions, 1.2, ours, theirs), l.cleanUp(), l.comparePuts(ctx, 1, 0.93, ours, theirs))
	})
}

// withReferences starts a deployment of the small table for each build, and measures them.
func (l *lab) withReferences(ctx context.Context, partitions int, measure func(context.Context, []*reference) error, builds ...build) error {
	items, _ := l.referenceSizes()
	var all []*reference
	for _, b := range builds {
		r := l.reference(3, items)
		r.binary, r.arguments = b.binary, fixedPartitions(partitions)
		r.dir = filepath.Join(l.referenceDir(), fmt.Sprintf("reference-%s-%s-%d", b.folder, r.name, partitions))
		r.name = fmt.Sprintf("%s, %d partition(s)", b.name, partitions)
		all = append(all, r)
	}
	if err := l.loadReferences(ctx, all...); err != nil {
		return err
	}
	for _, r := range all {
		if err := r.start(ctx); err != nil {
			return err
		}
	}
	for _, r := range all {
		if err := r.cache(); err != nil {
			return err
		}
	}
	return measure(ctx, all)
}

// systemsOf returns systems whose clients all run one workload.
func systemsOf(workload string, references []*reference) (all []system) {
	for _, r := range references {
		all = append(all, system{
			name: r.name, processes: r.processes, settle: r.rest,
			clients: func(string) (func(int) (load.Client, error), error) { return r.workloadClients(workload) },
		})
	}
	return all
}

// maximums measures the maximum rate of a workload in each deployment.
func (l *lab) maximums(ctx context.Context, workload string, references []*reference) (name string, _ []roundSamples, _ error) {
	name = fmt.Sprintf("%s, %d clients", workload, productionClients)
	taken, err := l.alternate(ctx, name, systemsOf(workload, references), func(s system) (load.Sample, error) { return l.closedLoop(ctx, s, workload) })
	return name, taken, err
}

func (l *lab) compareYCSB(ctx context.Context, both []*reference) error {
	var rate float64
	for i, workload := range productionWorkloads {
		name, taken, err := l.maximums(ctx, workload, both)
		if err != nil {
			return err
		}
		l.report(l.compare(name, "op/s", taken[0], taken[1], series.perSecond, judge.AtLeast([]float64{1.5, 1.25}[i])))
		l.report(l.compare(name+": CPU per request", "µs", taken[0], taken[1], series.serverCPU, judge.Target{}))
		rate = cmp.Or(rate, judge.Median(taken[1].samples.perSecond())/2)
	}
	_, _, d := l.largeSize()
	name := fmt.Sprintf("ycsb-a at %.0f op/s", rate)
	taken, err := l.alternate(ctx, name, systemsOf("ycsb-a", both), func(s system) (load.Sample, error) { return l.scheduled(ctx, s, rate, d) })
	if err != nil {
		return err
	}
	l.compareLatencies(name, taken, judge.Target{}, judge.AtMost(0.4))
	return nil
}

func (l *lab) compareLatencies(name string, taken []roundSamples, p50, p99 judge.Target) {
	l.report(l.compare(name+": p50", "ms", taken[0], taken[1], series.p50, p50))
	l.report(l.compare(name+": p99", "ms", taken[0], taken[1], series.p99, p99))
	l.report(l.compare(name+": CPU use", "%", taken[0], taken[1], series.busyPercent, judge.Target{}))
}

// measureHalfBusy finds the rate of YCSB A that keeps the machine half busy, and measures its latency.
func (l *lab) measureHalfBusy(ctx context.Context, one []*reference) error {
	_, _, d := l.largeSize()
	systems, rate := systemsOf("ycsb-a", one), float64(largeTableRate)
	for range 3 {
		sample, err := l.scheduled(ctx, systems[0], rate, d/2)
		if err != nil || sample.Busy == 0 {
			return cmp.Or(err, errors.New("the machine's CPU use is unknown"))
		}
		rate *= halfBusy / sample.Busy
	}
	name := fmt.Sprintf("%s, ycsb-a at %.0f op/s", one[0].name, rate)
	taken, err := l.alternate(ctx, name, systems, func(s system) (load.Sample, error) { return l.scheduled(ctx, s, rate, d) })
	if err != nil {
		return err
	}
	samples := taken[0].samples
	l.report(unlessFailed(judge.Alone(l.goal, name+": p50", "ms", samples.p50(), judge.Target{}), taken...))
	l.report(unlessFailed(judge.Alone(l.goal, name+": p99", "ms", samples.p99(), judge.Below(tailLimit)), taken...))
	l.report(judge.Alone(l.goal, name+": CPU use", "%", samples.busyPercent(), judge.Target{}))
	return nil
}

// compareUncachedUpdates evicts the files of both deployments every second, as if they exceeded the memory.
func (l *lab) compareUncachedUpdates(ctx context.Context, both []*reference) error {
	_, most, err := l.maximums(ctx, uniformUpdates, both[1:])
	if err != nil {
		return err
	}
	rate := judge.Median(most[0].samples.perSecond()) * uncachedRate
	_, _, d := l.largeSize()
	name := fmt.Sprintf("uncached %s at %.0f op/s", uniformUpdates, rate)
	dirs := map[string]string{both[0].name: both[0].dir, both[1].name: both[1].dir}
	taken, err := l.alternate(ctx, name, systemsOf(uniformUpdates, both), func(s system) (load.Sample, error) {
		return l.scheduledDuring(ctx, s, rate, func() (err error) {
			for end := time.Now().Add(d); err == nil && time.Now().Before(end); {
				err = cmp.Or(evict(dirs[s.name], s.processes...), ctx.Err())
				loop.Sleep(ctx, time.Second)
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	l.compareLatencies(name, taken, judge.AtMost(0.7), judge.Target{})
	return nil
}

// comparePuts uses the table and the clients of partition-puts.
func (l *lab) comparePuts(ctx context.Context, partitions int, target float64, builds ...build) error {
	var both []system
	for _, b := range builds {
		e, err := l.start(ctx, setup{binary: b.binary, arguments: fixedPartitions(partitions)})
		if err != nil {
			return err
		}
		clients := func(string) (func(int) (load.Client, error), error) {
			return e.callers(func(c *caller) (string, func([]byte) error) {
				c.put(table, scatteredKey(c.random.IntN(l.keys)))
				return "PutItem", anything
			}), nil
		}
		both = append(both, system{name: b.name, processes: e.processes, clients: clients, settle: context.Cause})
	}
	name := fmt.Sprintf("PutItem, %d partition(s), %d clients", partitions, productionClients)
	taken, err := l.alternate(ctx, name, both, func(s system) (load.Sample, error) { return l.closedLoop(ctx, s, "put") })
	if err != nil {
		return err
	}
	l.report(l.compare(name, "op/s", taken[0], taken[1], series.perSecond, judge.AtLeast(target)))
	return nil
}
