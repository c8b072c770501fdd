package admission

import (
	"context"
	"maps"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// Shortage reports whether clients wait for a resource now, and how many it has turned away in total.
type Shortage func() (waiting bool, refused int64)

// Machine is what a node runs on. Only simulations set Busy, Debt and MaxWait: see process.Tuning.
type Machine struct {
	CPUs    int
	Busy    func() bool
	Debt    func() float64
	MaxWait time.Duration
}

func (m Machine) busy() func(late time.Duration) bool {
	if m.Busy == nil {
		return SchedulerBusy(m.CPUs)
	}
	return func(time.Duration) bool { return m.Busy() }
}

func (m Machine) debt(n *node.Node) float64 {
	if m.Debt == nil {
		return n.StorageDebt()
	}
	return max(m.Debt(), n.StorageDebt())
}

// Feature runs the node's *Controller and exports it, or nil unless enabled. It sets Env.TableDebt.
func Feature(enabled bool, m Machine, memory, connections Shortage) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		peers := &signals{env: env, machine: m, received: map[cluster.NodeID]signal{}}
		env.TableDebt = func(id string) float64 { return peers.pressure([]string{id})[id].Debt }
		c := New(Options{
			CPUs: m.CPUs, MaxWait: m.MaxWait, Busy: m.busy(), Pressure: peers.pressure, Disconnected: httpserve.Disconnected,
		})
		r := &resources{controller: c, watches: map[Resource]*watch{
			Memory: {read: memory}, Connections: {read: connections},
			wal: {read: walShortage(env)}, partition: {read: partitionShortage(env)},
		}}
		s := service.Service{
			Status:  service.NewSection("exhausted", r.report, withoutEmpty),
			Metrics: r.observe(env.Meters),
			Exports: []any{(*Controller)(nil)},
		}
		if enabled {
			peers.serve(c)
			s.Run, s.Exports = c.Run, []any{c}
		}
		return s, nil
	}
}

const (
	// wal is exhausted while writes are slowed so that a snapshot can finish within the WAL's budget.
	wal Resource = "wal"
	// partition is exhausted when a leader that cannot keep up has refused this node's writes.
	partition Resource = "partition"
)

func partitionShortage(env *service.Env) Shortage {
	return func() (waiting bool, refused int64) {
		for _, member := range env.Clusters().Nodes() {
			refused += member.Dispatcher.OverloadRefusals()
		}
		return false, refused
	}
}

func walShortage(env *service.Env) Shortage {
	return func() (waiting bool, refused int64) {
		for _, member := range env.Clusters().Nodes() {
			s := member.Host().WALStats()
			waiting, refused = waiting || s.SlowedGroups > 0, refused+s.Slowdowns
		}
		return waiting, refused
	}
}

var allResources = []Resource{CPU, Storage, Memory, Connections, wal, partition}

type resources struct {
	controller *Controller
	// watches has the resources that the controller does not manage.
	watches map[Resource]*watch
}

func (r *resources) exhausted(resource Resource) bool {
	if w := r.watches[resource]; w != nil {
		return w.exhausted()
	}
	return r.controller.Stats(resource).Exhausted
}

func (r *resources) report() (names []string) {
	for _, resource := range allResources {
		if r.exhausted(resource) {
			names = append(names, string(resource))
		}
	}
	return names
}

func withoutEmpty(reports map[cluster.NodeID][]string) map[cluster.NodeID][]string {
	maps.DeleteFunc(reports, func(_ cluster.NodeID, names []string) bool { return len(names) == 0 })
	return reports
}

func (r *resources) observe(meters metric.MeterProvider) *metrics.Set {
	m := metrics.NewSet(meters, "node")
	exhausted := m.IntGauge("roundtable.resource.exhausted", "", "1 if the node is short of the resource: cpu, storage, memory, connections, wal or partition.")
	waiting := m.IntGauge("roundtable.admission.waiting", "{request}", "Requests in the queues of admission control.")
	rejected := m.IntCounter("roundtable.admission.rejected", "{request}", "Requests that admission control rejected, or dropped because the client had disconnected.")
	waited := m.FloatCounter("roundtable.admission.wait", "s", "Time that requests spent in the queues of admission control.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		for _, resource := range allResources {
			o.ObserveInt64(exhausted, metrics.Bool(r.exhausted(resource)), labels(resource))
		}
		for _, resource := range []Resource{CPU, Storage} {
			s := r.controller.Stats(resource)
			o.ObserveInt64(waiting, s.Waiting, labels(resource))
			o.ObserveInt64(rejected, s.Rejected, labels(resource))
			o.ObserveFloat64(waited, s.Waited.Seconds(), labels(resource))
		}
	})
}

func labels(r Resource) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("resource", string(r)))
}

// watch follows a Shortage without a timer. It dates a refusal to the previous reading, so an old
// one is never reported as current.
type watch struct {
	read Shortage

	mu                    sync.Mutex
	refused               int64
	lastRead, lastRefusal time.Time
}

func (w *watch) exhausted() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	waiting, refused := w.read()
	if refused > w.refused {
		w.lastRefusal = w.lastRead
	}
	w.refused, w.lastRead = refused, time.Now()
	return waiting || time.Since(w.lastRefusal) < ExhaustedFor
}
