package main

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// comparison is a benchmark that is given as data. Each round measures all its cases in turn,
// and each figure is the ratio of two cases.
type comparison struct {
	cases   []*loadCase
	figures []figure
	// then measures whatever is not such a ratio, while the regions still run. It may be nil.
	then func(ctx context.Context) error
	// extra is about how long the benchmark takes beyond starting its regions and measuring its cases.
	extra time.Duration
}

// loadCase is one load on a region. Cases with the same setup share the region.
type loadCase struct {
	name    string
	on      *setup
	measure loadFunc

	// The comparison sets these. missing says why the region could not be started.
	region  endpoints
	taken   series
	missing error
}

// loadFunc takes one sample of a region.
type loadFunc func(ctx context.Context, e endpoints) (load.Sample, error)

// figure is a row of the results.
type figure struct {
	name, unit string
	value      func(series) []float64
	ours       *loadCase
	baseline   string
	theirs     *loadCase
	target     judge.Target
}

// compared returns the benchmark that measures a comparison. describe must not start anything.
func compared(number int, name, title string, describe func(*lab) *comparison) goal {
	takes := func(l *lab) time.Duration {
		c := describe(l)
		return 15*time.Second + l.durationOf(len(c.cases)) + c.extra
	}
	return goal{number, name, title, nil, takes, func(ctx context.Context, l *lab) error {
		return describe(l).measure(ctx, l, l.start)
	}}
}

// add appends a case.
func (c *comparison) add(name string, on *setup, measure loadFunc) *loadCase {
	added := &loadCase{name: name, on: on, measure: measure}
	c.cases = append(c.cases, added)
	return added
}

// measure starts the regions, runs the rounds and reports the figures.
func (c *comparison) measure(ctx context.Context, l *lab, start func(context.Context, setup) (endpoints, error)) error {
	regions := map[*setup]endpoints{}
	var all []measurement
	for _, x := range c.cases {
		if _, started := regions[x.on]; !started {
			e, err := start(ctx, *x.on)
			if errors.Is(err, errNoPrevious) {
				x.missing = err
				continue
			}
			if err != nil {
				return err
			}
			regions[x.on] = e
		}
		x.region = regions[x.on]
		all = append(all, measurement{[]string{x.name}, func(ctx context.Context) ([]load.Sample, error) {
			s, err := x.measure(ctx, x.region)
			x.taken = append(x.taken, s)
			return []load.Sample{s}, err
		}})
	}
	if _, err := l.inRounds(ctx, all); err != nil {
		return err
	}
	for _, f := range c.figures {
		l.beside(f.name, f.unit, f.ours.taken, f.baseline, f.theirs.taken, f.theirs.missing, f.value, f.target)
	}
	if c.then == nil {
		return nil
	}
	return c.then(ctx)
}

// clients returns a closed loop of n clients that repeat a request.
func (l *lab) clients(n int, request func(*caller) (string, func([]byte) error)) loadFunc {
	return func(ctx context.Context, e endpoints) (load.Sample, error) {
		o := processorOf(e.processes)
		o.Clients, o.WarmUp, o.Duration = n, l.warmUp, l.duration
		return load.Run(ctx, o, e.callers(request))
	}
}
