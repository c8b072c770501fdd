package regional

import (
	"context"
	"iter"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
)

// ConfirmLeader implements replication.Cluster. It does not wake a hibernating group.
func (r *Node) ConfirmLeader(ctx context.Context, id cluster.GroupID) error {
	return await(ctx, func(done func(error)) {
		r.node.Host().Confirm(id, host.Asker{}, func(_ *group.Group, err error) { done(err) })
	})
}

var marksMethod = rpc.Method[replication.MarkQuery, []checkpoint.Partition]{
	Number: transport.ReplicationMarks, Lane: transport.Control, Timeout: replication.MarkTimeout,
}

// AskMarks implements replication.Cluster.
func (r *Node) AskMarks(ctx context.Context, q replication.MarkQuery) iter.Seq2[[]checkpoint.Partition, error] {
	return marksMethod.Stream(ctx, r.node.Transport(), r.State().NodeIDs(), q)
}

func (r *Node) serveMarks(_ cluster.NodeID, _ cluster.GroupID, q replication.MarkQuery, reply rpc.Reply[[]checkpoint.Partition]) {
	replicator := r.replicator.Load()
	if replicator == nil {
		reply(nil, errNotRunning)
		return
	}
	replicator.ServeMarks(q, reply)
}
