package regional

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

var memberMethod = rpc.Method[rpc.None, link.Member]{Number: transport.ReplicationMember, Lane: transport.Control}

// Members implements replication.Cluster.
func (r *Node) Members() link.Members { return r }

// Nodes implements link.Members.
func (r *Node) Nodes() (nodes []string) {
	for _, id := range r.State().NodeIDs() {
		nodes = append(nodes, string(id))
	}
	return nodes
}

// Member implements link.Members.
func (r *Node) Member(ctx context.Context, node string) (m link.Member, err error) {
	id := cluster.NodeID(node)
	if id == r.node.ID() {
		return r.serveMember(rpc.None{})
	}
	if r.State().Nodes[id] == nil {
		return m, storage.Errorf(storage.Unavailable, "the region has no node %.80q", node)
	}
	return memberMethod.Call(ctx, r.node.Transport(), id, rpc.None{})
}

func (r *Node) serveMember(rpc.None) (link.Member, error) {
	replicator := r.replicator.Load()
	if replicator == nil {
		return link.Member{}, errNotRunning
	}
	return replicator.Member(), nil
}
