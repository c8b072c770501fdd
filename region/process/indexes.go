package process

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/dynamodb/indexes"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// indexStatus lists the partitioned indexes, and the tables that would gain from them.
func indexStatus(state *catalog.State, nodes []status.Node, lags map[string]time.Duration) (all []regionstatus.IndexStatus, suggested []string) {
	for _, name := range state.TableNames() {
		if gsi.Suggested(state, state.Tables[name]) {
			suggested = append(suggested, name)
		}
		for _, hidden := range state.Tables[name].IndexTables {
			status := regionstatus.IndexStatus{Phase: hidden.IndexOf.Phase, Percent: hidden.IndexOf.Percent, Damage: hidden.IndexOf.Damage, Lag: lags[hidden.Name]}
			status.Table, status.Index = indexes.SplitName(hidden.Name)
			status.Partitions = tableStatus(hidden, "", hidden.Partitions, nodes).Partitions
			all = append(all, status)
		}
	}
	return all, suggested
}
