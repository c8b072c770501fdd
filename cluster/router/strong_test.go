package router

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A lock is released if its primary lock was in a table that has since become strong.
func TestPrimaryLockInConvertedTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		err := b.catalog.Update(t.Context(), func(txn *catalog.Txn) error {
			txn.PutTable(&catalog.Table{Table: schema.Table{ID: "s", Name: "s"}, Strong: &catalog.Strong{}})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		txn := &command.Txn{ID: command.NewTxnID(time.Now().UnixMilli(), [8]byte{1}), Primary: command.ItemRef{Table: "s", Key: []byte("k")}}
		if _, err := b.apply(2, &command.Command{Kind: command.Delete, Key: []byte("a"), Txn: txn}); err != nil || !b.locked() {
			t.Fatalf("no lock: %v", err)
		}
		time.Sleep(time.Minute)
		if b.recover(b.router(nil)); b.locked() {
			t.Error("the item is still locked")
		}
	})
}

// laggingPeers have not built the index that their leaders have.
type laggingPeers struct{ *region }

func (l laggingPeers) Page(ctx context.Context, t dispatch.Target, q machine.PageRequest, consistent bool) (machine.Page, error) {
	if !consistent {
		return machine.Page{}, storage.Errorf(storage.Unavailable, "index not built")
	}
	return l.region.Page(ctx, t, q, true)
}

func TestNewIndexOnLaggingPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.close()
		indexed(t, r)
		router := &Router{catalog: r.catalog, dispatcher: laggingPeers{r}}
		table, _ := router.Table("t")
		if page, err := router.Page(t.Context(), table, machine.PageRequest{Index: 7}, false); err != nil || page.Count != 200 {
			t.Errorf("%d items, %v", page.Count, err)
		}
	})
}
