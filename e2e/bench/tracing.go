package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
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
