// Package telemetry is how a node is observed: it makes the OpenTelemetry
// providers that the other packages get their instruments from, serves metrics
// to Prometheus, and counts requests.
//
// Nothing in it is global: whoever wants to measure is given a provider.
// Instruments have few labels. What there is thousands of, such as partitions,
// is never one; it is told by the status page.
package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/otel/attribute"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	stages "github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// Options configure a Telemetry.
type Options struct {
	// Region and Node say whose measurements these are.
	Region, Node string
	// Logger hears of series that are wrong, and of slow requests. Default: none.
	Logger *slog.Logger
	// SlowRequest is the duration from which a request is logged. 0 logs none.
	SlowRequest time.Duration
	// Tracers, if set, replaces the exporter that the environment names. The caller shuts it down.
	Tracers trace.TracerProvider
}

// Telemetry is a node's measurements.
type Telemetry struct {
	// registry has what instruments measure, native what comes in Prometheus's own
	// form.
	registry, native *prometheus.Registry
	meters           meterProvider
	tracers          *sdktrace.TracerProvider // nil if traces go nowhere
	tracer           trace.Tracer             // nil if tracing is off
	slow             *slowLog
	log              *slog.Logger
	requests         atomic.Pointer[Requests]
}

// meterProvider keeps the SDK's generic types out of Telemetry, or every importer would compile them
// again: see "Build time" in CONTRIBUTING.md.
type meterProvider interface {
	metric.MeterProvider
	Shutdown(context.Context) error
}

// New makes a Telemetry. OpenTelemetry's environment variables say where traces go,
// and metrics besides Prometheus.
func New(o Options) (*Telemetry, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	t := &Telemetry{registry: prometheus.NewRegistry(), native: prometheus.NewRegistry(), log: o.Logger}
	if err := errors.Join(
		t.native.Register(collectors.NewGoCollector()),
		t.native.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
	); err != nil {
		return nil, fmt.Errorf("telemetry: %w", err)
	}
	whose, err := resource.Merge(resource.NewSchemaless(
		attribute.String("service.name", "roundtable"),
		attribute.String("cloud.region", o.Region),
		attribute.String("service.instance.id", o.Node),
	), resource.Environment())
	if err != nil {
		return nil, fmt.Errorf("telemetry: OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	if err := t.measure(whose); err != nil {
		return nil, err
	}
	if o.SlowRequest > 0 {
		t.slow = &slowLog{threshold: o.SlowRequest, log: o.Logger}
	}
	if o.Tracers != nil {
		t.tracer = o.Tracers.Tracer(stages.Scope)
		return t, nil
	}
	spans, err := spanExporter()
	if err != nil {
		t.Close()
		return nil, err
	}
	if spans != nil {
		t.tracers = sdktrace.NewTracerProvider(sdktrace.WithResource(whose), sdktrace.WithBatcher(spans))
		t.tracer = t.tracers.Tracer(stages.Scope)
	}
	return t, nil
}

// measure makes the meters and those who read them.
func (t *Telemetry) measure(whose *resource.Resource) error {
	exporter, err := otelprom.New(
		otelprom.WithRegisterer(t.registry),
		otelprom.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithSuffixes),
		otelprom.WithoutScopeInfo(),
	)
	if err != nil {
		return fmt.Errorf("telemetry: prometheus exporter: %w", err)
	}
	options := []sdkmetric.Option{
		sdkmetric.WithResource(whose), sdkmetric.WithReader(exporter),
		// There are as many series as tables and regions. A limit would fold those
		// beyond it into one, whose figures are nobody's.
		sdkmetric.WithCardinalityLimit(0),
	}
	away, err := metricReader(t.native)
	if err != nil {
		return err
	}
	if away != nil {
		options = append(options, sdkmetric.WithReader(away))
	}
	t.meters = sdkmetric.NewMeterProvider(options...)
	return nil
}

// Meters is where instruments come from.
func (t *Telemetry) Meters() metric.MeterProvider { return t.meters }

// Registry takes metrics that come in Prometheus's own form.
func (t *Telemetry) Registry() prometheus.Registerer { return t.native }

// Handler serves the metrics to Prometheus. A series that is wrong is left out,
// logged and counted by promhttp_metric_handler_errors_total: the others are what
// alerts live on.
func (t *Telemetry) Handler() http.Handler {
	return promhttp.HandlerFor(prometheus.Gatherers{t.native, t.registry}, promhttp.HandlerOpts{
		Registry:      t.registry,
		ErrorHandling: promhttp.ContinueOnError,
		ErrorLog:      slog.NewLogLogger(t.log.Handler(), slog.LevelError),
	})
}

// closeTimeout bounds what is delivered at the end: a node must stop though nobody
// takes its measurements.
const closeTimeout = 3 * time.Second

// Close delivers what is under way and ends the providers.
func (t *Telemetry) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	t.slow.flush()
	var undelivered error
	if t.tracers != nil {
		undelivered = t.tracers.Shutdown(ctx)
	}
	if undelivered = errors.Join(undelivered, t.meters.Shutdown(ctx)); undelivered != nil {
		t.log.Warn("failed to flush telemetry at shutdown", "error", undelivered)
	}
}
