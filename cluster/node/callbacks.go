package node

import (
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// replaced reloads the catalog after its local peer has discarded a diverged history.
func (n wiring) replaced(id cluster.GroupID) {
	if id == cluster.CatalogGroup {
		n.catalog.Forget()
	}
}

// isSystemGroup reports whether a group is a partition of the system table.
func (n wiring) isSystemGroup(id cluster.GroupID) bool {
	if system := n.catalog.State().System; system != nil {
		for _, p := range system.Partitions {
			if p.Group == id {
				return true
			}
		}
	}
	return false
}

func (n wiring) isRetired(id cluster.GroupID) bool {
	p := n.catalog.State().Groups[id]
	return p != nil && p.Retired()
}

// tableName returns the name of the table that a group belongs to, or "". The partitions of an index belong to its table.
func (n wiring) tableName(id cluster.GroupID) string {
	state := n.catalog.State()
	p := state.Groups[id]
	if p == nil {
		return ""
	}
	t, ok := state.Stored(p.TableID)
	if ok && t.IndexOf != nil {
		t, ok = state.Stored(t.IndexOf.TableID)
	}
	if !ok {
		return ""
	}
	return t.Name
}

// neighbour reports whether another node of a multi-region cluster is in this node's region.
func (n wiring) neighbour(id cluster.NodeID) bool {
	return strings.HasSuffix(string(id), "@"+n.config.Zone)
}

// requests counts the writes and consistent reads of a group since this node began to lead it.
func (n wiring) requests(id cluster.GroupID) uint64 {
	requests, _ := n.leaderBalancer.Demand(id)
	return requests
}

// moveWaits is empty unless this node leads the catalog.
func (n wiring) moveWaits() []status.MoveWait {
	if !n.LeadsCatalog() {
		return nil
	}
	return n.Rebalancer.Waits()
}
