package machine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// byColour is the settings of a table whose items are indexed by their colour.
func byColour(epoch uint64, ids ...uint16) command.Command {
	s := command.Settings{Epoch: epoch}
	for _, id := range ids {
		s.Indexes = append(s.Indexes, index.Definition{ID: id, Partition: []schema.KeyAttribute{{Name: "colour", Kind: item.S}}})
	}
	return command.Command{Kind: command.Configure, Settings: s}
}

// compareAll compares a whole partition, a few keys at a time.
func compareAll(t *testing.T, p *Partition, limit int) Compared {
	t.Helper()
	var all Compared
	for {
		c, err := p.Compare(all.Next, limit)
		if err != nil {
			t.Fatal(err)
		}
		all.Items, all.Entries, all.Next = all.Items+c.Items, all.Entries+c.Entries, c.Next
		all.Missing = append(all.Missing, c.Missing...)
		all.Stale = append(all.Stale, c.Stale...)
		all.LeftOver = append(all.LeftOver, c.LeftOver...)
		if c.Next == nil {
			return all
		}
	}
}

// Every kind of damage to index entries is detected and repaired.
func TestIndexRepair(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionTableSettings
	r.must(byColour(1, 1, 2))
	for i := range 20 {
		r.must(put(fmt.Sprint("item", i), "colour", fmt.Sprint("c", i%3)))
	}
	r.must(put("plain"))
	whole := dump(t, r.p.engine, r.p.ks)
	if c := compareAll(t, r.p, 7); c.Items != 21 || c.Entries != 40 || len(c.Missing)+len(c.Stale)+len(c.LeftOver) > 0 {
		t.Fatalf("of an index that is right: %+v", c)
	}

	entry := func(id uint16, colour, key string) []byte {
		d := index.Definition{ID: id, Partition: []schema.KeyAttribute{{Name: "colour", Kind: item.S}}}
		e, err := entryOf(r.p.ks, &d, doc("colour", colour), []byte(key))
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	var damage engine.Batch
	damage.Delete(entry(1, "c0", "item0"))
	damage.Delete(entry(2, "c1", "item1"))
	damage.Put(entry(2, "c0", "item1"))
	damage.Put(entry(1, "c0", "plain"))
	damage.Put(entry(1, "c0", "nobody"))
	damage.Put(entry(9, "c0", "item0"))
	if err := r.p.engine.Commit(&damage); err != nil {
		t.Fatal(err)
	}
	c := compareAll(t, r.p, 7)
	if len(c.Missing) != 2 || len(c.Stale) != 1 || len(c.LeftOver) != 3 {
		t.Fatalf("found %q missing, %q stale and %q left over", c.Missing, c.Stale, c.LeftOver)
	}
	for _, wrong := range slices.Concat(c.Missing, c.Stale, c.LeftOver) {
		r.must(command.Command{Kind: command.Reindex, Key: wrong})
	}
	if got := dump(t, r.p.engine, r.p.ks); !sameButApplied(whole, got) {
		t.Errorf("mended, the partition is\n%s\nand was\n%s", got, whole)
	}
}

// Reindex uses the current item, which may have changed since verification.
func TestReindexGoesByTheItem(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionTableSettings
	r.must(byColour(1, 1))
	r.must(put("a", "colour", "red"))
	red := compareKey(t, r.p)
	// In one entry, so that the item is not committed yet.
	r.do(put("a", "colour", "blue"), command.Command{Kind: command.Reindex, Key: red})
	if blue := compareKey(t, r.p); string(blue) == string(red) {
		t.Error("the item is where it was")
	}
	r.do(put("a", "colour", "red"), command.Command{Kind: command.Reindex, Key: red})
	if again := compareKey(t, r.p); string(again) != string(red) {
		t.Errorf("the item is at %q, want %q", again, red)
	}
	r.fails(command.Command{Kind: command.Reindex, Key: []byte("x")}, storage.Validation, "index entry")
}

// compareKey is the only entry of a partition.
func compareKey(t *testing.T, p *Partition) []byte {
	t.Helper()
	view := p.engine.View()
	defer view.Close()
	scan := ownedScan{view: view, meta: p.meta.Load(), limit: 10, garbage: MaxPageGarbage}
	lo := layout.AppendSection(nil, p.ks, layout.Indexes)
	if err := scan.collect(lo, layout.PrefixEnd(lo), layout.PrefixSize); err != nil || len(scan.keys) != 1 {
		t.Fatalf("entries %q, %v", scan.keys, err)
	}
	return scan.keys[0]
}

// Entries that are missing during a backfill are not damage.
func TestCompareWaitsForBackfill(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionTableSettings
	r.must(put("a", "colour", "red"))
	for range 2 {
		if _, err := r.p.Compare(nil, 10); storage.KindOf(err) != storage.Unavailable {
			t.Errorf("compared with indexes that are not there yet: %v", err)
		}
		r.must(byColour(1, 1))
	}
}
