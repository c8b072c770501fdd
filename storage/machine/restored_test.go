package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func (m *threeRegions) setClusterVersion(clusterVersion command.ClusterVersion) {
	for _, r := range m.regions {
		r.level = clusterVersion
	}
}

// restore gives a region a new partition in a keyspace, which has only an earlier state of the item.
func (m *threeRegions) restore(region string, ks layout.Keyspace, s layout.Record) {
	old := m.regions[region]
	p, err := Create(old.p.engine, ks, layout.Meta{Group: 7, Table: "t"}, region)
	if err != nil {
		m.Fatal(err)
	}
	r := &rig{tester: m.tester, p: p, level: old.level, writer: old.writer + 1}
	for other := range m.regions {
		if other != region {
			r.must(consumer(command.Register, "region:"+other, 0, ""))
		}
	}
	if !s.Version.IsZero() {
		r.must(command.Command{Kind: command.Merge, Key: []byte("k"), Version: s.Version, Item: s.Item, Saw: s.Saw, Metadata: s.Metadata})
	}
	m.regions[region] = r
	m.restart(region)
	m.steps = append(m.steps, fmt.Sprintf("%s is restored to %v", region, s.Version))
}

func (m *threeRegions) restart(region string) {
	m.clock += hlc.FromMillis(1)
	m.regions[region].unconfirmedSince = m.clock
}

// deliver replicates a region's state to another, whoever wrote it, as a backfill or a repair does.
func (m *threeRegions) deliver(from, to string, priors bool) (logged []journal.Conflict) {
	s, r := m.regions[from].get("k"), m.regions[to]
	if s.Version.IsZero() {
		return nil
	}
	m.steps = append(m.steps, fmt.Sprintf("%s hears of %v, and has %v", to, s.Version, r.get("k").Version))
	next := r.p.Meta().NextConflict
	r.priors = priors
	r.must(command.Command{Kind: command.Merge, Key: []byte("k"), Version: s.Version, Item: s.Item, Saw: s.Saw})
	logged, _, err := r.p.Conflicts(next, 10, 1<<20)
	if err != nil {
		m.Fatal(err)
	}
	return logged
}

// A region restarts or is restored, from a copy of any age. Whenever two states meet, the older one is
// logged unless the newer one follows from it. Writes that are overwritten before they are sent change nothing.
func TestConflictsOfARestoredRegion(t *testing.T) {
	names := []string{"ap", "eu", "us"}
	e, ks := memory(t), layout.Keyspace(0)
	rapid.Check(t, func(rt *rapid.T) {
		ks += 8
		m := newThreeRegions(rt, e, ks)
		m.setClusterVersion(command.VersionVectorGaps)
		region, copies, restarts := rapid.SampledFrom(names), []layout.Record{{}}, layout.Keyspace(0)
		for range rapid.IntRange(5, 40).Draw(rt, "steps") {
			a, b, priors := region.Draw(rt, "from"), region.Draw(rt, "to"), rapid.Bool().Draw(rt, "priors")
			switch step := rapid.IntRange(0, 9).Draw(rt, "step"); {
			case step == 0 && restarts < 2:
				restarts++
				m.restore("eu", ks+2+restarts, copies[rapid.IntRange(0, len(copies)-1).Draw(rt, "copy")])
			case step == 1 && restarts < 2:
				restarts++
				m.restart("eu")
			case step < 4:
				m.write("eu", rapid.IntRange(0, 3).Draw(rt, "deletes") == 0, priors)
			case a == b:
				m.write(a, rapid.IntRange(0, 3).Draw(rt, "deletes") == 0, priors)
			default:
				m.checkDelivery(a, b, priors)
			}
			copies = append(copies, m.regions["eu"].get("k"))
		}
	})
}

func (m *threeRegions) checkDelivery(from, to string, priors bool) {
	won, lost := m.regions[from].get("k").Version, m.regions[to].get("k").Version
	if lost.Newer(won) {
		won, lost = lost, won
	}
	logged := m.deliver(from, to, priors)
	concurrent := !lost.IsZero() && won != lost && !m.past[won][lost] && m.values[won]+m.values[lost] != ""
	// An earlier write of a region may have lost against an ancestor of won, where that region has logged it.
	lostBefore := false
	for v := range m.past[won] {
		lostBefore = lostBefore || v.Region == lost.Region && v.Newer(lost)
	}
	excused := lost.Region != "eu" && (lostBefore || won.Region == lost.Region)
	if len(logged) > 0 && (!concurrent || logged[0].Lost != lost) || len(logged) == 0 && concurrent && !excused {
		m.Fatalf("%v meets %v, and %d conflicts are logged:\n%s", won, lost, len(logged), strings.Join(m.steps, "\n"))
	}
}

func TestRestoredRegionLogsNothingBelowItsClusterVersion(t *testing.T) {
	for clusterVersion, want := range map[command.ClusterVersion]int{command.VersionVectorGaps - 1: 0, command.VersionVectorGaps: 1} {
		m := newThreeRegions(t, memory(t), 1)
		m.setClusterVersion(clusterVersion)
		m.write("eu", false, false)
		m.deliver("eu", "us", false)
		m.restore("eu", 4, layout.Record{})
		m.write("eu", false, false)
		if got := m.deliver("eu", "us", false); len(got) != want {
			t.Errorf("cluster version %d: %d conflicts, want %d", clusterVersion, len(got), want)
		}
	}
}

// Each restart adds one gap, however often the item is written, and only the newest are kept.
func TestVectorGapsAreBounded(t *testing.T) {
	m := newThreeRegions(t, memory(t), 1)
	m.setClusterVersion(command.VersionVectorGaps)
	var sizes []int
	for range 6 {
		m.restart("eu")
		m.write("eu", false, false)
		m.write("eu", false, false)
		sizes = append(sizes, len(m.regions["eu"].get("k").Saw))
	}
	if want := []int{22, 44, 66, 88, 88, 88}; !slices.Equal(sizes, want) {
		t.Errorf("the vectors have %v bytes, want %v", sizes, want)
	}
}

// A put or deletion in a table without counters has no merge metadata, and so lists no leaders.
func TestRestoredRegionLogsWhatItsPutReplacesInAMergingTable(t *testing.T) {
	for name, writes := range map[string][]command.Command{
		"put":            {put("k", "note", "gift")},
		"delete":         {del("k")},
		"put and update": {put("k", "note", "gift"), assign("note", item.String("wrapped"))},
		"update":         {assign("payment", item.String("due"))},
	} {
		for _, restored := range []bool{false, true} {
			m := &merging{threeRegions: newThreeRegions(t, memory(t), 1)}
			m.clock = hlc.FromMillis(present)
			m.setClusterVersion(command.VersionVectorGaps)
			configure := func(region string) {
				m.in(region).must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, MergeAttributes: true, RevisedMerge: true}})
			}
			for _, region := range mergingRegions {
				configure(region)
			}
			m.in("eu").must(put("k", "state", "open"))
			copied := m.regions["eu"].get("k")
			m.in("eu").must(assign("payment", item.String("paid")))
			m.converge()
			var want []string
			if m.restart("eu"); restored {
				m.restore("eu", 4, copied)
				configure("eu")
				want = []string{"eu to eu [payment]"}
			}
			for _, c := range writes {
				m.in("eu").must(c)
			}
			if m.converge(); !slices.Equal(m.conflicts(), want) {
				t.Errorf("%s, restored=%t: logged %q, want %q", name, restored, m.conflicts(), want)
			}
		}
	}
}
