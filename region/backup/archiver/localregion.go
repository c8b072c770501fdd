package archiver

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// localRegion reads the clock and the catalog of this node's region, and names its directories.
// It has no state of its own.
type localRegion struct {
	// region is the region's name.
	region string
	node   func() *node.Node
	// interval is the period of both segments and manifests, so an archive trails by about twice as much.
	interval time.Duration
}

func (r localRegion) leadsCatalog() bool { return r.node().LeadsCatalog() }

func (r localRegion) now() time.Time            { return r.node().Now() }
func (r localRegion) catalog() *catalog.Catalog { return r.node().Catalog() }

// regionID is the region's first ID. Forced recovery assigns a new one, but keeps the archive.
func (r localRegion) regionID() string {
	region := r.catalog().State().Region
	if len(region.Former) > 0 {
		return region.Former[0]
	}
	return region.ID
}

func (r localRegion) dirOf(t *catalog.Table, name string) archive.Dir {
	return archive.Dir{Region: r.region, RegionID: r.regionID(), TableID: t.ID, Name: name}
}

// tableByID returns ErrTableNotFound only if the latest catalog lacks the table. It finds a
// deleted table that is still being archived.
func (r localRegion) tableByID(ctx context.Context, id string) (*catalog.Table, error) {
	if err := r.catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	if t, ok := r.catalog().State().Stored(id); ok {
		return t, nil
	}
	return nil, ErrTableNotFound
}

// storedTables returns the region's tables, and the deleted ones that are still being archived.
func (r localRegion) storedTables() []*catalog.Table {
	state := r.catalog().State()
	all := slices.Collect(maps.Values(state.Tables))
	for _, t := range state.Past {
		if t.Held() {
			all = append(all, t)
		}
	}
	return all
}

// newID returns an ID in the format of DynamoDB's backup ARNs.
func (r localRegion) newID() string { return formatID(r.now().UnixMilli(), rand.Text()) }

func (r localRegion) pitrDir(t *catalog.Table) archive.Dir {
	return archive.Dir{Region: r.region, RegionID: t.PITR.RegionID, TableID: t.ID, Name: t.PITR.ID}
}

func (r localRegion) regionDir() archive.Dir {
	return archive.Dir{Region: r.region, RegionID: r.regionID()}
}
