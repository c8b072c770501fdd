package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// measurement is one thing that each round measures, in one go.
type measurement struct {
	// names are those of the samples that it takes.
	names   []string
	measure func(ctx context.Context) ([]load.Sample, error)
}

// one measures one thing with clients that speak for themselves.
func (l *lab) one(name string, clients int, o load.Options, open func(n int) (load.Client, error)) measurement {
	o.Clients, o.WarmUp, o.Duration = clients, l.warmUp, l.duration
	return measurement{[]string{name}, func(ctx context.Context) ([]load.Sample, error) {
		s, err := load.Run(ctx, o, open)
		return []load.Sample{s}, err
	}}
}

// processorOf is a load.Options for servers with process ids.
func processorOf(pids []int) load.Options {
	return load.Options{CPU: func() time.Duration { return bench.CPU(pids...) }}
}

// inRounds measures everything once in each round, always in turn, so that what
// is compared is measured at about the same time.
func (l *lab) inRounds(ctx context.Context, all []measurement) (map[string]series, error) {
	taken := map[string]series{}
	for n := range l.rounds {
		for _, m := range all {
			l.progress.say("round %d of %d: %s", n+1, l.rounds, joined(m.names))
			samples, err := m.measure(ctx)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", joined(m.names), err)
			}
			for i, name := range m.names {
				taken[name] = append(taken[name], samples[i])
			}
		}
	}
	return taken, nil
}

// durationOf is about how long rounds of so many samples take.
func (l *lab) durationOf(samples int) time.Duration {
	return time.Duration(l.rounds*samples) * (l.warmUp + l.duration)
}

func joined(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
}

// atOnce returns, for each workload, a series per variant. It loads all variants at once, because a machine's
// speed drifts by more than they differ. Identical regions differ for as long as they run, so each round
// starts its own, in a new order. start returns a system for each variant, in the order given.
func atOnce[V comparable, S any](l *lab, variants []V, workloads []string,
	start func([]V) ([]S, error), measure func(system S, workload int) (load.Sample, error)) ([]map[V]series, error) {
	taken := make([]map[V]series, len(workloads))
	for w := range taken {
		taken[w] = map[V]series{}
	}
	for round := range l.rounds {
		variants = slices.Concat(variants[1:], variants[:1])
		systems, err := start(variants)
		for w := 0; err == nil && w < len(workloads); w++ {
			l.progress.say("round %d of %d: %s", round+1, l.rounds, workloads[w])
			samples := make([]load.Sample, len(systems))
			var all errgroup.Group
			for i, s := range systems {
				all.Go(func() (err error) {
					samples[i], err = measure(s, w)
					return err
				})
			}
			err = all.Wait()
			for i, v := range variants {
				taken[w][v] = append(taken[w][v], samples[i])
			}
		}
		if err := errors.Join(err, l.cleanUp()); err != nil {
			return nil, err
		}
	}
	return taken, nil
}

// lagInRounds measures a delay once in each round, and reports its median and p99.
func (l *lab) lagInRounds(name string, p50, p99 judge.Target, measure func(round int) (load.Sample, error)) error {
	var taken series
	for n := range l.rounds {
		l.progress.say("round %d of %d: %s", n+1, l.rounds, name)
		s, err := measure(n)
		if err != nil {
			return err
		}
		taken = append(taken, s)
	}
	l.tell(judge.Alone(l.goal, name+": p50", "ms", taken.p50(), p50), judge.Alone(l.goal, name+": p99", "ms", taken.p99(), p99))
	return nil
}

// percentiles sorts delays, of which there must be at least one, and returns their median and p99.
func percentiles(millis []float64) load.Sample {
	slices.Sort(millis)
	return load.Sample{P50: millis[len(millis)/2], P99: millis[len(millis)*99/100]}
}
