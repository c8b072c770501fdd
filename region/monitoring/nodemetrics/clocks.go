package nodemetrics

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// observeClocks exports the node's ClockReport.
func observeClocks(m *metrics.Set, env *service.Env) {
	remote := m.FloatGauge("roundtable.clock.remote.offset", "s", "Largest difference between this region's time and that of another region, as last heard.")
	suspended := m.IntGauge("roundtable.ttl.suspended.tables", "{table}", "Tables with a partition led by this node whose TTL is suspended, because other regions do not confirm the time.")
	versions := m.IntGauge("roundtable.future.version.tables", "{table}", "Tables with a partition led by this node that issues item versions more than a minute in the future.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		r := env.Node().ClockReport()
		var offset time.Duration
		for _, c := range r.Remotes {
			offset = max(offset, c.Ahead.Abs())
		}
		o.ObserveFloat64(remote, offset.Seconds())
		o.ObserveInt64(suspended, int64(len(r.TTLSuspended)))
		o.ObserveInt64(versions, int64(len(r.VersionsAhead)))
	})
}
