package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// Goal 46: with tracing off, a request takes at most 3 % more CPU time than in a build without stage timings, which
// -previous names. Some timings are taken whatever the settings, so this build cannot be its own baseline. The
// slow-request log adds at most 3 %, and tracing one request in a hundred at most 10 %.

func durationOfTracing(l *lab) time.Duration {
	return l.durationOf(len(capacityWorkloads)) + time.Duration(l.rounds)*20*time.Second
}

func measureTracing(ctx context.Context, l *lab) error {
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer collector.Close()
	traced := func(name, fraction string) variant {
		return variant{name: name, environment: map[string]string{
			"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": collector.URL, "OTEL_TRACES_SAMPLER": "parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG": fraction,
		}}
	}
	off := variant{name: "tracing off"}
	noLog := variant{name: "no slow-request log", arguments: []string{"--slow-request-threshold=0"}}
	some, all := traced("1 % traced", "0.01"), traced("all traced", "1")
	previous := variant{name: "the earlier release", previous: true}
	variants, missing := []variant{off, noLog, some, all}, errNoPrevious
	if l.settings.previous != "" {
		variants, missing = append(variants, previous), nil
	}
	taken, err := l.variantsInRounds(ctx, variants)
	if err != nil {
		return err
	}
	for _, workload := range capacityWorkloads {
		of := func(v variant) series { return taken[v.name+" "+workload] }
		compare := func(v, baseline variant, missing error, target judge.Target) {
			l.beside(fmt.Sprintf("CPU per %s with %s", workload, v.name), "µs", of(v), baseline.name, of(baseline), missing, series.serverCPU, target)
		}
		compare(off, previous, missing, judge.AtMost(1.03))
		compare(off, noLog, nil, judge.AtMost(1.03))
		compare(some, off, nil, judge.AtMost(1.10))
		compare(all, off, nil, judge.Target{})
	}
	return nil
}

const (
	capacityClients = 64
	capacityKeys    = 10000
)

var capacityWorkloads = []string{"PutItem", "GetItem"}

// variant is a region whose CPU time per request is measured.
type variant struct {
	name        string
	previous    bool
	arguments   []string
	environment map[string]string
}

// variantsInRounds returns a series for each variant and workload.
func (l *lab) variantsInRounds(ctx context.Context, variants []variant) (map[string]series, error) {
	taken := map[string]series{}
	for n := range l.rounds {
		l.progress.say("round %d of %d: new regions under load", n+1, l.rounds)
		// Identical regions differ for as long as they run, so each round has its own, in a new order.
		variants = append(variants[1:], variants[0])
		if err := errors.Join(l.sampleVariants(ctx, variants, taken), l.cleanUp()); err != nil {
			return nil, err
		}
	}
	return taken, nil
}

// sampleVariants adds a sample of each variant and workload to taken. It loads all regions at once,
// because a machine's speed drifts by far more than the differences in question.
func (l *lab) sampleVariants(ctx context.Context, variants []variant, taken map[string]series) error {
	var regions []endpoints
	for _, v := range variants {
		e, err := l.startVariant(ctx, v)
		if err != nil {
			return err
		}
		if err := e.fill(ctx, l, capacityKeys, plainItem); err != nil {
			return err
		}
		regions = append(regions, e)
	}
	for _, workload := range capacityWorkloads {
		if err := l.sampleAtOnce(ctx, regions, workload, itemRequest(workload, capacityKeys), taken); err != nil {
			return err
		}
	}
	return nil
}

// sampleAtOnce loads all regions at once, and adds a sample of each to taken.
func (l *lab) sampleAtOnce(ctx context.Context, regions []endpoints, workload string,
	request func(*caller) (string, func([]byte) error), taken map[string]series) error {
	round := make([]load.Sample, len(regions))
	var all errgroup.Group
	for i, e := range regions {
		o := processorOf(e.processes)
		o.Clients, o.WarmUp, o.Duration = capacityClients, l.warmUp, l.duration
		all.Go(func() (err error) {
			round[i], err = load.Run(ctx, o, e.callers(request))
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	for i, e := range regions {
		name := e.name + " " + workload
		taken[name] = append(taken[name], round[i])
	}
	return nil
}

func (l *lab) startVariant(ctx context.Context, v variant) (e endpoints, err error) {
	for name, value := range v.environment { // the nodes inherit it
		if err := os.Setenv(name, value); err != nil {
			return e, err
		}
		defer func() { err = errors.Join(err, os.Unsetenv(name)) }()
	}
	var r *server.Region
	if v.previous {
		r, err = l.previousRegion(ctx, v.arguments...)
	} else {
		r, err = l.region(ctx, 3, v.arguments...)
	}
	if err != nil {
		return e, err
	}
	e = endpointsOf(r)
	e.name = v.name
	return e, e.createTable(ctx, table)
}
