package process

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/status"
	"github.com/roundtabledb/roundtable/region/internal/feature/indexes"
	"github.com/roundtabledb/roundtable/region/internal/feature/vectors"
)

// VectorIndexStatus is one vector index, added up over the nodes of the region.
type VectorIndexStatus = vectors.Status

// IndexStatus is one partitioned GSI.
type IndexStatus struct {
	Table string             `json:"table"`
	Index string             `json:"index"`
	Phase catalog.IndexPhase `json:"phase"`
	// Percent estimates the progress of the backfill.
	Percent int `json:"percent,omitempty"`
	// Lag is how far the index is behind its table.
	Lag time.Duration `json:"lagNanos"`
	// Damage is why the index is being rebuilt, if it is.
	Damage     string            `json:"damage,omitempty"`
	Partitions []PartitionStatus `json:"partitions"`
}

// indexStatus lists the partitioned indexes, and the tables that would gain from them.
func indexStatus(state *catalog.State, nodes []status.Node, lags map[string]time.Duration) (all []IndexStatus, suggested []string) {
	for _, name := range state.TableNames() {
		if gsi.Suggested(state, state.Tables[name]) {
			suggested = append(suggested, name)
		}
		for _, hidden := range state.Tables[name].IndexTables {
			status := IndexStatus{Phase: hidden.IndexOf.Phase, Percent: hidden.IndexOf.Percent, Damage: hidden.IndexOf.Damage, Lag: lags[hidden.Name]}
			status.Table, status.Index = indexes.SplitName(hidden.Name)
			status.Partitions = tableStatus(hidden, "", hidden.Partitions, nodes).Partitions
			all = append(all, status)
		}
	}
	return all, suggested
}
