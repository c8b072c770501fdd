package globaltable

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// indexTombstoneRetention is how long the deletion of an index is remembered at least.
const indexTombstoneRetention = 30 * 24 * time.Hour

// pruneDeletedIndexes removes from g the settings of indexes that were deleted more than
// indexTombstoneRetention ago, except for the latest limits.BudgetedDeletedIndexes, and for those
// that t has yet to drop. A region that was unreachable for longer than both brings such an index back.
func pruneDeletedIndexes(g *catalog.Global, t *catalog.Table, now time.Time) {
	var deleted []string
	for name, s := range g.Each {
		if (strings.HasPrefix(name, indexSetting) || strings.HasPrefix(name, vectorSetting)) && s.Value == nil {
			deleted = append(deleted, name)
		}
	}
	if len(deleted) <= limits.BudgetedDeletedIndexes {
		return
	}
	slices.SortFunc(deleted, func(a, b string) int {
		return cmp.Or(g.Each[b].Version.Compare(g.Each[a].Version), cmp.Compare(a, b))
	})
	expired, horizon := map[string]bool{}, now.Add(-indexTombstoneRetention).UnixMilli()
	for _, name := range deleted[limits.BudgetedDeletedIndexes:] {
		_, index, _ := strings.Cut(name, "/")
		old := g.Each[name].Version.Time.Millis() < horizon
		if strings.HasPrefix(name, indexSetting) {
			expired[index] = old && t.Index(index) == nil
		} else if old && t.VectorIndex(index) == nil {
			delete(g.Each, name)
		}
	}
	maps.DeleteFunc(g.Each, func(name string, _ catalog.Setting) bool {
		if override, ok := strings.CutPrefix(name, overridePrefix); ok {
			_, name, _ = strings.Cut(override, "/")
		}
		kind, index, _ := strings.Cut(name, "/")
		return strings.HasPrefix(kind, "index") && expired[index]
	})
}
