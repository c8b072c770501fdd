package machine

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// threeRegions is one partition per region, with the causal history of each write to their one
// item.
type threeRegions struct {
	tester
	regions map[string]*rig
	past    map[hlc.Version]map[hlc.Version]bool
	values  map[hlc.Version]string
	clock   hlc.Timestamp
	steps   []string
}

func newThreeRegions(under tester, e *engine.Engine, ks layout.Keyspace) *threeRegions {
	m := &threeRegions{tester: under, regions: map[string]*rig{}, past: map[hlc.Version]map[hlc.Version]bool{}, values: map[hlc.Version]string{}}
	for i, name := range []string{"ap", "eu", "us"} {
		p, err := Create(e, ks+layout.Keyspace(i), layout.Meta{Group: 7, Table: "t"}, name)
		if err != nil {
			under.Fatal(err)
		}
		r := &rig{tester: under, p: p, level: command.VersionConflictRecords}
		for _, other := range []string{"ap", "eu", "us"} {
			if other != name {
				r.must(consumer(command.Register, "region:"+other, 0, ""))
			}
		}
		m.regions[name] = r
	}
	return m
}

// write puts the item in a region, or deletes it.
func (m *threeRegions) write(region string, deletes, priors bool) {
	r := m.regions[region]
	m.clock += hlc.FromMillis(1)
	r.now, r.priors = m.clock, priors
	before := r.get("k")
	c, value := put("k", "v", fmt.Sprint(m.clock)), fmt.Sprint(m.clock)
	if deletes {
		c, value = del("k"), ""
	}
	res := r.must(c)
	past := maps.Clone(m.past[before.Version])
	if past == nil {
		past = map[hlc.Version]bool{}
	}
	past[before.Version] = true
	m.past[res.Version], m.values[res.Version] = past, value
	m.steps = append(m.steps, fmt.Sprintf("%s writes %v over %v", region, res.Version, before.Version))
}

// replicate replicates a region's newest write to another region, if the write originated there.
func (m *threeRegions) replicate(from, to string, priors bool) {
	s := m.regions[from].get("k")
	if s.Version.Region != from {
		return
	}
	m.steps = append(m.steps, fmt.Sprintf("%s hears of %v, and has %v", to, s.Version, m.regions[to].get("k").Version))
	m.regions[to].priors = priors
	res := m.regions[to].must(command.Command{Kind: command.Merge, Key: []byte("k"), Version: s.Version, Item: s.Item, Saw: s.Saw})
	if next := m.regions[to].p.Meta().NextConflict; res.Seq != 0 && res.Seq != next-1 {
		m.Fatalf("a merge was clash %d, and the next is %d", res.Seq, next)
	}
}

// Regions write and replicate in any order. Every write that loses to a concurrent one is logged in
// at least one region, and no other write is.
func TestConflictDetection(t *testing.T) {
	names := []string{"ap", "eu", "us"}
	e, ks := memory(t), layout.Keyspace(0)
	rapid.Check(t, func(rt *rapid.T) {
		ks += 3
		m := newThreeRegions(rt, e, ks)
		region := rapid.SampledFrom(names)
		for range rapid.IntRange(0, 25).Draw(rt, "steps") {
			a, b, priors := region.Draw(rt, "from"), region.Draw(rt, "to"), rapid.Bool().Draw(rt, "priors")
			if a == b {
				m.write(a, rapid.IntRange(0, 3).Draw(rt, "deletes") == 0, priors)
			} else {
				m.replicate(a, b, priors)
			}
		}
		for _, a := range names {
			for _, b := range names {
				if a != b {
					m.replicate(a, b, true)
				}
			}
		}
		lost := map[hlc.Version]bool{}
		for name, r := range m.regions {
			r.reopen()
			conflicts, _, err := r.p.Conflicts(0, 1000, 1<<20)
			if err != nil {
				rt.Fatal(err)
			}
			for _, c := range conflicts {
				lost[c.Lost] = true
				if m.past[c.Won][c.Lost] || m.past[c.Lost][c.Won] || !c.Won.Newer(c.Lost) {
					rt.Fatalf("%s takes %v for lost against %v:\n%s", name, c.Lost, c.Won, strings.Join(m.steps, "\n"))
				}
				value := ""
				if c.Item != nil {
					v, _, _ := c.Item.Attribute("v")
					value = v.Str()
				}
				if value != m.values[c.Lost] || string(c.Key) != "k" {
					rt.Fatalf("%s kept %q of %v, want %q", name, value, c.Lost, m.values[c.Lost])
				}
			}
		}
		newest := m.regions["eu"].get("k").Version
		for v, value := range m.values {
			known := v == newest || value == ""
			for _, past := range m.past {
				known = known || past[v]
			}
			if !known && !lost[v] {
				rt.Fatalf("%v was lost without a word:\n%s", v, strings.Join(m.steps, "\n"))
			}
		}
	})
}

// Conflicts are deleted by age and by count.
func TestConflictRetention(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionConflictRecords
	r.must(consumer(command.Register, "region:us", 0, ""))
	count := func() int {
		found, next, err := r.p.Conflicts(0, 2*schema.DefaultConflictLimit, 1<<30)
		if err != nil || next != r.p.Meta().NextConflict {
			t.Fatal(next, err)
		}
		return len(found)
	}
	conflict := func(n int) {
		cmds := []command.Command{put("k", "n", n)}
		for i := range n {
			c := merge("k", at(int64(i+1), "us"), "v", "lost")
			c.Saw = []byte{}
			cmds = append(cmds, c)
		}
		r.do(cmds...)
	}
	r.now, r.wall = hlc.FromMillis(1_000_000), 1_000_000
	conflict(3)
	checkMeta(t, r.p)
	if got := count(); got != 3 {
		t.Fatalf("%d of 3 clashes", got)
	}
	r.wall += schema.ConflictRetention
	r.must(put("other"))
	if got := count(); got != 3 {
		t.Errorf("%d of 3 clashes are kept for a day", got)
	}
	r.must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, ConflictRetentionMillis: 2 * schema.ConflictRetention}})
	r.wall += schema.ConflictRetention
	r.must(put("other"))
	if got := count(); got != 3 {
		t.Errorf("%d of 3 clashes are kept for two days", got)
	}
	r.wall++
	r.must(put("other"))
	if got := count(); got != 0 {
		t.Errorf("%d clashes are kept for ever", got)
	}
	for range 3 {
		conflict(schema.DefaultConflictLimit / 2)
	}
	for range schema.DefaultConflictLimit / 2 / trimStep {
		r.must(put("other"))
	}
	if got := count(); got != schema.DefaultConflictLimit {
		t.Errorf("%d clashes, want %d", got, schema.DefaultConflictLimit)
	}
	if it := r.get("k"); !it.Exists || it.Saw == nil {
		t.Errorf("the item is %+v", it)
	}
}

func TestVersionVector(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionConflictRecords - 1
	r.must(consumer(command.Register, "region:us", 0, ""))
	r.must(put("k", "v", "old"))
	if got := r.get("k"); got.Saw != nil {
		t.Errorf("by earlier rules it saw %v", got.Saw)
	}
	old := r.get("k").Version
	r.level = command.VersionConflictRecords
	r.must(put("k", "v", "new"))
	if seen, err := crdt.VectorCovers(r.get("k").Saw, old); err != nil || !seen {
		t.Errorf("what was there before is taken for another region's: %v", err)
	}
	c := merge("k", at(1<<40, "us"), "v", "theirs")
	c.Saw = []byte{1, 2}
	r.fails(c, storage.Validation, "cannot be read")
	s := r.get("k")
	if v, _, err := s.Item.Attribute("v"); err != nil || !v.Equal(item.String("new")) {
		t.Errorf("it is %v", v)
	}
}
