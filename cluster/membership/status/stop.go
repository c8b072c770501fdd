package status

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// catchUpTime separates the two status snapshots of CheckStop. A follower that lags by more is not live.
const catchUpTime = time.Second

// StopCheck says what would happen to one cluster's partitions if a node stopped.
type StopCheck struct {
	// Partitions counts the groups that are known to have a voter on the node.
	Partitions int `json:"partitions"`
	// Unsafe partitions have no quorum without the node.
	Unsafe Partitions `json:"unsafe"`
	// Unknown partitions may have a voter on the node, and could not be checked.
	Unknown Partitions `json:"unknown"`
	// Unchecked, if set, is why the lists may be incomplete.
	Unchecked string `json:"unchecked,omitempty"`
}

// CheckStop collects the cluster's status twice, and finds the partitions that need a node for their quorum.
func (col *Collector) CheckStop(ctx context.Context, id cluster.NodeID) StopCheck {
	earlier := newCensus(col.opts.Catalog.State(), col.Region(ctx))
	loop.Sleep(ctx, catchUpTime)
	nodes := col.Region(ctx)
	if err := ctx.Err(); err != nil {
		return StopCheck{Unchecked: "the check was interrupted: " + err.Error()}
	}
	c := newCensus(col.opts.Catalog.State(), nodes)
	c.earlier = earlier
	return c.checkStop(id)
}

func (c *census) checkStop(id cluster.NodeID) (check StopCheck) {
	for _, p := range c.partitions() {
		found := c.copiesOf(p)
		if found.unknown != "" {
			// An unassigned peer may still vote. Only the node itself can say that it has none.
			_, assigned := p.PeerOn(id)
			holds := slices.ContainsFunc(c.peers[p.Group], func(r peerReport) bool { return r.node.ID == id })
			if assigned || holds || c.reachable[id] == nil {
				check.Unknown.add(c.state, p, found)
			}
		} else if slices.Contains(nodesOf(found.Voters), id) {
			check.Partitions++
			if !c.quorateWithout(found, func(other cluster.NodeID) bool { return other == id }) {
				check.Unsafe.add(c.state, p, found)
			}
		}
	}
	return check
}
