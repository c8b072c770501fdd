// Package nodestats measures the write path of a process: fsyncs, proposals, elections, compaction
// debt and write stalls. It exports them as metrics, and keeps the last hour for GET /nodes/metrics.
//
// The region's node and the embedded nodes of strong tables share one Recorder, so no counter
// decreases when an embedded node stops.
package nodestats

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Recorder collects what the nodes of a process report. The zero value is ready to use, and is safe
// for concurrent use.
type Recorder struct {
	syncs, proposals, crossRegionProposals histogram
	failovers, transfers, starts           atomic.Int64
	stalls                                 stallClock
}

// Hooks returns the node hooks that feed r.
func (r *Recorder) Hooks(events cluster.EventFunc) node.Hooks {
	return node.Hooks{Synced: r.syncs.observe, Committed: r.committed, Elected: r.elected, Stalled: r.stalls.begin, Events: events}
}

func (r *Recorder) committed(took time.Duration, crossRegion bool) {
	if crossRegion {
		r.crossRegionProposals.observe(took)
	} else {
		r.proposals.observe(took)
	}
}

func (r *Recorder) elected(cause group.ElectionCause) { r.elections()[cause].Add(1) }

func (r *Recorder) elections() map[group.ElectionCause]*atomic.Int64 {
	return map[group.ElectionCause]*atomic.Int64{group.LeaderFailed: &r.failovers, group.LeaderTransferred: &r.transfers, group.PeerStarted: &r.starts}
}

// Feature adds the metrics and the route.
func (r *Recorder) Feature(env *service.Env) (service.Service, error) {
	storage := func() (sum engine.Stats) {
		for _, n := range env.Clusters().Nodes() {
			s := n.StorageStats()
			sum.Bytes += s.Bytes
			sum.CompactionDebt += s.CompactionDebt
			sum.Lookups += s.Lookups
			sum.Level0Fill = max(sum.Level0Fill, s.Level0Fill)
		}
		return sum
	}
	h := newHistory(env.Node())
	t := service.Use[*telemetry.Telemetry](env)
	s := &sampler{recorder: r, storage: storage, requests: t.RequestCount, publish: h.publish}
	samplesMethod.HandleFunc(env.Node().Transport(), func(rpc.None) ([]Sample, error) { return s.list(), nil })
	route := service.GatherRoute(env, "GET /nodes/metrics", "GetNodeMetrics", samplesMethod, s.list, h.merge)
	return service.Service{Metrics: r.observe(t, storage), Run: s.run, Routes: []opsguard.Route{route}, Exports: []any{h}}, nil
}

func (r *Recorder) observe(t *telemetry.Telemetry, storage func() engine.Stats) *metrics.Set {
	m := metrics.NewSet(t.Meters(), "nodestats")
	elections := m.IntCounter("roundtable.raft.elections", "{election}", "Elections that this node has won, by cause: failure of the leader, planned transfer, or start of a partition or node.")
	debt := m.IntGauge("roundtable.storage.compaction.debt", "By", "Size of the SSTables that wait to be compacted into a lower level.")
	level0 := m.FloatGauge("roundtable.storage.level0.fill", "1", "SSTables in level 0, relative to the number at which flushes wait for a compaction.")
	stalled := m.FloatCounter("roundtable.storage.write.stall", "s", "Time during which a write has waited for the storage engine to flush its memory, including a stall in progress.")
	size := m.IntGauge("roundtable.storage.size", "By", "Size of the node's SSTables, value log and write-ahead log. 0 for an in-memory node.")
	lookups := m.IntCounter("roundtable.storage.lookups", "{key}", "Lookups of single keys in the SSTables. Reads of key ranges are not counted.")
	histograms := &latencies{r,
		prometheus.NewDesc("roundtable_wal_fsync_duration_seconds",
			"Duration of the fsyncs of the write-ahead log. An idle node measures one every few seconds.", nil, nil),
		prometheus.NewDesc("roundtable_raft_proposal_duration_seconds",
			"Time from proposing a batch of writes until its leader on this node has applied it. The scope is regional, or multi_region for strong tables.", []string{"scope"}, nil),
	}
	m.Adopt(func() error { t.Registry().Unregister(histograms); return nil }, t.Registry().Register(histograms))
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		for cause, count := range r.elections() {
			o.ObserveInt64(elections, count.Load(), metric.WithAttributes(attribute.String("cause", string(cause))))
		}
		s := storage()
		o.ObserveInt64(debt, s.CompactionDebt)
		o.ObserveFloat64(level0, s.Level0Fill)
		o.ObserveInt64(lookups, s.Lookups)
		o.ObserveInt64(size, s.Bytes)
		o.ObserveFloat64(stalled, r.stalls.total().Seconds())
	})
}

// latencies exports the histograms. OpenTelemetry has no histogram that is read at scrape time.
type latencies struct {
	recorder         *Recorder
	syncs, proposals *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (l *latencies) Describe(to chan<- *prometheus.Desc) {
	to <- l.syncs
	to <- l.proposals
}

// Collect implements prometheus.Collector.
func (l *latencies) Collect(to chan<- prometheus.Metric) {
	to <- l.recorder.syncs.metric(l.syncs)
	to <- l.recorder.proposals.metric(l.proposals, "regional")
	to <- l.recorder.crossRegionProposals.metric(l.proposals, "multi_region")
}

// stallClock measures the time during which at least one write waits.
type stallClock struct {
	mu      sync.Mutex
	waiting int
	since   time.Time
	ended   time.Duration // of earlier stalls
}

func (c *stallClock) begin() (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting++; c.waiting == 1 {
		c.since = time.Now()
	}
	return c.end
}

func (c *stallClock) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting--; c.waiting == 0 {
		c.ended += time.Since(c.since)
	}
}

func (c *stallClock) total() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == 0 {
		return c.ended
	}
	return c.ended + time.Since(c.since)
}
