package telemetry

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	prombridge "go.opentelemetry.io/contrib/bridges/prometheus"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// This file exports traces and metrics, as configured by OpenTelemetry's standard environment variables. If none is
// set, nothing is exported. Their defaults name a collector on this machine, but few machines have one.

// exports reports whether the environment enables the export of a signal, TRACES or METRICS.
func exports(signal string) bool {
	if off, _ := strconv.ParseBool(os.Getenv("OTEL_SDK_DISABLED")); off {
		return false
	}
	if exporter := os.Getenv("OTEL_" + signal + "_EXPORTER"); exporter != "" {
		return exporter != "none"
	}
	return os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" || os.Getenv("OTEL_EXPORTER_OTLP_"+signal+"_ENDPOINT") != ""
}

// spanExporter returns the exporter of traces, or nil if they are not exported.
func spanExporter() (sdktrace.SpanExporter, error) {
	if !exports("TRACES") {
		return nil, nil
	}
	e, err := autoexport.NewSpanExporter(context.Background())
	if err != nil {
		return nil, fmt.Errorf("telemetry: export of traces: %w", err)
	}
	return e, nil
}

// metricReader returns the reader that exports metrics, including native Prometheus ones, or nil if they are not
// exported.
func metricReader(native prometheus.Gatherer) (sdkmetric.Reader, error) {
	if !exports("METRICS") {
		return nil, nil
	}
	offerNative()
	r, err := autoexport.NewMetricReader(context.WithValue(context.Background(), nativeKey{}, native))
	if err != nil {
		return nil, fmt.Errorf("telemetry: export of metrics: %w", err)
	}
	return r, nil
}

// nativeKey is the context key for the Prometheus gatherer that metricReader was given.
type nativeKey struct{}

// offerNative registers a metric producer with autoexport, which supports that only process-wide. The producer gets
// each reader's Prometheus gatherer from the context, and adds its metrics to those of the reader's instruments.
var offerNative = sync.OnceFunc(func() {
	autoexport.WithFallbackMetricProducer(func(ctx context.Context) (sdkmetric.Producer, error) {
		native, _ := ctx.Value(nativeKey{}).(prometheus.Gatherer)
		return prombridge.NewMetricProducer(prombridge.WithGatherer(native)), nil
	})
})
