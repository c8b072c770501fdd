package process

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// limitRequestMemory creates the memory pools of requests. Embedded nodes share them.
func (p *Process) limitRequestMemory() {
	if p.config.RequestMemory > 0 {
		p.shares = fairshare.New(p.config.RequestMemory, p.config.Tuning.cpus())
		p.config.Node.ServingMemory = p.shares.Serving()
	}
}

func (p *Process) memoryShortage() (waiting bool, refused int64) {
	s := p.shares.Stats()
	return s.LongestWait > time.Second, s.Rejected // a healthy node has short waits
}

func (p *Process) connectionShortage() (waiting bool, refused int64) {
	s := p.connections.Stats()
	return s.Limit > 0 && s.Open >= s.Limit, s.Waited
}

// limitsFeature exports the use of request memory and client connections.
func (p *Process) limitsFeature(env *service.Env) (service.Service, error) {
	m := metrics.NewSet(env.Meters, "node")
	reserved := m.IntGauge("roundtable.request.memory.reserved", "By", "Memory reserved by requests in progress, including those served for other nodes.")
	limit := m.IntGauge("roundtable.request.memory.limit", "By", "Total size of the memory pools of requests. Requests wait as soon as their own pool is full.")
	waiting := m.IntGauge("roundtable.request.memory.waiting", "{request}", "Requests that are waiting for memory.")
	rejected := m.IntCounter("roundtable.request.memory.rejections", "{reservation}", "Memory reservations that failed. The request was refused or returned fewer items.")
	open := m.IntGauge("roundtable.client.connections", "{connection}", "Open connections of the API port and the global endpoint.")
	maxOpen := m.IntGauge("roundtable.client.connections.limit", "{connection}", "Maximum number of client connections, or 0 for no limit.")
	waited := m.IntCounter("roundtable.client.connections.waited", "{connection}", "New client connections that had to wait at the limit.")
	paced := m.IntCounter("roundtable.client.connections.paced", "{connection}", "New client connections that were delayed, because the CPUs were saturated and clients at their address were timing out.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		memory, conns := p.shares.Stats(), p.connections.Stats()
		o.ObserveInt64(reserved, memory.Reserved)
		o.ObserveInt64(limit, memory.Limit)
		o.ObserveInt64(waiting, memory.Waiting)
		o.ObserveInt64(rejected, memory.Rejected)
		o.ObserveInt64(open, conns.Open)
		o.ObserveInt64(maxOpen, conns.Limit)
		o.ObserveInt64(waited, conns.Waited)
		o.ObserveInt64(paced, conns.Paced)
	})
	return service.Service{Metrics: m}, nil
}
