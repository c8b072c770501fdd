package indexes

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Describe lists the partitioned indexes, and the tables that would gain from them. partitions describes
// the partitions of an index's hidden table.
func Describe(state *catalog.State, lags map[string]time.Duration, partitions func(*catalog.Table) []status.PartitionStatus) (all []status.IndexStatus, suggested []string) {
	for _, name := range state.TableNames() {
		if gsi.Suggested(state, state.Tables[name]) {
			suggested = append(suggested, name)
		}
		for _, hidden := range state.Tables[name].IndexTables {
			x := status.IndexStatus{Phase: hidden.IndexOf.Phase, Percent: hidden.IndexOf.Percent, Damage: hidden.IndexOf.Damage, Lag: lags[hidden.Name]}
			x.Table, x.Index = splitName(hidden.Name)
			x.Partitions = partitions(hidden)
			all = append(all, x)
		}
	}
	return all, suggested
}

// FindProblems adds the problems of partitioned and vector indexes that a region's status shows.
func FindProblems(l *problem.List, s *status.Status) {
	for _, table := range s.BlockedIndexTables {
		l.Add(problem.PartitionLimit, problem.Subject{}, "indexes cannot be partitioned within the nodes' memory").Tables(table)
	}
	for _, table := range s.FanOutTables {
		l.Add(problem.IndexFanOut, problem.Subject{}, "GSI queries read every partition").Tables(table)
	}
	for _, x := range s.PartitionedIndexes {
		if at := (problem.Subject{Index: x.Index}); x.Damage != "" {
			l.Add(problem.IndexRebuilding, at, "index %s is being rebuilt", x.Index).Detail(x.Damage).Tables(x.Table)
		} else if x.Phase != catalog.IndexBackfilling && x.Lag > problem.MaxLag {
			l.Add(problem.IndexBehind, at, "index %s lags by %v", x.Index, x.Lag.Round(time.Second)).Tables(x.Table)
		}
	}
	for _, x := range s.VectorIndexes {
		if x.Stale() {
			l.Add(problem.VectorIndexStale, problem.Subject{Index: x.Index}, "vector index %s lags by %v", x.Index, x.Lag.Round(time.Second)).Tables(x.Table)
		}
		if x.Undercached {
			l.Add(problem.VectorIndexUndercached, problem.Subject{Index: x.Index}, "vector index %s does not fit its cache", x.Index).Tables(x.Table)
		}
	}
}
