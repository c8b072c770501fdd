package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// drop deletes a table, and waits until it is gone.
func (r *region) drop(at cluster.NodeID, table string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := r.nodes[at].UpdateTable(ctx, table, func(t *catalog.Table) error {
		t.Status = catalog.Deleting
		return nil
	})
	if err == nil {
		_, err = r.nodes[at].Catalog().Await(ctx, func(s *catalog.State) bool { return s.Tables[table] == nil })
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// TestDecisionsOutliveTheirTable deletes the table of a committed transaction's primary. The coordinator has died,
// so the secondary is still locked.
func TestDecisionsOutliveTheirTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.awaitClusterVersion("a", command.NewestVersion)
		id := command.NewTxnID(time.Now().UnixMilli(), [8]byte{1})
		n := r.nodes["a"].Router()
		var places []command.ItemRef
		do := func(table string, c command.Command) {
			at, _ := n.Table(table)
			it, k := key(t, at, "x")
			c.Key = k
			if c.Kind == command.Put {
				c.Item = item.Encode(it.With("v", item.String("new")))
				places = append(places, command.ItemRef{Table: at.ID, Key: k})
				c.Txn.Primary = places[0]
			}
			out := n.ExecuteAll(t.Context(), []router.TableCommand{{Table: at, Command: &c}})[0]
			if out.Err != nil || out.Result.Err != nil {
				t.Fatal(out.Err, out.Result.Err)
			}
		}
		for _, table := range []string{"going", "staying"} {
			r.table("a", table)
			do(table, command.Command{Kind: command.Put, Txn: &command.Txn{ID: id}})
		}
		do("going", command.Command{Kind: command.Commit, Txn: &command.Txn{ID: id, Others: places[1:]}})
		r.drop("b", "going")
		if v := r.get("c", "staying", "x"); v != "new" {
			t.Errorf("half of the transaction is lost: the item has %q", v)
		}
	})
}
