package catalog

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestChangesSince(t *testing.T) {
	r := newReplicas(t)
	table := func(x *Txn, name string) { x.PutTable(&Table{Table: schema.Table{Name: name, ID: name}}) }
	create := func(name string) func(*Txn) {
		return func(x *Txn) {
			table(x, name)
			x.PutPartition(&Partition{Group: x.NewGroup(), TableID: name})
			x.PutPartition(&Partition{Group: x.NewGroup(), TableID: name, Lo: []byte{1}})
		}
	}
	type groups = []cluster.GroupID
	everything := groups{0}
	for _, tt := range []struct {
		name            string
		change          func(*Txn)
		own, withTables groups
	}{
		{"first table", create("a"), groups{2, 3}, groups{2, 3}},
		{"second table", create("b"), groups{4, 5}, groups{4, 5}},
		{"table record", func(x *Txn) { table(x, "a") }, nil, groups{2, 3}},
		{"partition record", func(x *Txn) { x.PutPartition(&Partition{Group: 4, TableID: "b"}) }, groups{4}, groups{4}},
		{"deleted partition", func(x *Txn) { x.DeletePartition(5) }, groups{5}, groups{5}},
		{"node", func(x *Txn) { x.PutNode(&Node{ID: "n"}) }, everything, everything},
		{"deleted table", func(x *Txn) { x.DeleteTable("a") }, everything, everything},
	} {
		old := r.server.State()
		r.commit(t, old, tt.change)
		r.follow(t)
		peers := func(c Changes) groups {
			return AffectedPeers(c, func() groups { return everything }, func(id cluster.GroupID) (cluster.GroupID, bool) { return id, true })
		}
		s := r.server.State()
		c := s.ChangesSince(old)
		if own, with := peers(c), peers(c.WithTablePartitions()); !slices.Equal(own, tt.own) || !slices.Equal(with, tt.withTables) {
			t.Errorf("%s: groups %v, and %v with those of tables; want %v and %v", tt.name, own, with, tt.own, tt.withTables)
		}
		if !s.ChangesSince(nil).All || !s.ChangesSince(s).All || !old.ChangesSince(s).All {
			t.Errorf("%s: no full scan without an earlier state", tt.name)
		}
	}
}
