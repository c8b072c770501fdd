package zeroetl

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// observe exports the integrations that this node or no node runs.
func (s *Service) observe() (metric.Registration, error) {
	m := metrics.NewSet(s.env.Meters, "warehouse")
	lag := m.FloatGauge("roundtable.integration.lag", "s", "Age of the table's state in the warehouse, by integration.")
	overdue := m.FloatGauge("roundtable.integration.overdue", "s", "Part of the lag that the refresh interval and the archive's upload interval do not explain, by integration.")
	failing := m.IntGauge("roundtable.integration.failing", "", "1 if the last attempt to update the warehouse failed or has stalled, by integration.")
	loading := m.IntGauge("roundtable.integration.loading", "", "1 during the initial load or a reload, by integration.")
	rows := m.IntCounter("roundtable.integration.rows", "{row}", "Rows written to or deleted from the warehouse, by integration.")
	altered := m.IntCounter("roundtable.integration.altered_rows", "{row}", "Rows written with a value that the warehouse cannot hold exactly, by integration.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		for _, d := range s.Stats() {
			labels := metric.WithAttributes(attribute.String("integration", d.Name), attribute.String("table", d.Table))
			o.ObserveFloat64(lag, d.LagSeconds, labels)
			o.ObserveFloat64(overdue, d.OverdueSeconds, labels)
			o.ObserveInt64(failing, metrics.Bool(d.Failing), labels)
			o.ObserveInt64(loading, metrics.Bool(d.State == Loading || d.State == Reloading), labels)
			o.ObserveInt64(rows, d.Rows, labels)
			o.ObserveInt64(altered, d.Altered, labels)
		}
	})
	return m, m.Err()
}

// Stats describes the integrations that this node or no node runs. It reads only memory.
func (s *Service) Stats() (all []Description) {
	for _, i := range *s.observed.Load() {
		all = append(all, i.describe(s.now()))
	}
	return all
}
