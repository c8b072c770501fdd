package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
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

// closedLoopTime is how long a maximum rate is measured, where latency is measured for d.
func closedLoopTime(d time.Duration) time.Duration { return d / 4 }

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

// eachCase measures the chosen cases, each with servers of its own. One that fails does not stop the others.
func (l *lab) eachCase(ctx context.Context, all []string, measure func(name string) error) error {
	cases, failures := chooseCases(l.settings, all)
	for _, name := range cases {
		if err := errors.Join(measure(name), l.cleanUp(), l.write()); err != nil && ctx.Err() == nil {
			l.progress.print("%s failed: %v", name, err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return failures
}

// system is a database with a loaded table.
type system struct {
	name      string
	processes []int
	clients   func(workload string) (func(int) (load.Client, error), error)
	// settle waits for the work that a load has left, which would slow the next system.
	settle func(ctx context.Context) error
	// table is nil for MongoDB.
	table *keptTable
}

func (t *keptTable) system(l *lab) system {
	return system{
		name: t.name, processes: t.processes, table: t,
		clients: func(workload string) (func(int) (load.Client, error), error) { return t.ycsb(workload, t.items) },
		settle:  func(ctx context.Context) error { t.awaitCompactions(ctx, l); return ctx.Err() },
	}
}

// sstables lists the files that compactions replace.
func (s system) sstables() (files []string) {
	if s.table != nil {
		files, _ = filepath.Glob(filepath.Join(s.table.dir, "*", stateDir, "*.sst"))
	}
	return files
}

// profile records a node of this build, if -profiles is set.
func (s system) profile(ctx context.Context, l *lab, name string, d time.Duration) (wait func()) {
	if s.table == nil || s.table.build.folder != l.thisBuild().folder {
		return func() {}
	}
	return l.profile(ctx, s.table.nodes, fmt.Sprint(name, "-", s.table.items), d)
}

// turns is what one system has measured, by round.
type turns struct {
	name    string
	samples series
	// stolen is the share of the machine's CPU time that its hypervisor took.
	stolen []string
}

// add measures once, and prints the result.
func (t *turns) add(l *lab, what string, measure func() (load.Sample, error)) error {
	before := readCPUTicks()
	s, err := measure()
	if err != nil {
		return fmt.Errorf("%s, %s: %w", t.name, what, err)
	}
	stolen := readCPUTicks().stolenSince(before)
	t.samples, t.stolen = append(t.samples, s), append(t.stolen, stolen)
	tail := ""
	if s.P999 > 0 {
		tail = fmt.Sprintf(", p99.9 %.1f ms", s.P999)
	}
	l.progress.print("round %d, %s, %s: %.0f op/s, p50 %.2f ms, p99 %.1f ms%s, %.0f µs of CPU each, %s stolen. %s",
		len(t.samples), what, t.name, s.PerSecond, s.P50, s.P99, tail, s.ServerCPU, stolen, series{s}.errors())
	return nil
}

// alternate measures the systems in turn, and reverses their order in every other round.
func (l *lab) alternate(ctx context.Context, what string, systems []system, measure func(system) (load.Sample, error)) ([]turns, error) {
	_, rounds, _ := l.largeSize()
	taken := make([]turns, len(systems))
	for round := range rounds {
		for i := range systems {
			if round%2 == 1 {
				i = len(systems) - 1 - i
			}
			s := systems[i]
			taken[i].name = s.name
			if err := taken[i].add(l, what, func() (load.Sample, error) { return measure(s) }); err != nil {
				return nil, err
			}
			if err := s.settle(ctx); err != nil {
				return nil, err
			}
		}
	}
	return taken, nil
}

// compare judges one value. There is no verdict if a request failed, because failures can be fast.
func (l *lab) compare(name, unit string, ours, theirs turns, value func(series) []float64, target judge.Target) judge.Row {
	row := judge.Beside(l.goal, name, unit, value(ours.samples), theirs.name, value(theirs.samples), target).
		With("stolen CPU time %s against %s", strings.Join(ours.stolen, " "), strings.Join(theirs.stolen, " "))
	return unlessFailed(row, ours, theirs)
}

// unlessFailed withdraws the verdict if a request has failed.
func unlessFailed(row judge.Row, all ...turns) judge.Row {
	for _, t := range all {
		if failures := t.samples.errors(); failures != "" {
			row = row.With("not judged: %s: %.300s", t.name, failures)
			row.Met = nil
		}
	}
	return row
}

func (s series) p999() []float64 { return s.of(func(x load.Sample) float64 { return x.P999 }) }

// scheduledDuring warms up, and then measures requests on a fixed schedule until work returns.
func (l *lab) scheduledDuring(ctx context.Context, s system, rate float64, work func() error) (load.Sample, error) {
	open, err := s.clients("ycsb-a")
	if err != nil {
		return load.Sample{}, err
	}
	open, closeAll := reuseClients(open)
	defer closeAll()
	atRate(ctx, rate, 3*l.warmUp, nil, open)
	began := time.Now()
	sample := atRateDuring(ctx, rate, s.processes, open, func() { err = work() })
	seconds := time.Since(began).Seconds()
	// Requests that were due but never sent are in no percentile.
	if unsent := int64((rate-sample.PerSecond)*seconds) - sample.Errors; unsent > int64(rate) {
		sample.Errors += unsent
		sample.First = errors.Join(sample.First, fmt.Errorf("the load fell behind its schedule: %.0f of %.0f op/s", sample.PerSecond, rate))
	}
	return sample, errors.Join(err, ctx.Err())
}

// scheduled measures YCSB A on a fixed schedule for d.
func (l *lab) scheduled(ctx context.Context, s system, rate float64, d time.Duration) (load.Sample, error) {
	before := s.sstables()
	defer s.profile(ctx, l, "latency", d)()
	sample, err := l.scheduledDuring(ctx, s, rate, func() error { duty.Sleep(ctx, d); return nil })
	if after := s.sstables(); len(before) > 0 {
		replaced := slices.DeleteFunc(before, func(file string) bool { return slices.Contains(after, file) })
		l.progress.print("%s: compactions replaced %d SSTables", s.name, len(replaced))
	}
	return sample, err
}

// closedLoop measures a maximum rate.
func (l *lab) closedLoop(ctx context.Context, s system, workload string) (load.Sample, error) {
	open, err := s.clients(workload)
	if err != nil {
		return load.Sample{}, err
	}
	_, _, d := l.largeSize()
	o := processorOf(s.processes)
	o.Clients, o.WarmUp, o.Duration = productionClients, 2*l.warmUp, closedLoopTime(d)
	defer s.profile(ctx, l, workload, o.Duration)()
	return load.Run(ctx, o, open)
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
		r, err := l.regionOf(ctx, b.binary, 3, append([]string{noLoadSplits}, b.arguments...)...)
		if err != nil {
			return err
		}
		e := endpointsOf(r)
		if err := e.createTable(ctx, table); err != nil {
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
			all, err := samples(ctx, o, []string{workload})
			if err != nil {
				return load.Sample{}, err
			}
			return all[0], nil
		})
		if err != nil {
			return err
		}
		l.report(l.compare(name, "op/s", taken[0], taken[1], series.perSecond, judge.AtLeast(1)))
	}
	return nil
}
