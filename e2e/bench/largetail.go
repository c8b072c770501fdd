package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// large-table-tail: the tail latency of YCSB A at half of an earlier release's maximum rate, and its causes.

const (
	tailRelease = "bcb3fea6"
	// singleNodeMemory is the --memory-mb of the node that has CPUs of its own.
	singleNodeMemory = 2048
	// pitrRate leaves the CPUs mostly idle, so that the uploads are the only cause of queues.
	pitrRate = 400
	// lastUploads is how long PITR uploads after the last write. That must not fall into another turn.
	lastUploads = 11 * time.Second
)

var tailCases = []string{"half", "small", "pitr", "single"}

func durationOfTail(l *lab) time.Duration {
	_, rounds, d := l.largeSize()
	cases, _ := chooseCases(l.settings, tailCases)
	return time.Duration(len(cases)) * (20*time.Second + time.Duration(rounds)*(3*d+20*time.Second))
}

func measureTail(ctx context.Context, l *lab) error {
	name, binary, err := l.baselineRelease(ctx, tailRelease)
	if err != nil {
		return err
	}
	builds := []build{l.thisBuild(), {name: name, binary: binary, folder: tailRelease}}
	// The nodes inherit it, and then log each garbage collection.
	debug := os.Getenv("GODEBUG")
	if err := os.Setenv("GODEBUG", debug+",gctrace=1"); err != nil {
		return err
	}
	err = l.eachCase(ctx, tailCases, func(name string) error {
		switch name {
		case "small":
			return l.compareSmallTables(ctx, builds)
		case "pitr":
			return l.compareWithPITR(ctx)
		}
		return l.compareAtHalfRate(ctx, builds, name == "single")
	})
	return errors.Join(err, os.Setenv("GODEBUG", debug))
}

// compareAtHalfRate measures three nodes that share the CPUs with the clients, or a single one that does not.
func (l *lab) compareAtHalfRate(ctx context.Context, builds []build, single bool) error {
	items, _, d := l.largeSize()
	var both []system
	start := func() error {
		for _, b := range builds {
			if b.folder == tailRelease { // it rejects requests at half load, which would hide the slowest ones
				b.arguments = []string{"--admission-control=false"}
			}
			t := l.keptTableOf(b, items, productionPartitions)
			if single {
				t.dir, t.size, t.memory = t.dir+"-single", 1, singleNodeMemory
			}
			if err := t.start(ctx, l); err != nil {
				return err
			}
			both = append(both, t.system(l))
		}
		return nil
	}
	label, tail := "three nodes", judge.AtMost(0.5)
	var err error
	if single {
		label, tail, err = "one node", judge.Target{}, l.separateCPUs(start)
	} else {
		err = start()
	}
	if err != nil {
		return err
	}
	var rate float64
	for _, workload := range productionWorkloads {
		name := fmt.Sprintf("%s, %s, %d clients", label, workload, productionClients)
		taken, err := l.alternate(ctx, name, both, func(s system) (load.Sample, error) { return l.closedLoop(ctx, s, workload) })
		if err != nil {
			return err
		}
		l.report(l.compare(name, "op/s", taken[0], taken[1], series.perSecond, judge.AtLeast(1)))
		if workload == "ycsb-a" {
			rate = judge.Median(taken[1].samples.perSecond()) / 2
		}
	}
	if single {
		if rate, err = l.halfBusyRate(ctx, both[0], rate, closedLoopTime(d)); err != nil {
			return err
		}
	}
	name, costs := fmt.Sprintf("%s, YCSB A at %.0f op/s", label, rate), map[string]*tailCosts{both[0].name: {}, both[1].name: {}}
	taken, err := l.alternate(ctx, name, both, func(s system) (load.Sample, error) {
		return costs[s.name].during(ctx, s.table, rate, func() (load.Sample, error) { return l.scheduled(ctx, s, rate, d) })
	})
	if err != nil {
		return err
	}
	l.report(l.compare(name+": p50", "ms", taken[0], taken[1], series.p50, judge.Target{}))
	l.report(l.compare(name+": p99", "ms", taken[0], taken[1], series.p99, tail))
	l.report(l.compare(name+": p99.9", "ms", taken[0], taken[1], series.p999, tail))
	l.report(l.compare(name+": CPU per request", "µs", taken[0], taken[1], series.serverCPU, judge.Target{}))
	report := func(row judge.Row) { l.report(unlessFailed(row, taken...)) }
	if single {
		report(judge.Alone(l.goal, name+": p99 of this build", "ms", taken[0].samples.p99(), judge.Below(10)))
	}
	ours, theirs := costs[both[0].name], costs[both[1].name]
	report(judge.Beside(l.goal, name+": time in GC mark phases", "ms/s", ours.marking, both[1].name, theirs.marking, tail))
	report(judge.Beside(l.goal, name+": read from the disk per request", "bytes", ours.read, both[1].name, theirs.read, judge.Target{}))
	report(judge.Alone(l.goal, name+": SSTable lookups per request", "lookups", ours.lookups, judge.Below(1)))
	return nil
}

// halfBusyRate corrects an estimate of the rate at which a system uses half of the CPUs that separateCPUs has
// given it. That is less than half of its maximum, because smaller batches cost more per request.
func (l *lab) halfBusyRate(ctx context.Context, s system, rate float64, d time.Duration) (float64, error) {
	cpus := max(1, runtime.NumCPU()*2/3)
	for range 3 {
		sample, err := l.scheduled(ctx, s, rate, d)
		if err != nil || sample.ServerCPU == 0 {
			return 0, cmp.Or(err, errors.New("the node's CPU time is unknown"))
		}
		rate = float64(cpus) * 1e6 / sample.ServerCPU / 2
	}
	return rate, nil
}

// tailCosts has a value for each round. marking is the mean of the nodes, and the others are their sums.
type tailCosts struct{ marking, read, lookups []float64 }

// during adds a round at a rate, with its warm-up.
func (c *tailCosts) during(ctx context.Context, t *keptTable, rate float64, measure func() (load.Sample, error)) (load.Sample, error) {
	var failures error
	totals := func() (marking, read, lookups float64) {
		for i, n := range t.nodes.Nodes {
			log, logErr := os.ReadFile(filepath.Join(t.dir, server.NodeID(i)+".log"))
			count, err := n.Metric(ctx, "roundtable_storage_lookups_total")
			if t.build.folder == tailRelease { // it lacks the metric
				err = nil
			}
			failures = errors.Join(failures, logErr, err)
			marking, lookups = marking+markMillis(log)/float64(len(t.nodes.Nodes)), lookups+count
		}
		return marking, float64(bytesRead(t.processes)), lookups
	}
	marking, read, lookups := totals()
	began := time.Now()
	sample, err := measure()
	seconds := time.Since(began).Seconds()
	marked, readAfter, lookupsAfter := totals()
	c.marking = append(c.marking, (marked-marking)/seconds)
	c.read = append(c.read, (readAfter-read)/seconds/rate)
	c.lookups = append(c.lookups, (lookupsAfter-lookups)/seconds/rate)
	return sample, errors.Join(err, failures)
}

var gcTraceLine = regexp.MustCompile(`(?m)^gc \d+ @\S+ \d+%: [\d.]+\+([\d.]+)\+[\d.]+ ms clock`)

// markMillis adds up the lengths of the concurrent mark phases in the output of GODEBUG=gctrace=1.
func markMillis(log []byte) (sum float64) {
	for _, match := range gcTraceLine.FindAllSubmatch(log, -1) {
		millis, _ := strconv.ParseFloat(string(match[1]), 64)
		sum += millis
	}
	return sum
}

// compareWithPITR alternates the kept table with a copy that has PITR.
func (l *lab) compareWithPITR(ctx context.Context) error {
	items, _, d := l.largeSize()
	plain := l.keptTableOf(l.thisBuild(), items, productionPartitions)
	if err := plain.ensureLoaded(ctx, l); err != nil {
		return err
	}
	copied := &backgroundRun{keptTable: l.keptTableOf(plain.build, items, plain.partitions), lab: l}
	if err := copied.startCopy(ctx, "backup"); err != nil {
		return err
	}
	if err := copied.enablePITR(ctx); err != nil {
		return err
	}
	l.progress.say("export the table, which waits for the first snapshot of PITR")
	if err := (&bulkRun{endpoints: copied.endpoints}).export(ctx); err != nil {
		return err
	}
	if err := plain.start(ctx, l); err != nil {
		return err
	}
	with, without := copied.system(l), plain.system(l)
	with.name, without.name = "with PITR", "without PITR"
	name := fmt.Sprintf("YCSB A at %d op/s with PITR", pitrRate)
	taken, err := l.alternate(ctx, name, []system{with, without}, func(s system) (load.Sample, error) {
		defer loop.Sleep(ctx, lastUploads)
		return l.scheduled(ctx, s, pitrRate, d)
	})
	if err != nil {
		return err
	}
	l.report(l.compare(name+": p99", "ms", taken[0], taken[1], series.p99, judge.Target{}))
	l.report(l.compare(name+": p99.9", "ms", taken[0], taken[1], series.p999, judge.AtMost(1.5)))
	return nil
}
