package dispatch

import (
	"errors"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

// UsePeers sets how the dispatcher finds the local peer of a group. A request names only a group ID,
// so find must hide a peer that is not the partition that callers mean by it. The default is the
// host's lookup. UsePeers must be called before the node serves or calls.
func (d *Dispatcher) UsePeers(find func(cluster.GroupID) (*group.Group, bool)) { d.find = find }

// peer returns the local peer of a group, unless its state is known to be wrong.
func (d *Dispatcher) peer(id cluster.GroupID) (g *group.Group, ok bool) {
	if d.find == nil {
		g, ok = d.host.Group(id)
	} else {
		g, ok = d.find(id)
	}
	return g, ok && !g.Withheld()
}

// lastCopyLost reports whether a failed call is for a group whose only peer is this node's and is
// quarantined. If any damage keeps that peer from answering, it becomes the call's error.
func (d *Dispatcher) lastCopyLost(c *call) bool {
	g, ok := d.host.Group(c.target.Group)
	if !ok || g.Damage() == nil || len(c.target.Peers) != 1 || c.target.Peers[0] != g.Peer() {
		return false
	}
	c.err = g.Damage()
	return errors.Is(c.err, host.ErrQuarantined)
}
