// Package failover evacuates a region: it fences client writes, so that clients can move to another region
// without losing any. It decides which region serves whose clients at the global endpoint. It also lists the writes of an
// outage, and reports watermarks: the times through which the region's replicas are complete. Package replication computes
// those. See docs/design/watermarks.md and docs/design/global-endpoint.md.
package failover

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

// stepTimeout bounds one request of the background work.
const stepTimeout = 5 * time.Second

// Options configure the feature.
type Options struct {
	// WatermarkInterval is how often the node asks each region for its watermarks. 0 is the default.
	WatermarkInterval time.Duration
	// Endpoint says that this node serves the global endpoint.
	Endpoint bool
	// TakeoverAfter is how long another region must be silent before this one takes over its clients. 0 means never.
	TakeoverAfter time.Duration
}

// Service is one node's part of the feature.
type Service struct {
	env  *service.Env
	node *node.Node
	// interval is how often the node asks each region for its watermarks.
	interval time.Duration
	relays   relays
	clients  *Clients

	mu      sync.Mutex
	sources map[sourceID]*source
	// unsaved says that a watermark has become known, or that an outage has begun or ended.
	unsaved atomic.Bool
}

// Feature returns the feature.
func Feature(o Options) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		s := &Service{env: env, node: env.Clusters()[0].Node(), interval: cmp.Or(o.WatermarkInterval, time.Second), sources: map[sourceID]*source{}}
		s.relays.slots, s.relays.all = make(chan struct{}, maxRelays), map[relayID]*relay{}
		s.clients = newClients(s, o)
		return service.Service{
			Routes:       s.routes(),
			AdmitWrite:   s.AdmitWrite,
			TrafficReady: s.TrafficReady,
			Run:          s.run,
			Status:       service.NewLocalSection("failover", s.status),
			Metrics:      s.metrics(),
			Flush:        s.flush,
			Exports:      []any{s, s.clients},
		}, nil
	}
}

// Status is the feature's section of /status.
type Status struct {
	Watermarks  []status.Watermark  `json:"Watermarks"`
	Evacuations []status.Evacuation `json:"Evacuations"`
	Clients     []status.Assignment `json:"Clients,omitempty"`
}

func (s *Service) status() Status {
	return Status{Watermarks: s.AllWatermarks(), Evacuations: s.Evacuations(), Clients: s.clients.MovedClients()}
}

func (s *Service) run(ctx context.Context) {
	var tasks sync.WaitGroup
	tasks.Go(func() { s.track(ctx) })
	tasks.Go(func() { s.persist(ctx) })
	tasks.Go(func() { s.reconcile(ctx, "update the write fences", s.updateFences) })
	tasks.Go(func() { s.reconcile(ctx, "update the evacuation records", s.updateRecords) })
	tasks.Go(func() { s.reconcile(ctx, "prune the relays", s.pruneRelays) })
	tasks.Go(func() { s.clients.trackAssignments(ctx) })
	tasks.Go(func() { s.reconcile(ctx, "store who serves the clients", s.clients.storeAssignments) })
	tasks.Go(func() { s.reconcile(ctx, "move the clients", s.clients.moveClients) })
	tasks.Wait()
	s.relays.close()
}

func (s *Service) state() *catalog.State { return s.node.Catalog().State() }

// table returns the newest record of a table.
func (s *Service) table(ctx context.Context, name string) (*catalog.Table, error) {
	if err := s.node.Catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	t := s.state().Tables[name]
	if t == nil || t.Status == catalog.Deleting {
		return nil, storage.Errorf(storage.ResourceNotFound, "region %s has no table %q", s.env.Region, name)
	}
	return t, nil
}

// remotes returns the other regions with which a table is replicated asynchronously.
func (s *Service) remotes(t *catalog.Table) []string {
	if t.Global == nil || t.Status == catalog.Deleting || !t.Global.Members[s.env.Region].Present {
		return nil
	}
	return t.Global.Others(s.env.Region)
}

func (s *Service) metrics() *metrics.Set {
	m := metrics.NewSet(s.env.Meters, "replication")
	through := m.FloatGauge("roundtable.replication.watermark.timestamp", "s", "Unix time through which this region has all of the remote region's writes to the table. Absent if it is unknown.")
	staleness := m.FloatGauge("roundtable.replication.staleness", "s", "Age of the watermark, or +Inf if that is unknown. Absent during a backfill.")
	evacuated := m.IntGauge("roundtable.region.evacuated", "", "1 while the whole region is evacuated, otherwise 0.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		o.ObserveInt64(evacuated, metrics.Bool(s.state().Evacuation(s.env.Region, "") != nil))
		for _, w := range s.AllWatermarks() {
			if !w.CompleteThrough.IsZero() && !w.Stored {
				o.ObserveFloat64(through, float64(w.CompleteThrough.UnixMilli())/1000, labels(w))
			}
			if w.State == Unknown || w.Stored {
				o.ObserveFloat64(staleness, math.Inf(1), labels(w))
			} else if !w.CompleteThrough.IsZero() {
				o.ObserveFloat64(staleness, w.Staleness.Seconds(), labels(w))
			}
		}
	})
}

func labels(w status.Watermark) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("remote_region", w.Source), attribute.String("table", w.Table))
}
