package maintenance

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestElectionChecksOnlyItsPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := &catalog.Table{Partitions: []*catalog.Partition{{Group: 2}, {Group: 3}}}
		r := new(rig)
		r.state.Store(&catalog.State{
			Tables: map[string]*catalog.Table{"t": table},
			Groups: map[cluster.GroupID]*catalog.Partition{2: table.Partitions[0], 3: table.Partitions[1]},
		})
		var checked []cluster.GroupID
		s := New(Options{Catalog: r, Group: func(id cluster.GroupID) (Group, bool) {
			checked = append(checked, id)
			return nil, false
		}})
		var running sync.WaitGroup
		running.Go(func() { s.Run(t.Context()) })
		t.Cleanup(running.Wait)
		s.Elected(3)
		s.Elected(4) // not in the catalog
		synctest.Wait()
		if want := []cluster.GroupID{2, 3, 3}; !slices.Equal(checked, want) {
			t.Errorf("checked %v, want %v", checked, want)
		}
	})
}
