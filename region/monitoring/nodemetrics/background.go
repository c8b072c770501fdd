package nodemetrics

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// observeBackground exports the use of the budget for background work, which embedded nodes share.
func observeBackground(m *metrics.Set, env *service.Env) {
	worked := m.FloatCounter("roundtable.background.worked", "s", "Working time that was charged to the node's budget for background work, by class: compaction, integrity, jobs, indexes, expiry, tombstones, vectors or splits.")
	waited := m.FloatCounter("roundtable.background.waited", "s", "Time during which work of a class has waited for the node's budget for background work. A rate near 1 means that the budget sets its speed.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		for _, s := range env.Node().BackgroundBudget().Stats() {
			class := metric.WithAttributes(attribute.String("class", s.Class))
			o.ObserveFloat64(worked, s.Worked.Seconds(), class)
			o.ObserveFloat64(waited, s.Waited.Seconds(), class)
		}
	})
}
