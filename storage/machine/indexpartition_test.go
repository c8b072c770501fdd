package machine

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func updateIndex(source command.IndexSource, changes ...command.IndexChange) command.Command {
	return command.Command{Kind: command.UpdateIndex, Index: &command.IndexUpdate{Source: source, Changes: changes}}
}

func indexPut(seq uint64, key, value string) command.IndexChange {
	return command.IndexChange{Seq: seq, Key: []byte(key), Item: put(key, "v", value).Item}
}

func TestIndexPartitionOrdersTheUpdatesOfEachSource(t *testing.T) {
	r := rigAtVersion(t, command.VersionPartitionedIndexes)
	parent := func(updates uint64) command.IndexSource { return command.IndexSource{Group: 5, Updates: updates} }
	has := func(want string) {
		t.Helper()
		if s, err := r.p.Get([]byte("k")); err != nil || !bytes.Equal(s.Item, indexPut(0, "k", want).Item) {
			t.Fatalf("the entry is %q, want value %s: %v", s.Item, want, err)
		}
	}
	r.must(updateIndex(parent(0), indexPut(1, "k", "a"), indexPut(2, "k", "b")))
	if r.must(updateIndex(parent(0), indexPut(3, "k", "stale sender"))).Applied {
		t.Error("an update with an old count was accepted")
	}
	r.reopen()
	r.must(updateIndex(parent(1), indexPut(1, "k", "repeated record")))
	has("b")

	// A child replaces its parent, and fences it.
	r.must(updateIndex(command.IndexSource{Group: 6, Hi: []byte("m")}, indexPut(1, "k", "c")))
	r.must(updateIndex(command.IndexSource{Group: 7, Lo: []byte("m")}))
	if res := r.do(updateIndex(parent(2), indexPut(0, "k", "late backfill")))[0]; res.Err == nil || res.Err.Kind != storage.ResourceInUse {
		t.Errorf("an update of a retired source: %v", res.Err)
	}
	has("c")
	if sources := r.p.Meta().IndexState.Sources; len(sources) != 2 {
		t.Errorf("the partition remembers %v", sources)
	}

	if _, err := r.p.Page(PageRequest{Index: 1}); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("a query before the backfill is complete: %v", err)
	}
	r.must(command.Command{Kind: command.UpdateIndex, Index: &command.IndexUpdate{Complete: true}})
	r.reopen()
	if page, err := r.p.Page(PageRequest{Index: 1}); err != nil || page.Count != 1 {
		t.Errorf("a query found %d entries: %v", page.Count, err)
	}
	checkMeta(t, r.p)
}

func TestIndexUpdateStopsBetweenRecordsWhenTheBudgetIsUsed(t *testing.T) {
	r := rigAtVersion(t, command.VersionPartitionedIndexes)
	source := command.IndexSource{Group: 5}
	var deletes []command.IndexChange
	for i := range 60 {
		entry := indexPut(0, fmt.Sprint(i), string(make([]byte, 390<<10)))
		r.must(updateIndex(source, entry))
		source.Updates++
		deletes = append(deletes, command.IndexChange{Seq: uint64(i/2 + 1), Key: entry.Key})
	}
	done := r.must(updateIndex(source, deletes...)).Seq
	if done == 0 || done == 60 || done%2 != 0 || r.p.Meta().Items != int64(60-done) {
		t.Fatalf("%d changes were processed, and %d entries are left", done, r.p.Meta().Items)
	}
	source.Updates++
	if r.must(updateIndex(source, deletes...)); r.p.Meta().Items != 0 {
		t.Errorf("%d entries are left", r.p.Meta().Items)
	}
}

// The index returns when only some of its entries have been removed, and after items have changed.
func TestIndexReturnsFromItsOwnPartitions(t *testing.T) {
	r := rigAtVersion(t, command.VersionPartitionedIndexes)
	configure := func(epoch uint64, partitioned, noted bool) {
		d := index.Definition{ID: 1, Partition: []schema.KeyAttribute{{Name: "g", Kind: item.S}}, ProjectsAll: true, Partitioned: partitioned}
		r.must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: epoch, Backfilled: noted, Indexes: []index.Definition{d}}})
	}
	configure(1, false, false)
	for i := range 6 {
		r.must(put(fmt.Sprint(i), "g", "old"))
	}
	configure(2, true, false)
	if _, err := r.p.Page(PageRequest{Index: 1}); err != ErrIndexPartitioned {
		t.Errorf("a query of a partitioned index: %v", err)
	}
	strays, err := r.p.StaleIndexEntries(10)
	if err != nil || len(strays) != 6 {
		t.Fatalf("%d entries are to be removed: %v", len(strays), err)
	}
	for _, entry := range strays[:2] {
		r.must(command.Command{Kind: command.Reindex, Key: entry})
	}
	for i := 3; i < 8; i++ {
		if res := r.must(put(fmt.Sprint(i), "g", "new")); len(res.Indexes) == 0 {
			t.Error("a write was not charged for the index")
		}
	}
	if strays, _ := r.p.StaleIndexEntries(10); len(strays) > 3 || r.p.Meta().Counts.Indexes[0].Items != 8 {
		t.Errorf("%d entries are left, and the index counts %+v", len(strays), r.p.Meta().Counts.Indexes)
	}

	for epoch := uint64(3); epoch <= 4; epoch++ {
		configure(epoch, false, false)
		if _, err := r.p.Page(PageRequest{Index: 1}); storage.KindOf(err) != storage.Unavailable {
			t.Fatalf("a query before the backfill, in epoch %d: %v", epoch, err)
		}
	}
	for i := range 8 {
		r.must(command.Command{Kind: command.Tend, Key: put(fmt.Sprint(i)).Key})
	}
	configure(4, false, true)
	found, err := r.p.Compare(nil, 100)
	if err != nil || found.Entries != 8 || len(found.Missing)+len(found.Stale)+len(found.LeftOver) > 0 {
		t.Errorf("%+v, %v", found, err)
	}
}

func TestIndexBacklogThrottlesWritesBeforeItOverflows(t *testing.T) {
	for name, throttles := range map[string]bool{"index/x": true, "backup/x": false} {
		r := rigAtVersion(t, command.VersionPartitionedIndexes)
		consume := func(op command.JournalOp) {
			r.must(command.Command{Kind: command.Journal, Journal: &command.JournalRequest{Op: op, Name: name, MaxBacklog: 4000}})
		}
		consume(command.JournalRegister)
		var last command.Result
		for i := range 40 {
			last = r.do(put(fmt.Sprint(i), "v", "a"))[0]
		}
		transaction := r.do(command.Command{Kind: command.Transact, Ops: []command.Command{put("t", "v", "a")}})[0]
		for _, res := range []command.Result{last, transaction} {
			if throttled := res.Err != nil && res.Err.Kind == storage.Throttled; throttled != throttles {
				t.Errorf("%s: %v", name, res.Err)
			}
		}
		if gap := r.p.Journal().Consumers[0].Gap; (gap == command.NoGap) != throttles {
			t.Errorf("%s has gap %v", name, gap)
		}
		consume(command.JournalRemove)
		r.must(put("t", "v", "a"))
	}
}

// No encoding of an update makes Apply fail, or leaves the counts wrong.
func FuzzIndexUpdate(f *testing.F) {
	for _, c := range []command.Command{
		updateIndex(command.IndexSource{Group: 5, Hi: []byte("m")}, indexPut(1, "a", "x"), command.IndexChange{Seq: 1, Key: []byte("b")}),
		updateIndex(command.IndexSource{}, indexPut(3, "a", "x"), indexPut(2, "", "x"), indexPut(1, "a", "x")),
		updateIndex(command.IndexSource{}, command.IndexChange{Key: []byte("a"), Item: []byte("no item")}),
	} {
		f.Add(c.Append(nil)[2:])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		r := &fuzzRun{rig: rigAtVersion(t, command.VersionPartitionedIndexes)}
		encoded := append([]byte{byte(command.UpdateIndex), 0}, body...)
		r.apply(encoded, encoded)
		r.reopen()
		checkMeta(t, r.p)
	})
}
