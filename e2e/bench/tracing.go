package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// tracing: with tracing off, a request takes at most 3 % more CPU time than in a build without stage timings, which
// -previous names. Some timings are taken whatever the settings, so this build cannot be its own baseline. The
// slow-request log adds at most 3 %, and tracing one request in a hundred at most 10 %.

const tracingClients = 64

var tracingWorkloads = []string{"PutItem", "GetItem"}

func durationOfTracing(l *lab) time.Duration {
	return l.durationOf(len(tracingWorkloads)) + time.Duration(l.rounds)*20*time.Second
}

func measureTracing(ctx context.Context, l *lab) error {
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer collector.Close()
	traced := func(name, fraction string) *setup {
		return &setup{name: name, environment: map[string]string{
			"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": collector.URL, "OTEL_TRACES_SAMPLER": "parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG": fraction,
		}}
	}
	off := &setup{name: "tracing off"}
	noLog := &setup{name: "no slow-request log", arguments: []string{"--slow-request-threshold=0"}}
	some, all := traced("1 % traced", "0.01"), traced("all traced", "1")
	previous := &setup{name: earlierRelease, previous: true}
	variants, missing := []*setup{off, noLog, some, all}, errNoPrevious
	if l.settings.previous != "" {
		variants, missing = append(variants, previous), nil
	}
	start := func(variants []*setup) (regions []endpoints, _ error) {
		for _, v := range variants {
			e, err := l.start(ctx, *v)
			if err == nil {
				err = e.fill(ctx, l, smallKeys, plainItem)
			}
			if err != nil {
				return nil, err
			}
			regions = append(regions, e)
		}
		return regions, nil
	}
	taken, err := atOnce(l, variants, tracingWorkloads, start, func(e endpoints, workload int) (load.Sample, error) {
		return l.clients(tracingClients, itemRequest(tracingWorkloads[workload]))(ctx, e)
	})
	if err != nil {
		return err
	}
	for i, workload := range tracingWorkloads {
		compare := func(v, baseline *setup, missing error, target judge.Target) {
			l.beside(fmt.Sprintf("CPU per %s with %s", workload, v.name), "µs", taken[i][v], baseline.name, taken[i][baseline], missing, series.serverCPU, target)
		}
		compare(off, previous, missing, judge.AtMost(1.03))
		compare(off, noLog, nil, judge.AtMost(1.03))
		compare(some, off, nil, judge.AtMost(1.10))
		compare(all, off, nil, judge.Target{})
	}
	return nil
}
