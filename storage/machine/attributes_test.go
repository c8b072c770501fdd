package machine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// merging is a table with attribute-level merge, the counter n and the TTL attribute "ends", in three regions.
type merging struct {
	*threeRegions
	epoch   uint64
	revised bool
}

var mergingRegions = []string{"ap", "eu", "us"}

func newMerging(t tester, e *engine.Engine, ks layout.Keyspace) *merging {
	m := &merging{threeRegions: newThreeRegions(t, e, ks)}
	m.clock = hlc.FromMillis(present)
	for _, name := range mergingRegions {
		m.regions[name].level = command.VersionAttributeMerge
		m.configure(name, true)
	}
	return m
}

// in returns a region's partition, a second after the last call.
func (m *merging) in(region string) *rig {
	r := m.regions[region]
	m.clock += hlc.FromMillis(1000)
	r.now, r.wall = m.clock, m.clock.Millis()
	return r
}

func (m *merging) configure(region string, merges bool) {
	m.epoch++
	m.in(region).must(command.Command{Kind: command.Configure, Settings: command.Settings{
		Epoch: m.epoch, MergeAttributes: merges, RevisedMerge: m.revised, Counters: []string{"n"}, TTLAttribute: "ends",
		Stream:  command.StreamSettings{ID: 1, View: command.ViewBoth},
		Indexes: []index.Definition{{ID: 1, Name: "by-n", ProjectsAll: true, Partition: []schema.KeyAttribute{{Name: "n", Kind: item.N}}}},
	}})
}

func (m *merging) state(region string) command.Command {
	s := m.regions[region].get("k")
	return command.Command{Kind: command.Merge, Key: []byte("k"), Version: s.Version, Item: s.Item, Saw: s.Saw, Metadata: s.Metadata}
}

// converge delivers every state to every region, and returns the item that they agree on.
func (m *merging) converge() item.Encoded {
	m.Helper()
	for range 2 { // a merge that is too large causes another write
		for _, from := range mergingRegions {
			for _, to := range mergingRegions {
				if c := m.state(from); from != to && !c.Version.IsZero() {
					m.in(to).must(c)
				}
			}
		}
	}
	want := m.regions["ap"].get("k")
	for name, r := range m.regions {
		if got := r.get("k"); !got.Holds(want.Item) || want.Exists && got.Version != want.Version {
			m.Fatalf("%s has %x at %v, but ap has %x at %v", name, got.Item, got.Version, want.Item, want.Version)
		}
		checkMeta(m, r.p)
	}
	return want.Item
}

func (m *merging) expect(pairs ...any) {
	m.Helper()
	if got, want := m.converge(), put("k", pairs...).Item; !got.Equal(want) {
		m.Fatalf("got %q, want %q", got, want)
	}
}

func (m *merging) conflicts() (all []string) {
	for _, r := range m.regions {
		found, _, err := r.p.Conflicts(0, 100, 1<<30)
		if err != nil {
			m.Fatal(err)
		}
		for _, c := range found {
			all = append(all, fmt.Sprint(c.Lost.Region, " to ", c.Won.Region, " ", c.Attributes))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func assign(name string, v item.Value) command.Command {
	c := update("k", "")
	var err error
	if c.Update, err = expr.ParseUpdate("SET "+name+" = :v", &expr.Bindings{Values: map[string]item.Value{":v": v}}); err != nil {
		panic(err)
	}
	return c
}

func TestConcurrentUpdatesAllSurvive(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("ap").must(put("k", "n", 10, "gone", 1))
	m.converge()
	m.in("ap").must(update("k", "SET x = :a, y = :a ADD n :one, plain :one"))
	m.in("eu").must(transact(update("k", "SET y = :b, n = n + :one REMOVE gone"), put("other")))
	us := m.in("us")
	id := txnAt(us.wall, 1)
	us.must(locking(update("k", "SET z = :a, n = if_not_exists(n, :zero) + :one ADD plain :one"), id))
	us.reopen()
	us.p.region = "us"
	us.must(step(command.Finish, "k", command.Txn{ID: id, Decision: command.Committed}))
	m.expect("n", 13, "x", "a", "y", "b", "z", "a", "plain", 1)
	if got, want := m.conflicts(), []string{"ap to eu [y]", "ap to us [plain]"}; !slices.Equal(got, want) {
		t.Errorf("conflicts: got %q, want %q", got, want)
	}
	s := us.get("k")
	if size, _ := s.Item.Size(); s.Size != size || us.p.Meta().Bytes != int64(size) {
		t.Errorf("the item counts as %d bytes, not %d", s.Size, size)
	}
	head := us.p.Meta().NextSeq - 1
	if res := us.must(m.state("eu")); res.Applied || res.Seq != 0 || us.p.Meta().NextSeq-1 != head {
		t.Errorf("a repeated delivery had an effect: %+v", res)
	}
}

// An older write changes the item but not its version. Everything that follows the item must notice.
func TestMergeOfAnOlderWriteIsAChange(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	older := m.in("eu").must(update("k", "ADD n :one")).Version
	us := m.in("us")
	newer := us.must(update("k", "ADD n :one")).Version
	digest := func() map[uint32]uint64 {
		d, err := us.p.Digest(DigestRequest{Limit: 10, Until: maxTime})
		if err != nil {
			t.Fatal(err)
		}
		return d.Sums
	}
	before, head := digest(), us.p.Meta().NextSeq-1
	if s := us.get("k"); Includes(&s, older) {
		t.Error("a newer version hides the missing write")
	}
	if res := us.must(m.state("eu")); !res.Applied || res.Version != newer || maps.Equal(before, digest()) {
		t.Errorf("result %+v, or the digest has not changed", res)
	}
	if changes, err := us.p.Changes(head, 10); err != nil || len(changes) != 1 || changes[0].Version != older {
		t.Errorf("changes: %+v, %v", changes, err)
	}
	events, err := us.p.Events(0, 10, 1<<20)
	if err != nil || len(events.Events) != 2 || !events.Events[1].New.Equal(put("k", "n", 2).Item) {
		t.Errorf("stream: %+v, %v", events, err)
	}
}

func TestExtendedItemSurvivesItsExpiryElsewhere(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("ap").must(put("k", "ends", now-1, "user", "ann"))
	m.converge()
	m.in("eu").must(assign("ends", item.Num(item.NumberFromInt(now+1000))))
	m.in("us").must(update("k", "ADD n :one"))
	if res := m.in("us").must(expireKey("k")); !res.Applied || m.regions["us"].get("k").Exists {
		t.Fatalf("the item has not expired: %+v", res)
	}
	m.expect("ends", now+1000, "user", "ann", "n", 1)
}

// A trigger that takes only local writes must get the deletion in some region.
func TestExpiryDuringAWriteBelongsToARegion(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("us").must(put("k", "ends", now-1))
	m.converge()
	m.in("us").must(update("k", "ADD n :one"))
	m.in("eu").must(expireKey("k"))
	m.converge()
	for name, r := range m.regions {
		found, err := r.p.Events(0, 10, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if last := found.Events[len(found.Events)-1]; last.Kind != journal.Removed || (last.Origin == journal.LocalExpiry) != (name == "us") {
			t.Errorf("%s: %+v", name, last)
		}
	}
}

func TestExpiredItemIsCollectedInTwoSteps(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("ap").must(put("k", "ends", now-1, "user", "ann"))
	m.in("ap").must(expireKey("k"))
	m.converge()
	round := uint64(10)
	collect := func() layout.Record {
		for range 4 {
			round++
			m.in("eu").must(beginning(round))
		}
		m.in("eu").must(forgetting("k", m.regions["eu"].get("k").Version))
		return m.regions["eu"].get("k")
	}
	if s := collect(); !s.Tombstone || s.Metadata != nil || s.Version.Region != "eu" {
		t.Fatalf("after the first step: %+v", s)
	}
	stale := readIn(11, m.state("us"))
	m.converge()
	if s := collect(); s.Tombstone {
		t.Fatalf("after the second step: %+v", s)
	}
	m.in("eu").must(update("k", "ADD n :one"))
	m.regions["eu"].fails(stale, storage.Unavailable, "read it again")
	m.in("us").must(update("k", "ADD n :one"))
	m.expect("n", 2)
}

func TestMergedItemOverTheLimit(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	large := strings.Repeat("x", 300<<10)
	for _, region := range mergingRegions {
		m.in(region).must(assign(region, item.String(large)))
	}
	m.expect("ap", large, "eu", large, "us", large)
	m.in("eu").fails(update("k", "ADD n :one"), storage.Validation, "Item size to update has exceeded")
	m.in("eu").must(update("k", "REMOVE ap"))
	m.expect("eu", large, "us", large)
	m.in("us").must(put("k", "n", 1))
	m.expect("n", 1)
}

// Lists of sets take six bytes for each that DynamoDB counts, so two such items do not fit one record.
func TestMergedItemOverTheRecordLimit(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	set, err := item.Set(item.SS, []item.Value{item.String("")})
	if err != nil {
		t.Fatal(err)
	}
	large := item.List(slices.Repeat([]item.Value{set}, 300<<10))
	m.in("eu").must(assign("eu", large))
	want := m.in("us").must(returning(assign("us", large), command.ReturnAllNew)).Item
	if got := m.converge(); !got.Equal(want) || !slices.Contains(m.conflicts(), "eu to us []") {
		t.Errorf("%d bytes remain of %d, with conflicts %q", len(got), len(want), m.conflicts())
	}
}

func TestResetKeepsIncrements(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("us").must(update("k", "ADD n :one"))
	eu := m.in("eu")
	eu.wall, eu.now = future, hlc.FromMillis(future)
	eu.must(update("k", "SET x = :a ADD n :one"))
	if res := m.in("eu").must(resetKey("k")); res.Seq&command.ResetRenewed == 0 {
		t.Fatalf("%+v", res)
	}
	m.expect("n", 2, "x", "a")
}

func TestMalformedMergeMetadataIsRefused(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("eu").must(update("k", "ADD n :one"))
	c := m.state("eu")
	whole := c.Metadata
	for n := 1; n < len(whole); n++ {
		c.Metadata = whole[:n]
		m.regions["us"].fails(c, storage.Validation, "merge metadata")
	}
	c.Metadata, m.regions["us"].level = whole, command.VersionAttributeMerge-1
	m.regions["us"].fails(c, storage.Internal, "unknown kind")
}

func TestTableWithoutMergeStoresNoMetadata(t *testing.T) {
	m := newMerging(t, memory(t), 1)
	m.in("eu").must(update("k", "ADD n :one"))
	m.configure("eu", false)
	m.in("eu").must(update("k", "ADD n :one"))
	m.expect("n", 2)
	for name, r := range m.regions {
		if s := r.get("k"); s.Metadata != nil {
			t.Errorf("%s keeps %x", name, s.Metadata)
		}
	}
}

// Regions write, expire, deliver old states and change their settings in any order.
func TestMergingRegionsConverge(t *testing.T) {
	e, ks := memory(t), layout.Keyspace(0)
	writes := []command.Command{
		update("k", "ADD n :one"), update("k", "SET n = :zero"), update("k", "SET n = :a"), update("k", "SET x = :a REMOVE y"), update("k", "SET y = :b"),
		update("k", "REMOVE n, ends"), update("k", ""), put("k", "n", 5, "ends", now-1), del("k"), expireKey("k"),
	}
	rapid.Check(t, func(rt *rapid.T) {
		ks += 3
		m := newMerging(rt, e, ks)
		upgraded := rapid.Bool().Draw(rt, "upgraded")
		if upgraded {
			m.revise()
		}
		var sent []command.Command
		for range rapid.IntRange(0, 30).Draw(rt, "steps") {
			region := rapid.SampledFrom(mergingRegions).Draw(rt, "region")
			r := m.in(region)
			r.priors = rapid.Bool().Draw(rt, "priors")
			switch step := rapid.IntRange(0, 9).Draw(rt, "step"); {
			case step == 9:
				m.revised = upgraded && rapid.Bool().Draw(rt, "revised")
				r.writer++
				m.configure(region, rapid.Bool().Draw(rt, "merges"))
			case step >= 5 && len(sent) > 0:
				r.must(sent[rapid.IntRange(0, len(sent)-1).Draw(rt, "state")])
			case r.do(writes[rapid.IntRange(0, len(writes)-1).Draw(rt, "write")])[0].Applied:
				sent = append(sent, m.state(region))
			}
		}
		m.converge()
	})
}
