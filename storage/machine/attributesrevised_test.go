package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// revise gives all regions the merge rules of cluster version 11.
func (m *merging) revise() *merging {
	m.revised = true
	for _, name := range mergingRegions {
		m.regions[name].level, m.regions[name].writer = command.VersionRevisedMerge, 1
		m.configure(name, true)
	}
	return m
}

func TestRevisedMergeRules(t *testing.T) {
	type writes = []command.Command
	type outcome struct {
		item      item.Encoded
		conflicts []string
	}
	with := func(pairs ...any) item.Encoded { return put("k", pairs...).Item }
	extend := when(assign("ends", item.Num(item.NumberFromInt(now+1000))), "attribute_exists(who)")
	hit := update("k", "SET ends = if_not_exists(ends, :one) ADD n :one")
	e, ks := memory(t), layout.Keyspace(0)
	// Each case starts from {ends, who, x: 1}. eu writes first, and us later.
	for name, c := range map[string]struct {
		eu, us   writes
		v10, v11 outcome
	}{
		"an update after a deletion": {
			writes{del("k")}, writes{when(update("k", "SET y = :a"), "attribute_exists(who)")},
			outcome{with("y", "a"), nil}, outcome{nil, []string{"us to eu []"}},
		},
		"if_not_exists after a deletion": {
			writes{del("k")}, writes{hit},
			outcome{with("n", 1), nil}, outcome{nil, []string{"us to eu []"}},
		},
		"both delete and create": {
			writes{del("k"), hit}, writes{del("k"), update("k", "ADD n :one")},
			outcome{with("n", 1), []string{"eu to us [ends n]"}}, outcome{with("n", 1), []string{"eu to us [ends n]"}},
		},
		"if_not_exists after a put": {
			writes{put("k", "who", "bob", "x", 2)}, writes{hit},
			outcome{with("who", "bob", "x", 2, "n", 1), nil}, outcome{with("who", "bob", "x", 2, "n", 1), []string{"us to eu [ends]"}},
		},
		"an addition to what a put has removed": {
			writes{put("k", "who", "bob", "ends", 1)}, writes{update("k", "ADD x :one")},
			outcome{with("who", "bob", "ends", 1, "x", 2), nil}, outcome{with("who", "bob", "ends", 1, "x", 2), []string{"eu to us [x]"}},
		},
		"an extension after an expiry and an update": {
			writes{expireKey("k"), update("k", "SET y = :a")}, writes{extend},
			outcome{with("ends", now+1000, "y", "a"), nil}, outcome{with("ends", now+1000, "y", "a"), []string{"us to eu [who x]"}},
		},
		"an extension after an expiry": {
			writes{expireKey("k")}, writes{extend},
			outcome{with("ends", now+1000, "who", "ann", "x", 1), nil}, outcome{with("ends", now+1000, "who", "ann", "x", 1), nil},
		},
		"a counter's default": {
			writes{update("k", "ADD n :one REMOVE ends, who, x")}, writes{update("k", "SET n = if_not_exists(n, :zero)")},
			outcome{with("n", 0), []string{"eu to us [n]"}}, outcome{with("n", 1), nil},
		},
	} {
		for revised, want := range map[bool]outcome{false: c.v10, true: c.v11} {
			ks += 3
			m := newMerging(t, e, ks)
			m.in("ap").must(put("k", "ends", now-1, "who", "ann", "x", 1))
			if m.converge(); revised {
				m.revise()
			}
			m.in("eu").do(slices.Clone(c.eu)...)
			m.in("us").do(slices.Clone(c.us)...)
			if got := (outcome{m.converge(), m.conflicts()}); !got.item.Equal(want.item) || !slices.Equal(got.conflicts, want.conflicts) {
				t.Errorf("%s, revised %t: got %q, want %q", name, revised, got, want)
			}
		}
	}
}

func TestUpdateThatLostToADeletionIsCollected(t *testing.T) {
	m := newMerging(t, memory(t), 1).revise()
	m.in("us").must(put("k", "x", 1))
	m.converge()
	m.in("eu").must(del("k"))
	us := m.in("us")
	id := txnAt(us.wall, 1)
	us.must(locking(update("k", "ADD x :one"), id))
	us.reopen()
	us.p.region = "us"
	us.must(step(command.Finish, "k", command.Txn{ID: id, Decision: command.Committed}))
	m.converge()
	found, err := us.p.Events(0, 10, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if last := found.Events[len(found.Events)-1]; last.Kind != journal.Removed || last.Origin != journal.RemoteOrigin {
		t.Errorf("the deletion appears as %+v", last)
	}
	for round := range uint64(8) {
		m.in("us").must(beginning(10 + round))
		m.in("us").must(forgetting("k", us.get("k").Version))
		if round == 3 {
			m.converge()
		}
	}
	if s := us.get("k"); s.Tombstone {
		t.Fatalf("not collected: %+v", s)
	}
	m.in("us").must(update("k", "ADD n :one"))
	m.expect("n", 1)
}

func TestSumsAreFoldedOnceAllRegionsHaveThem(t *testing.T) {
	const week = 7 * 24 * 60 * 60 * 1000
	eu := newMerging(t, memory(t), 1).revise().in("eu")
	folds := func() bool {
		before := len(eu.get("k").Metadata)
		eu.writer, eu.wall = eu.writer+1, eu.wall+week
		eu.must(update("k", "ADD n :one"))
		return len(eu.get("k").Metadata) <= before
	}
	// Neither a cursor nor the rounds before a gap prove that this region lacks nothing.
	for _, round := range []uint64{1, 2, 3, 10, 11, 12, 13} {
		for range 8 {
			if folds() {
				t.Fatalf("sums were folded before round %d", round)
			}
		}
		for name := range eu.p.Consumers() {
			eu.must(consumer(command.Advance, name, eu.p.Meta().NextSeq-1, ""))
		}
		eu.must(beginning(round))
	}
	if !folds() {
		t.Error("delivered sums were not folded")
	}
}

// refusingIncrements returns a partition in which the item k has as many sums as a region may have.
func refusingIncrements(t *testing.T) *rig {
	eu := newMerging(t, memory(t), 1).revise().in("eu")
	settings := command.Settings{Epoch: 100, MergeAttributes: true, RevisedMerge: true}
	for i := range 25 {
		settings.Counters = append(settings.Counters, fmt.Sprint("c", i))
	}
	eu.must(command.Command{Kind: command.Configure, Settings: settings})
	for range crdt.MaxRegionSums / 25 {
		eu.writer++
		eu.must(update("k", "ADD "+strings.Join(settings.Counters, " :one, ")+" :one"))
	}
	eu.writer++
	if res := eu.do(update("k", "ADD c0 :one"))[0]; res.Err == nil || !strings.Contains(res.Err.Message, "too many increments") {
		t.Fatalf("got %v", res.Err)
	}
	return eu
}

// A table with one replica has no GC rounds.
func TestLastReplicaRefusesNoIncrement(t *testing.T) {
	eu := refusingIncrements(t)
	for name := range eu.p.Consumers() {
		eu.must(consumer(command.Remove, name, 0, ""))
	}
	eu.must(update("k", "ADD c0 :one"))
}

func TestIncrementIsRefusedUntilSumsCanBeFolded(t *testing.T) {
	eu := refusingIncrements(t)
	eu.must(update("k", "SET x = :a"))
	for round := range uint64(4) {
		eu.must(beginning(1 + round))
	}
	eu.must(update("k", "ADD c0 :one"))
	s := eu.get("k")
	if n, _, _ := s.Item.Attribute("c0"); n.Number() != item.NumberFromInt(crdt.MaxRegionSums/25+1) || s.Metadata == nil || len(s.Metadata) > 8<<10 {
		t.Errorf("got %v with %d bytes of metadata", n.Number(), len(s.Metadata))
	}
}

func TestOverruledExpiredItemIsLogged(t *testing.T) {
	m := newMerging(t, memory(t), 1).revise()
	eu, written := m.in("eu"), put("k", "ends", now-1, "x", 1)
	eu.do(written, expireKey("k"))
	m.in("us").must(put("k"))
	ours, theirs := eu.get("k"), m.regions["us"].get("k")
	a := applier{p: eu.p, level: command.VersionRevisedMerge}
	if _, losses := a.overrule(stateOf(&ours), stateOf(&theirs)); ours.Exists || !losses[0].Item.Equal(written.Item) {
		t.Errorf("got %+v", losses)
	}
}

// A peer of the previous release cannot read it, and must reach the same result.
func TestRevisedMetadataNeedsVersion11(t *testing.T) {
	e := memory(t)
	old, revised := newMerging(t, e, 1), newMerging(t, e, 4).revise()
	for want, m := range map[command.ClusterVersion]*merging{command.V10: old, command.V11: revised} {
		m.regions["eu"].level, m.regions["eu"].writer = command.V11, 7
		m.in("eu").must(update("k", "ADD n :one"))
		if got := MetadataVersion(m.state("eu").Metadata); got != want {
			t.Errorf("the metadata needs version %d, want %d", got, want)
		}
	}
	old.regions["us"].fails(revised.state("eu"), storage.Validation, "the merge metadata cannot be read")
}
