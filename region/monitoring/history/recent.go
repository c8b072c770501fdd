package history

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

const (
	// callTimeout is how long a reader waits for another node before it does without.
	callTimeout = 2 * time.Second
	// maxReplyBytes bounds the rows in a reply. Only a backlog can reach it.
	maxReplyBytes = 4 << 20
)

// recentRequest asks a node for its coverage, and for rows that it has not stored yet.
type recentRequest struct {
	Tables    []string `json:"Tables,omitempty"`
	AllTables bool     `json:"AllTables,omitempty"`
	Minutes   span     `json:"Minutes"`
}

type recentReply struct {
	Coverage coverage `json:"Coverage"`
	Batches  []batch  `json:"Batches,omitempty"`
}

// Method asks a node for its recent metrics.
var Method = rpc.Method[recentRequest, *recentReply]{Number: transport.RecentMetrics, Lane: transport.Client, Timeout: callTimeout}

// Serve handles Method.
func (r *Recorder) Serve(_ cluster.NodeID, _ cluster.GroupID, req recentRequest, reply rpc.Reply[*recentReply]) {
	if resp := r.unstored(req); resp.Coverage.From == 0 {
		reply(nil, errors.New("the node is starting"))
	} else {
		reply(resp, nil)
	}
}

func (r *Recorder) unstored(req recentRequest) *recentReply {
	r.mu.Lock()
	defer r.mu.Unlock()
	reply := &recentReply{Coverage: r.mu.coverage}
	if reply.Coverage.Off {
		return reply
	}
	bytes := 0
	add := func(id uint64, at minute, all []string, rowOf func(table string) row) {
		if at < req.Minutes.From || at >= req.Minutes.Until {
			return
		}
		tables := req.Tables
		if req.AllTables {
			tables = all
		}
		b := batch{ID: id, Minute: at, Rows: map[string]row{}}
		for _, table := range tables {
			if value := rowOf(table); value != nil {
				b.Rows[table] = value
			}
		}
		if bytes += b.size(); bytes > maxReplyBytes {
			reply.Coverage.lose(at)
		} else if len(b.Rows) > 0 {
			reply.Batches = append(reply.Batches, b)
		}
	}
	collector := r.opts.Collector
	add(r.mu.openID, r.mu.coverage.Until, slices.Collect(maps.Keys(*collector.tables.Load())), collector.peek)
	for _, b := range slices.Backward(r.mu.pending) {
		add(b.ID, b.Minute, slices.Collect(maps.Keys(b.Rows)), func(table string) row { return b.Rows[table] })
	}
	return reply
}

// recent asks all nodes, and returns the replies of those that respond. A reader calls it before it
// reads the store: a batch that is stored in between is then seen twice rather than never.
func (r *Recorder) recent(ctx context.Context, req recentRequest) (map[cluster.NodeID]*recentReply, error) {
	if r.opts.Store == nil {
		return nil, ErrDisabled
	}
	r.begin() // the first request may overtake Run
	replies := map[cluster.NodeID]*recentReply{r.opts.Node: r.unstored(req)}
	others := slices.DeleteFunc(r.opts.Catalog().NodeIDs(), func(id cluster.NodeID) bool { return id == r.opts.Node })
	for _, result := range Method.Gather(ctx, r.opts.Transport, others, req) {
		if result.Err == nil {
			replies[result.Node] = result.Value
		}
	}
	return replies, ctx.Err()
}
