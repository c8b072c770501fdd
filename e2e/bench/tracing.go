package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Goal 46: the stage timings of the slow-request log add less than 5 % to the CPU time of a request, and tracing one
// request in a hundred less than 10 %.

const tracingClients = 64

// tracingVariant is a way to start the nodes. The first one is the baseline.
type tracingVariant struct {
	name      string
	threshold string
	// sampled is the fraction of requests that are traced, or empty if tracing is off.
	sampled string
	target  judge.Target
}

var tracingVariants = []tracingVariant{
	{name: "no log or traces", threshold: "0"},
	{name: "the slow-request log", threshold: "500ms", target: judge.Below(1.05)},
	{name: "1 % traced", threshold: "500ms", sampled: "0.01", target: judge.Below(1.1)},
	{name: "all traced", threshold: "500ms", sampled: "1"},
}

func durationOfTracing(l *lab) time.Duration {
	return 20*time.Second + l.durationOf(2*len(tracingVariants))
}

func measureTracing(ctx context.Context, l *lab) error {
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer collector.Close()
	var regions []endpoints
	for _, v := range tracingVariants {
		e, err := v.start(ctx, l, collector.URL)
		if err != nil {
			return err
		}
		regions = append(regions, e)
	}
	for _, operation := range []string{"PutItem", "GetItem"} {
		request := func(c *caller) (string, func([]byte) error) {
			key := peer.Key(c.random.Uint64N(uint64(l.keys)))
			if operation == "GetItem" {
				c.get(key, false)
				return operation, hasItem
			}
			c.put(table, key)
			return operation, anything
		}
		var all []measurement
		for _, e := range regions {
			all = append(all, l.one(e.name, tracingClients, processorOf(e.processes), e.callers(request)))
		}
		taken, err := l.inRounds(ctx, all)
		if err != nil {
			return err
		}
		baseline := tracingVariants[0].name
		for _, v := range tracingVariants[1:] {
			l.beside("server CPU of a "+operation+", "+v.name, "µs", taken[v.name], baseline, taken[baseline], nil, series.serverCPU, v.target)
		}
	}
	return nil
}

// start starts three nodes with a full table. Tracing is configured only by the environment, which they inherit.
func (v tracingVariant) start(ctx context.Context, l *lab, collector string) (e endpoints, err error) {
	if v.sampled != "" {
		for name, value := range map[string]string{
			"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": collector, "OTEL_TRACES_SAMPLER": "parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG": v.sampled,
		} {
			if err := os.Setenv(name, value); err != nil {
				return e, err
			}
			defer func() { err = errors.Join(err, os.Unsetenv(name)) }()
		}
	}
	r, err := l.region(ctx, 3, "--slow-request-threshold", v.threshold)
	if err != nil {
		return e, err
	}
	e = endpointsOf(r)
	e.name = v.name
	if err := e.createTable(ctx, table, hashed); err != nil {
		return e, err
	}
	return e, e.fill(ctx, l, l.keys, plainItem)
}
