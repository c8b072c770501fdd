package telemetry

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/metric"
)

// ObserveAudit shows how many events an audit log has lost.
func ObserveAudit(meters metric.MeterProvider, lost func() int64) error {
	_, err := meters.Meter("github.com/roundtabledb/roundtable/region").Int64ObservableCounter("roundtable.audit.lost",
		metric.WithDescription("Events that could not be written to the audit log."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(lost())
			return nil
		}))
	if err != nil {
		return fmt.Errorf("metrics of the audit log: %w", err)
	}
	return nil
}
