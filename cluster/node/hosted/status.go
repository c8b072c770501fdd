package hosted

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// Status asks the nodes of every cluster. The result is in the order of the list.
//
// For a node that is leaving the region, Assigned in the first status covers all clusters, so it
// reaches zero only when the node can be switched off.
func (l List) Status(ctx context.Context) []status.Cluster {
	all := loop.Map(l, func(c Cluster) status.Cluster { return statusOf(ctx, c) })
	for i := range all[0].Nodes {
		host := &all[0].Nodes[i]
		for j := 1; j < len(l) && host.Leaving != ""; j++ {
			host.Assigned += remaining(all[j], l[j].MemberID(host.ID))
		}
	}
	return all
}

func statusOf(ctx context.Context, c Cluster) status.Cluster {
	s := status.Cluster{Name: c.Name(), Regions: c.Regions(), Redundancy: status.Redundancy{Unchecked: notRunning}}
	if err := c.Ready(); err != nil {
		s.NotReady = err.Error()
	}
	if n := c.Node(); n != nil {
		s.Nodes, s.Misplaced = n.StatusCollector.RegionWithUsage(ctx), n.StatusCollector.Misplaced()
		s.Redundancy = n.StatusCollector.Redundancy(s.Nodes)
		// A node that waits to be rebuilt has no catalog, and only it knows why.
		if !slices.ContainsFunc(s.Nodes, func(m status.Node) bool { return m.ID == n.ID() }) {
			if own := n.StatusCollector.Local(); len(own.Integrity.Findings) > 0 {
				s.Nodes = append(s.Nodes, own)
			}
		}
		s.ClusterVersion = max(n.Catalog().State().Region.Level, n.Level())
	}
	return s
}

// remaining is how many peers a leaving member still holds. It is at least 1 while that is unknown.
func remaining(s status.Cluster, id cluster.NodeID) int {
	if len(s.Nodes) == 0 {
		return 1
	}
	at := slices.IndexFunc(s.Nodes, func(n status.Node) bool { return n.ID == id })
	if at < 0 {
		return 0
	}
	member := s.Nodes[at]
	if member.Leaving == "" || !member.Reachable && !stable(s) {
		return max(member.Assigned, 1)
	}
	return max(member.Assigned, len(member.Peers))
}

// stable reports whether every group has a leader and no membership change in progress.
func stable(s status.Cluster) bool {
	groups := map[cluster.GroupID]bool{}
	for _, n := range s.Nodes {
		for _, p := range n.Peers {
			groups[p.Group] = groups[p.Group] || p.Leads && !p.Changing
		}
	}
	for _, stable := range groups {
		if !stable {
			return false
		}
	}
	return len(groups) > 0
}
