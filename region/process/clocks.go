package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/clock"
	"github.com/roundtabledb/roundtable/cluster/node"
)

// defaultMaxSkew is what replication uses if Config.MaxSkew is 0.
const defaultMaxSkew = 500 * time.Millisecond

// clockStatus merges the nodes' reports. Of each other region it keeps the latest reading.
func clockStatus(reports map[cluster.NodeID]report) node.ClockReport {
	all := node.ClockReport{Remotes: map[string]clock.Remote{}, TTLSuspended: map[string]string{}, VersionsAhead: map[string]time.Duration{}}
	for _, r := range reports {
		for region, remote := range r.Clocks.Remotes {
			if known, ok := all.Remotes[region]; !ok || remote.Age < known.Age {
				all.Remotes[region] = remote
			}
		}
		maps.Copy(all.TTLSuspended, r.Clocks.TTLSuspended)
		for table, ahead := range r.Clocks.VersionsAhead {
			all.VersionsAhead[table] = max(all.VersionsAhead[table], ahead)
		}
	}
	return all
}

func (p *Process) resetVersions(ctx context.Context, table string, from []byte, deadline time.Time) (node.VersionReset, error) {
	return p.node.ResetVersions(ctx, table, from, cmp.Or(p.config.MaxSkew, defaultMaxSkew), deadline)
}

// observeClocks exports the node's ClockReport until the process closes.
func (p *Process) observeClocks() error {
	meter := p.telemetry.Meters().Meter("github.com/roundtabledb/roundtable/node")
	remote, remoteErr := meter.Float64ObservableGauge("roundtable.clock.remote.offset", metric.WithUnit("s"),
		metric.WithDescription("Largest difference between this region's time and that of another region, as last heard."))
	suspended, suspendedErr := meter.Int64ObservableGauge("roundtable.ttl.suspended.tables", metric.WithUnit("{table}"),
		metric.WithDescription("Tables with a partition led by this node whose TTL is suspended, because other regions do not confirm the time."))
	versions, versionsErr := meter.Int64ObservableGauge("roundtable.future.version.tables", metric.WithUnit("{table}"),
		metric.WithDescription("Tables with a partition led by this node that issues item versions more than a minute in the future."))
	if err := errors.Join(remoteErr, suspendedErr, versionsErr); err != nil {
		return fmt.Errorf("clock metrics: %w", err)
	}
	registration, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		r := p.node.ClockReport()
		var offset time.Duration
		for _, c := range r.Remotes {
			offset = max(offset, c.Ahead.Abs())
		}
		o.ObserveFloat64(remote, offset.Seconds())
		o.ObserveInt64(suspended, int64(len(r.TTLSuspended)))
		o.ObserveInt64(versions, int64(len(r.VersionsAhead)))
		return nil
	}, remote, suspended, versions)
	if err != nil {
		return fmt.Errorf("clock metrics: %w", err)
	}
	p.closers = append(p.closers, registration.Unregister)
	return nil
}
