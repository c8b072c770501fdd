package router

import (
	"context"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogtest"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// staleCatalog has an old revision until it is refreshed.
type staleCatalog struct {
	places
	cached *catalog.State
}

func (c *staleCatalog) State() *catalog.State { return c.cached }

func (c *staleCatalog) Refresh(context.Context) error {
	c.cached = c.places.State()
	return nil
}

// indexGroups answers pages unless it has an error for the group.
type indexGroups struct {
	groups
	errs  map[cluster.GroupID]error
	asked []cluster.GroupID
}

func (g *indexGroups) Page(_ context.Context, t dispatch.Target, _ machine.PageRequest, _ bool) (machine.Page, error) {
	g.asked = append(g.asked, t.Group)
	return machine.Page{}, g.errs[t.Group]
}

func TestStaleRouterFindsAnIndexThatHasMoved(t *testing.T) {
	const base, left, right = 2, 3, 4
	c, end := catalogtest.Open(t)
	defer end()
	table := &catalog.Table{Table: schema.Table{Name: "t", ID: "t", Indexes: []schema.Index{{ID: 1}}}}
	in := func(phase catalog.IndexPhase) *catalog.State {
		err := c.Update(t.Context(), func(txn *catalog.Txn) error {
			txn.PutTable(table)
			txn.PutIndexTable(&catalog.Table{Table: schema.Table{ID: "x"}, IndexOf: &catalog.IndexOf{TableID: "t", IndexID: 1, Phase: phase}})
			txn.PutPartition(&catalog.Partition{Group: base, TableID: "t"})
			txn.PutPartition(&catalog.Partition{Group: left, TableID: "x", Hi: []byte("m")})
			txn.PutPartition(&catalog.Partition{Group: right, TableID: "x", Lo: []byte("m")})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return c.State()
	}
	for _, test := range []struct {
		cached, actual catalog.IndexPhase
		errs           map[cluster.GroupID]error
		asks           []cluster.GroupID
		fails          storage.Kind
	}{
		{catalog.IndexVerifying, catalog.IndexVerifying, nil, []cluster.GroupID{base}, 0},
		{catalog.IndexVerifying, catalog.IndexActive, map[cluster.GroupID]error{base: machine.ErrIndexPartitioned}, []cluster.GroupID{base, right}, 0},
		{catalog.IndexReverting, catalog.IndexDeleting, map[cluster.GroupID]error{right: storage.Errorf(storage.ResourceNotFound, "gone")}, []cluster.GroupID{right, base}, 0},
		{catalog.IndexDeleting, catalog.IndexDeleting, map[cluster.GroupID]error{base: machine.ErrIndexPartitioned}, []cluster.GroupID{base, base}, storage.Unavailable},
	} {
		stale, groups := &staleCatalog{c, in(test.cached)}, &indexGroups{errs: test.errs}
		in(test.actual)
		r := &Router{catalog: stale, dispatcher: groups}
		_, err := r.Page(t.Context(), table, machine.PageRequest{Index: 1, Lo: []byte("p"), Hi: []byte("q")}, false)
		if storage.KindOf(err) != test.fails || (err == nil) != (test.fails == 0) || !slices.Equal(groups.asked, test.asks) {
			t.Errorf("cached %s, actual %s: asked %v, want %v: %v", test.cached, test.actual, groups.asked, test.asks, err)
		}
	}
}
