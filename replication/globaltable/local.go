package globaltable

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// localRegion is this node's read-only view of its region. It is safe for concurrent use.
type localRegion struct {
	self    string
	catalog Catalog
	now     func() time.Time

	// index is the global tables of one state of the catalog, by their ids.
	index atomic.Pointer[index]
}

// index is the global tables of a state of the catalog.
type index struct {
	state  *catalog.State
	tables map[string]*catalog.Table
}

// table implements Manager.Table.
func (l *localRegion) table(globalID string) (*catalog.Table, bool) {
	s := l.catalog.State()
	at := l.index.Load()
	if at == nil || at.state != s {
		at = &index{state: s, tables: map[string]*catalog.Table{}}
		for _, t := range s.Tables {
			if t.Global != nil {
				at.tables[t.Global.ID] = t
			}
		}
		l.index.Store(at)
	}
	t, ok := at.tables[globalID]
	return t, ok
}

// globalTables lists this region's global tables in order of global ID.
func (l *localRegion) globalTables() []*catalog.Table {
	var tables []*catalog.Table
	for _, t := range l.catalog.State().Tables {
		if t.Global != nil {
			tables = append(tables, t)
		}
	}
	slices.SortFunc(tables, func(a, b *catalog.Table) int { return strings.Compare(a.Global.ID, b.Global.ID) })
	return tables
}

func (l *localRegion) clusterVersion() command.ClusterVersion {
	return l.catalog.State().Region.Level
}

// regionID returns the ID of the cluster that this one takes for a region, or "".
func (l *localRegion) regionID(region string) string {
	s := l.catalog.State()
	if region == l.self {
		return s.Region.ID
	}
	if known := s.Remotes[region]; known != nil {
		return known.ID
	}
	return ""
}

func (l *localRegion) nextVersion(t *catalog.Table) hlc.Version {
	return t.Global.Next(l.self, l.now().UnixMilli())
}
