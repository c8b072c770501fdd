package machine

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

var (
	purgeItems  = command.Command{Kind: command.PurgeItems}
	deleteFence = consumer(command.Register, ReadFencePrefix+"deleted", 0, "")
)

func TestEmptyingIsRefused(t *testing.T) {
	old := rigAtVersion(t, command.VersionPurgeItems-1)
	if res := old.do(deleteFence, purgeItems)[1]; res.Err == nil || old.p.Meta().Emptied {
		t.Errorf("an earlier cluster version returned %+v", res)
	}
	r := rigAtVersion(t, command.VersionPurgeItems)
	r.fails(purgeItems, storage.Validation, "read fence")
	r.must(locking(put("a"), txnAt(r.wall, 1)))
	r.must(deleteFence)
	if r.must(purgeItems).Applied || r.p.Meta().Emptied {
		t.Error("a partition with a lock was emptied")
	}
}

func TestEmptiedPartitionIgnoresItsOldKeys(t *testing.T) {
	_, r := newParent(t)
	settings := indexOn("g", "")
	settings.Settings.Stream = enableStream().Settings.Stream
	r.do(settings, put("a", "g", "1"), deleteFence, purgeItems, consumer(command.Remove, deleteFence.Consumer.Name, 0, ""))
	reg := openRegistry(t, r.p.engine)
	r = openRig(t, reg, 7)
	for _, c := range []command.Command{put("b"), del("a"), merge("a", at(1, "us")), expireKey("a"), transact(put("b"))} {
		r.fails(c, storage.ResourceNotFound, "")
	}
	r.expectSplit(splitting(attempt("m", 8), command.PrepareSplit), command.SplitFenced)
	if _, err := r.p.Get([]byte("a")); storage.KindOf(err) != storage.ResourceNotFound {
		t.Errorf("Get = %v", err)
	}
	before := hash(t, r.p)
	other, _ := newParent(t)
	replace(t, other, r.p)
	sweep(t, reg)
	for _, peer := range []*rig{r, openRig(t, other, 7)} {
		if hash(t, peer.p) != before || peer.keysIn(layout.Items)+peer.keysIn(layout.Indexes) > 0 || peer.keysIn(layout.StreamRecords) == 0 {
			t.Errorf("a peer has %q", dump(t, peer.p.engine, peer.p.ks))
		}
	}
}

func TestDropSparesSiblings(t *testing.T) {
	const items = 2100
	for name, remove := range map[string]func(*Registry, *rig){
		"emptied":   func(_ *Registry, r *rig) { r.do(deleteFence, purgeItems) },
		"destroyed": func(reg *Registry, r *rig) { must.Succeed(t, reg.Destroy(r.p.group, 1)) },
	} {
		e := must.Get(engine.Open(engine.Options{Dir: t.TempDir(), MemoryBudget: 32 << 20}))
		reg := openRegistry(t, e)
		must.Get(reg.Create(1, layout.Meta{Group: 7, Table: "t", AppliedIndex: 10}))
		parent := openRig(t, reg, 7)
		parent.must(indexOn("g", ""))
		for i := range items {
			parent.do(put(fmt.Sprint("a", i), "g", fmt.Sprint(i)), put(fmt.Sprint("z", i), "g", fmt.Sprint(i)))
		}
		left, right := parent.split(reg, "m")
		before := hash(t, right.p)
		expect := func(items, entries int) {
			must.Succeed(t, reg.Drop(t.Context()))
			if i, x := right.keysIn(layout.Items), right.keysIn(layout.Indexes); i != items || x != entries {
				t.Errorf("%s: %d items and %d index entries remain, want %d and %d", name, i, x, items, entries)
			}
		}
		remove(reg, left)
		expect(items, 2*items)
		sweep(t, reg)
		if expect(items, items); hash(t, right.p) != before {
			t.Errorf("%s: the sibling has changed", name)
		}
		remove(reg, right)
		expect(0, 0)
		must.Succeed(t, e.Close())
	}
}

// FuzzEmptied applies arbitrary commands to two emptied peers, only one of which has deleted the old keys.
func FuzzEmptied(f *testing.F) {
	for seed := range 6 {
		f.Add(fuzzSeed(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		data = data[:min(len(data), 512)]
		r := runFuzzLog(t, data[:len(data)/3], command.NewestVersion, false)
		r.level = command.NewestVersion
		if r.apply(deleteFence.Append(nil), purgeItems.Append(nil)); !r.p.Meta().Emptied {
			return
		}
		reg, _ := newParent(t)
		replace(t, reg, r.p)
		swept := openRig(t, reg, 7)
		for in := (&fuzzInput{rest: data, millis: r.wall}); len(in.rest) > 0; {
			r.apply(in.encode(new(in.command()), r.level))
			must.Get(swept.p.Apply(r.log[len(r.log)-1:]))
		}
		if hash(t, r.p) != hash(t, swept.p) || swept.keysIn(layout.Items)+swept.keysIn(layout.Indexes) > 0 {
			t.Errorf("the peers differ, or have new items: %+v and %+v", r.p.Meta(), swept.p.Meta())
		}
	})
}
