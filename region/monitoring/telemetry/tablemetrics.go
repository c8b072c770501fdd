package telemetry

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// historyFlushTimeout bounds how long a shutdown waits for a system table without a quorum.
const historyFlushTimeout = 2 * time.Second

// awayTimeout is how long a reader waits for a node that was unreachable. The call is still made,
// because nothing else may notice that the node is back.
const awayTimeout = 100 * time.Millisecond

// TableMetricsFeature collects the metrics of tables, for /metrics and the metric history.
// It exports the *history.Recorder, which stores nothing unless keepHistory is set.
func TableMetricsFeature(collector *history.Collector, keepHistory bool) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		n := env.Node()
		r := &historyRecorder{env: env, node: n}
		o := history.Options{
			Collector: collector, Node: n.ID(), Catalog: n.Catalog().State, Now: n.Now, Size: env.Store.IndexSize,
			Replication: env.Replicator.Metrics, Leads: env.LeadsCatalog, DiskFull: r.systemDiskFull, Transport: r, Logger: env.Logger,
		}
		if keepHistory {
			o.Store = env.System
		}
		r.Recorder = history.NewRecorder(o)
		history.Method.Handle(n.Transport(), r.Serve)
		return service.Service{
			Observer: collector,
			Run:      r.Run,
			Metrics:  new(metrics.Set).Adopt(service.Use[*Telemetry](env).ObserveTables(o.Catalog, collector, r.Backlog)),
			Problems: r.problems,
			Flush:    r.flush,
			Exports:  []any{r.Recorder},
		}, nil
	}
}

// historyRecorder connects a history.Recorder to its node.
type historyRecorder struct {
	*history.Recorder
	env         *service.Env
	node        *node.Node
	flushFailed bool
}

func (r *historyRecorder) problems(l *problem.List) {
	if minutes, _ := r.Backlog(); minutes > 10 {
		l.Add(problem.MetricHistoryBehind, problem.Subject{Node: r.node.ID()}, "node %s cannot store its metric history", r.node.ID())
	}
}

// CallWait implements rpc.Caller, with awayTimeout.
func (r *historyRecorder) CallWait(ctx context.Context, to cluster.NodeID, lane transport.Lane, m transport.Method, g cluster.GroupID, body []byte) ([]byte, error) {
	if r.node.Transport().Away(to) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, awayTimeout)
		defer cancel()
	}
	return r.node.Transport().CallWait(ctx, to, lane, m, g, body)
}

// systemDiskFull reports whether a node that stores the system table, or may be chosen to, is
// known to be short of space.
func (r *historyRecorder) systemDiskFull() bool {
	state := r.node.Catalog().State()
	for id := range state.Nodes {
		if state.System != nil {
			if _, stores := state.System.Find(nil).PeerOn(id); !stores {
				continue
			}
		}
		if r.node.Host().TightNode(id) {
			return true
		}
	}
	return false
}

// flush stores the open minute. A drained node may be unable to create or reach the system table,
// so the first call stores most of it.
func (r *historyRecorder) flush(ctx context.Context, final bool) {
	endsWithProcess := r.env.Dir == "" && len(r.node.Catalog().State().Nodes) == 1
	if endsWithProcess || final && r.flushFailed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, historyFlushTimeout)
	defer cancel()
	err := r.Flush(ctx, final)
	if r.flushFailed = err != nil; r.flushFailed {
		r.env.Logger.Info("the latest metrics were not stored before shutdown", "error", err)
	}
}
