package dispatch

import (
	"context"
	"encoding/binary"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A follower that has unapplied entries would gain nothing from a read index. It sends a consistent
// Get to the leader together with its term, which confirms the leader as in a ReadIndex request.
//
//	FollowerGet request  replica and term of the follower, Get request
//	FollowerGet answer   Get answer

// canSendTerm reports whether an attempt at a consistent read may be a FollowerGet. Retries are
// ordinary reads.
func (c *call) canSendTerm() bool {
	return c.method == transport.Read && c.err == nil
}

// sendFollowerGet makes one attempt at a consistent Get. g is this node's peer.
func (d *Dispatcher) sendFollowerGet(c *call, g *group.Group, done chan<- answer) {
	body := d.appendRequester(make([]byte, 0, 2*binary.MaxVarintLen64+len(c.body)), g)
	d.send(c, transport.FollowerGet, append(body, c.body...), done)
}

// appendRequester appends the replica and term of a local peer. The term vouches only for reads that
// arrived before this call.
func (d *Dispatcher) appendRequester(dst []byte, g *group.Group) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, g.Peer().Replica), d.host.ReportedTerm(g))
}

func readRequester(r *codec.Reader, from cluster.NodeID) host.Asker {
	return host.Asker{Peer: cluster.PeerID{Node: from, Replica: r.Uvarint()}, Term: r.Uvarint()}
}

func (d *Dispatcher) serveFollowerGet(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	requester, flags := readRequester(&r, from), r.Byte()
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	if _, ok := d.peer(id); !ok {
		reply(notLeader(""), nil)
		return
	}
	key := r.Rest
	d.confirmFor(ctx, from, id, requester, reply, func(m *machine.Partition) { d.getFor(ctx, from, id, flags, reply, m, key) })
}
