package rollback

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// divergedCatalog never reaches the region's revision.
type divergedCatalog struct{ Catalog }

func (divergedCatalog) Refresh(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// Only one group is restored at a time, so the catalog's own turn comes only if this attempt ends.
func TestOrphanDoesNotWaitForeverForADivergedCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rep := NewRepairer(RepairerOptions{Catalog: divergedCatalog{}})
		if err := rep.restoreOrphan(t.Context(), nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

// The peer is group 20, a child of group 15, and the catalog has a record of neither.
func TestOrphanOrLaggingPeer(t *testing.T) {
	type lineage []cluster.GroupID // the recorded groups from the owner upwards, then the last one's parent
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		for _, tt := range []struct {
			name   string
			owner  lineage
			orphan bool
		}{
			{"the ancestor is unsplit", lineage{10, 0}, true},
			{"the ancestor has split again", lineage{30, 10, 0}, true},
			{"it has split again, and its record is deleted", lineage{30, 10}, true},
			{"the owner is the peer's child", lineage{30, 20}, false},
			{"the owner is the peer's grandchild", lineage{40, 30, 20}, false},
			{"the range has a new partition", lineage{30, 0}, false},
		} {
			clustertest.Update(t, c, func(x *catalog.Txn) {
				x.DeleteTable("t")
				x.PutTable(&catalog.Table{Table: schema.Table{Name: "t", ID: "t"}})
				for i, id := range tt.owner[:len(tt.owner)-1] {
					p := &catalog.Partition{Group: id, TableID: "t", Parent: tt.owner[i+1]}
					if i > 0 {
						p.Split = &catalog.Split{RetiredMillis: 1}
					}
					x.PutPartition(p)
				}
			})
			if got := orphaned(c.State(), &layout.Meta{Group: 20, Parent: 15, Table: "t", ConfigIndex: 1}); got != tt.orphan {
				t.Errorf("%s: orphaned = %t", tt.name, got)
			}
		}
	})
}
