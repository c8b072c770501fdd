package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cmd/bench"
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
