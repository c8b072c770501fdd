package node_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// repeatedValue is a condition that holds, and that uses a value of 400 KB many times.
func repeatedValue(t *testing.T, uses int) *expr.Condition {
	t.Helper()
	b := &expr.Bindings{Values: map[string]item.Value{":v": item.String(strings.Repeat("x", limits.MaxItemSize))}}
	c, err := expr.ParseCondition("a <> :v"+strings.Repeat(" AND a <> :v", uses-1), b)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// idsInFirstPartition finds n ids of items that share a group.
func idsInFirstPartition(t *testing.T, table *catalog.Table, n int) (ids []string) {
	for i := 0; len(ids) < n; i++ {
		if _, k := key(t, table, fmt.Sprint(i)); string(k) < string(table.Partitions[0].Hi) {
			ids = append(ids, fmt.Sprint(i))
		}
	}
	return ids
}

// appendEntry adds an entry to the log of a stopped node.
func (r *region) appendEntry(id cluster.NodeID, group cluster.GroupID, data []byte) {
	r.t.Helper()
	log, err := wal.Open(wal.Options{Dir: filepath.Join(r.dirs[id], "log"), Sync: true, Fatal: func(err error) { r.t.Error(err) }})
	if err != nil {
		r.t.Fatal(err)
	}
	defer log.Close()
	g, _ := log.Lookup(group)
	var last raft.Log
	index, _ := g.LastIndex()
	if err := g.GetLog(index, &last); err != nil {
		r.t.Fatal(err)
	}
	if err := g.StoreLog(&raft.Log{Index: index + 1, Term: last.Term, Data: data}); err != nil {
		r.t.Fatal(err)
	}
}

// Earlier releases appended entries that they could not send.
func TestOversizedEntryIsReplicatedAfterAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		table, _ := r.nodes["a"].Router().Table("orders")
		ids := idsInFirstPartition(t, table, 3)
		r.put("a", "orders", ids[0], "before")
		r.stopAll()

		it, k := key(t, table, ids[1])
		put := command.Command{Kind: command.Put, Key: k, Item: item.Encode(it.With("v", item.String("oversized"))), Condition: repeatedValue(t, 45)}
		entry := command.Batch{Level: command.V6, Commands: [][]byte{put.Append(nil)}}
		r.appendEntry("a", table.Partitions[0].Group, entry.Append(nil))

		r.start(3, "a", "b") // only a can be elected
		r.put("b", "orders", ids[2], "after")
		for i, want := range []string{"before", "oversized", "after"} {
			if got := r.get("b", "orders", ids[i]); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

func TestRequestsWithRepeatedValuesAndLargeItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		at := r.nodes["a"].Router()
		table, _ := at.Table("orders")
		it, k := key(t, table, "k")
		put := func(it item.Item, uses int) error {
			res, err := at.Execute(t.Context(), table, &command.Command{Kind: command.Put, Key: k, Item: item.Encode(it), Condition: repeatedValue(t, uses)})
			if res.Err != nil {
				return res.Err
			}
			return err
		}
		_, err := at.Page(t.Context(), table, machine.PageRequest{Filter: repeatedValue(t, 45)}, true)
		for name, err := range map[string]error{"filter": err, "few repeats": put(it, 3), "condition": put(it, 45), "item": put(itemtest.Fill(it, 174_000), 1)} {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// Node d has no peer of the table, so every call and reply crosses the network.
func TestLargestCallsAndRepliesFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.start(3, "d")
		at := r.nodes["d"].Router()
		table, _ := at.Table("orders")
		var keys []router.TableKey
		var puts, checks []router.TableCommand
		for _, id := range idsInFirstPartition(t, table, limits.MaxTransactSize/limits.MaxItemSize) {
			it, k := key(t, table, id)
			keys = append(keys, router.TableKey{Table: table, Key: k})
			puts = append(puts, router.TableCommand{Table: table, Command: &command.Command{Kind: command.Put, Key: k, Item: item.Encode(itemtest.Fill(it, limits.MaxItemSize))}})
			checks = append(checks, router.TableCommand{Table: table, Command: &command.Command{Kind: command.Check, Key: k, Condition: expr.Not(repeatedValue(t, 45)), ReturnOnFailure: true}})
		}
		if _, err := at.Transact(t.Context(), puts, nil); storage.KindOf(err) != storage.Validation {
			t.Errorf("a command longer than any request: %v", err)
		}
		for _, half := range [][]router.TableCommand{puts[:5], puts[5:]} {
			if res, err := at.Transact(t.Context(), half, nil); err != nil || res.Err != nil {
				t.Fatalf("write: %v, %v", err, res.Err)
			}
		}
		found, err := at.GetAll(t.Context(), keys)
		res, checkErr := at.Transact(t.Context(), checks, nil)
		if err != nil || checkErr != nil || len(res.Results) != len(checks) {
			t.Fatalf("read: %v; check: %v, %v", err, checkErr, res.Err)
		}
		for i, put := range puts {
			if want := put.Command.Item; !want.Equal(found[i].Item) || !want.Equal(res.Results[i].Err.Item) {
				t.Errorf("item %d: read %d bytes, ALL_OLD has %d, want %d", i, len(found[i].Item), len(res.Results[i].Err.Item), len(want))
			}
		}
		page, err := at.Page(t.Context(), table, machine.PageRequest{Filter: repeatedValue(t, 45)}, true)
		if err != nil || len(page.Items) != 3 {
			t.Errorf("a page of %d items: %v", len(page.Items), err)
		}
	})
}
