package catalog

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	indexTablePrefix = "index/"
	indexNodesKey    = "index-nodes"
)

// PartitionedIndexesTag is the table tag that overrides the region's default. It is "on" or "off".
const PartitionedIndexesTag = "roundtable:partitioned-indexes"

// IndexPhase is a step in the life of a partitioned index.
type IndexPhase string

// The phases, in order. An index that is turned off skips to IndexReverting or IndexDeleting.
const (
	// IndexCreating registers the journal consumer.
	IndexCreating IndexPhase = "creating"
	// IndexBackfilling copies the existing items.
	IndexBackfilling IndexPhase = "backfilling"
	// IndexVerifying compares the hidden table with the base table.
	IndexVerifying IndexPhase = "verifying"
	// IndexSwitching reads the hidden table, and keeps the co-located entries for stale routers.
	IndexSwitching IndexPhase = "switching"
	// IndexActive has no co-located entries, or is removing them.
	IndexActive IndexPhase = "active"
	// IndexReverting still reads the hidden table while the co-located entries are rebuilt.
	IndexReverting IndexPhase = "reverting"
	// IndexDeleting reads the co-located entries, and keeps the hidden table for stale routers.
	IndexDeleting IndexPhase = "deleting"
)

// IndexOf says which global secondary index a hidden table stores. It is replaced, never changed
// in place.
type IndexOf struct {
	TableID string     `json:"tableId"`
	IndexID uint16     `json:"indexId"`
	Phase   IndexPhase `json:"phase"`
	// RegionID is the region's ID at creation. A forced recovery changes it, and may have lost
	// different writes in the table and the index.
	RegionID string `json:"regionId"`
	// Percent estimates the progress of the backfill.
	Percent int `json:"percent,omitempty"`
	// Damage is why the index was discarded, if it was.
	Damage string `json:"damage,omitempty"`
}

// IndexTableName names a hidden table in logs and reports. It is not a valid table name.
func IndexTableName(table, index string) string { return table + "/index/" + index }

// IndexTable returns the hidden table of an index, or nil.
func (t *Table) IndexTable(id uint16) *Table {
	for _, hidden := range t.IndexTables {
		if hidden.IndexOf.IndexID == id {
			return hidden
		}
	}
	return nil
}

// IndexPartitioned reports whether the table's partitions keep no entries of an index.
func (t *Table) IndexPartitioned(id uint16) bool {
	hidden := t.IndexTable(id)
	return hidden != nil && hidden.IndexOf.Phase == IndexActive
}

// IndexDefinition returns what a partition needs to know of one of the table's indexes.
func (t *Table) IndexDefinition(x *schema.Index) index.Definition {
	d := index.Of(x)
	d.Projected = x.Projected(&t.Table)
	d.Local, d.ProjectsAll, d.Partitioned = x.Local, d.Projected == nil, t.IndexPartitioned(x.ID)
	return d
}

// ServesReads reports whether queries go to the hidden table in this phase.
func (p IndexPhase) ServesReads() bool {
	return p == IndexSwitching || p == IndexActive || p == IndexReverting
}

// ServingIndexTable returns the hidden table that answers the queries of an index, or nil if the
// table's own partitions do.
func (s *State) ServingIndexTable(tableID string, id uint16) *Table {
	if len(s.IndexTables) == 0 || s.tables[tableID] == nil {
		return nil
	}
	hidden := s.tables[tableID].IndexTable(id)
	if hidden == nil || !hidden.IndexOf.Phase.ServesReads() || hidden.IndexOf.RegionID != s.Region.ID {
		return nil
	}
	return hidden
}

// PutIndexTable writes the record of a hidden table. If that changes the settings of the base
// table, it raises their epoch.
func (t *Txn) PutIndexTable(hidden *Table) {
	t.writes[indexTablePrefix+hidden.ID] = hidden
	of := hidden.IndexOf
	base := t.state.tables[of.TableID]
	if base == nil || base.IndexPartitioned(of.IndexID) == (of.Phase == IndexActive) {
		return
	}
	if base, ok := t.Table(base.Name); ok {
		base.Epoch++
		t.PutTable(base)
	}
}

// DeleteIndexTable removes a hidden table and its partitions.
func (t *Txn) DeleteIndexTable(hidden *Table) {
	t.deletePartitions(hidden)
	t.writes[indexTablePrefix+hidden.ID] = nil
}

// deleteIndexTables removes the hidden tables of a table that loses its name or its partitions.
func (t *Txn) deleteIndexTables(name string) {
	if table, ok := t.state.Tables[name]; ok {
		for _, hidden := range table.IndexTables {
			t.DeleteIndexTable(hidden)
		}
	}
}

// PutIndexNodes records the nodes that run with partitioned indexes as their default.
func (t *Txn) PutIndexNodes(nodes []cluster.NodeID) {
	if t.writes[indexNodesKey] = nil; len(nodes) > 0 {
		t.writes[indexNodesKey] = nodes
	}
}
