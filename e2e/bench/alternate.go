package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// closedLoopTime is how long a maximum rate is measured, where latency is measured for d.
func closedLoopTime(d time.Duration) time.Duration { return d / 4 }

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

// roundSamples is what one system has measured, by round.
type roundSamples struct {
	name    string
	samples series
	// stolen is the share of the machine's CPU time that its hypervisor took.
	stolen []string
}

// add measures once, and prints the result.
func (t *roundSamples) add(l *lab, what string, measure func() (load.Sample, error)) error {
	before := readCPUTicks()
	s, err := measure()
	if err != nil {
		return fmt.Errorf("%s, %s: %w", t.name, what, err)
	}
	stolen := readCPUTicks().stolenSince(before)
	t.samples, t.stolen = append(t.samples, s), append(t.stolen, stolen)
	tail := ""
	if s.P999 > 0 {
		tail = fmt.Sprintf(", p99.9 %.1f ms, CPUs %.0f%% busy", s.P999, 100*s.Busy)
	}
	l.progress.print("round %d, %s, %s: %.0f op/s, p50 %.2f ms, p99 %.1f ms%s, %.0f µs of CPU each, %s stolen. %s",
		len(t.samples), what, t.name, s.PerSecond, s.P50, s.P99, tail, s.ServerCPU, stolen, series{s}.errors())
	return nil
}

// alternate measures the systems in turn, and reverses their order in every other round.
func (l *lab) alternate(ctx context.Context, what string, systems []system, measure func(system) (load.Sample, error)) ([]roundSamples, error) {
	_, rounds, _ := l.largeSize()
	taken := make([]roundSamples, len(systems))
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
	sample, err := l.scheduledDuring(ctx, s, rate, func() error { loop.Sleep(ctx, d); return nil })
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
