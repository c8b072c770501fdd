package globaltable

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// In any order of metadata exchanges, no region begins a GC round before all have completed
// the previous one, and a slow region is waited for.
func TestGCRoundsStayInStep(t *testing.T) {
	names := []string{"amber", "birch", "cedar"}
	rapid.Check(t, func(t *rapid.T) {
		views := map[string]*catalog.Global{}
		for _, name := range names {
			g := &catalog.Global{ID: "g", Members: map[string]catalog.Member{}}
			for i, member := range names {
				v := hlc.Version{Time: hlc.Timestamp(i + 1), Region: "amber"}
				g.Members[member] = catalog.Member{Version: v, Present: true, Status: catalog.ReplicaActive}
			}
			views[name] = g
		}
		own := func(name string) catalog.GCProgress { return views[name].Members[name].Turn }
		step := func(name string) {
			g := views[name]
			self := g.Members[name]
			gc := &gcRounds{local: &localRegion{self: name, now: time.Now}}
			switch {
			case self.Turn.ReplicaSetID != g.ReplicaSetID():
				self.Turn = gc.baseRound(g, g.ReplicaSetID())
			case self.Turn.Began > self.Turn.Done:
				self.Turn.Done = self.Turn.Began
			default:
				next, _, ok := nextRound(g, name)
				if !ok {
					return
				}
				first := max(own("amber").Base, own("birch").Base, own("cedar").Base) + 1
				for _, other := range names {
					round := own(other)
					if round.ReplicaSetID != g.ReplicaSetID() || next.Began < first || next.Began > first && round.Done < next.Began-1 {
						t.Fatalf("%s begins turn %d, and %s is at %+v", name, next.Began, other, round)
					}
				}
				self.Turn = next
			}
			g.Members[name] = self
		}
		exchange := func(a, b string) { views[a] = merge(views[a], views[b]) }
		for range rapid.IntRange(0, 80).Draw(t, "steps") {
			a, b := rapid.SampledFrom(names).Draw(t, "region"), rapid.SampledFrom(names).Draw(t, "of")
			if a == b {
				step(a)
			} else {
				exchange(a, b)
			}
		}
		before := fmt.Sprint(own("amber"), own("birch"), own("cedar"))
		least := func() uint64 { return min(own("amber").Done, own("birch").Done, own("cedar").Done) }
		from := least()
		for range 10 {
			for _, a := range names {
				step(a)
				for _, b := range names {
					exchange(b, a)
				}
			}
		}
		if least() < from+3 {
			t.Fatalf("no turn is taken any more, from %s to %v, %v, %v", before, own("amber"), own("birch"), own("cedar"))
		}
	})
}

func TestCountersNeedGCRounds(t *testing.T) {
	for merge, want := range map[catalog.AttributeMerge]bool{
		{Enabled: true, Revised: true, Counters: "n"}: true, {Enabled: true, Revised: true}: false, {Enabled: true, Counters: "n"}: false,
	} {
		m, table := newManager(Options{Self: "amber"}), &catalog.Table{Global: &catalog.Global{}, Merge: merge}
		m.gc.mu.lastRound[table.ID] = time.Time{}
		if due, err := m.gc.roundDue(t.Context(), table); due != want || err != nil {
			t.Errorf("%+v: a round is due: %t (%v)", merge, due, err)
		}
	}
}

// A region that gets a new membership, by its own decision or another's, records that its
// table predates it. It adopts the others' record of its GC rounds.
func TestReturn(t *testing.T) {
	m := newManager(Options{Self: "amber"})
	g := &catalog.Global{ID: "g", Members: map[string]catalog.Member{
		"amber": {Version: hlc.Version{Time: 1, Region: "amber"}, Present: true, Status: catalog.ReplicaActive, Turn: catalog.GCProgress{ReplicaSetID: "s", Base: 5, Began: 7, Done: 6}},
		"birch": {Version: hlc.Version{Time: 2, Region: "amber"}, Present: true, Status: catalog.ReplicaActive},
	}}
	theirs := g.Clone()
	self := theirs.Members["amber"]
	self.Turn.Done = 7
	theirs.Members["amber"] = self
	merged := merge(g, theirs)
	m.gc.noteRejoin(g, merged)
	if got := merged.Members["amber"]; got.Again || got.Turn != self.Turn {
		t.Errorf("a turn that was lost: %+v", got)
	}
	theirs.Invite("birch", "birch", 3)
	theirs.Invite("amber", "birch", 4)
	merged = merge(g, theirs)
	m.gc.noteRejoin(g, merged)
	if got := merged.Members["amber"]; !got.Again || got.Status != catalog.ReplicaCreating || got.Turn != (catalog.GCProgress{}) || got.Version.Time <= 7 {
		t.Errorf("another membership: %+v", got)
	}
	if merged.Members["birch"].Again {
		t.Error("this region knows what another one had")
	}
}
