package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// catalogGroups connects the host and the dispatcher, which know groups only by ID, to the catalog.
type catalogGroups struct{ catalog *catalog.Catalog }

// replaced reloads the catalog after its local peer has discarded a diverged history.
func (c catalogGroups) replaced(id cluster.GroupID) {
	if id == cluster.CatalogGroup {
		c.catalog.Forget()
	}
}

// isSystem reports whether a group is a partition of the system table.
func (c catalogGroups) isSystem(id cluster.GroupID) bool {
	if system := c.catalog.State().System; system != nil {
		for _, p := range system.Partitions {
			if p.Group == id {
				return true
			}
		}
	}
	return false
}

func (c catalogGroups) isRetired(id cluster.GroupID) bool {
	p := c.catalog.State().Groups[id]
	return p != nil && p.Retired()
}

// tableName returns the name of the table that a group belongs to, or "". The partitions of an index belong to its table.
func (c catalogGroups) tableName(id cluster.GroupID) string {
	state := c.catalog.State()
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
