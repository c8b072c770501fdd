package machine

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func (m *model) owns(key string) bool { return m.lo <= key && key < m.hi }

func keep[K comparable, V any](all map[K]V, wanted func(K) bool) map[K]V {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(k K, _ V) bool { return !wanted(k) })
	return kept
}

// child returns what a child with the given range inherits.
func (m *model) child(lo, hi string) *model {
	c := *m
	c.lo, c.hi = lo, hi
	ownsPart := func(p modelPart) bool { return c.owns(p.key) }
	c.items, c.entries = keep(m.items, c.owns), keep(m.entries, c.owns)
	c.locks.items, c.locks.over = keep(m.locks.items, c.owns), keep(m.locks.over, ownsPart)
	c.locks.decisions, c.locks.committed = keep(m.locks.decisions, ownsPart), keep(m.locks.committed, ownsPart)
	c.consumers, c.log = maps.Clone(m.consumers), slices.Clone(m.log)
	c.sessions, c.tokens, c.keyedTokens = map[uint64]*modelSession{}, map[string]modelToken{}, maps.Clone(m.keyedTokens)
	c.events, c.streams = nil, nil
	if m.settings != nil {
		c.stream(m.settings.Stream)
	}
	return &c
}

// modelGroup is a partition with its model, and its log for a second peer.
type modelGroup struct {
	*rig
	model   *model
	log     []Entry
	results [][]command.Result
	// attempt is the latest split that was proposed.
	attempt *command.SplitRequest
}

// modelTable is the groups that descend from one partition, parents first.
type modelTable struct {
	t         *rapid.T
	registry  *Registry
	groups    []*modelGroup
	nextGroup *uint64
	wall      int64
}

func (tb *modelTable) open(group uint64, m *model) *modelGroup {
	r := openRig(tb.t, tb.registry, group)
	g := &modelGroup{rig: r, model: m}
	tb.groups = append(tb.groups, g)
	return g
}

func (tb *modelTable) newGroup() uint64 {
	*tb.nextGroup++
	return *tb.nextGroup
}

func (g *modelGroup) apply(e Entry) []command.Result {
	results, err := g.p.Apply([]Entry{e})
	if err != nil {
		g.Fatal(err)
	}
	g.log, g.results = append(g.log, e), append(g.results, results[0])
	return results[0]
}

// run applies one entry. If split is not nil, it goes between the two lists of operations.
func (tb *modelTable) run(g *modelGroup, before []op, split *command.SplitRequest, after []op) {
	g.now, g.wall = hlc.FromMillis(rapid.Int64Range(1, 60).Draw(tb.t, "now")), tb.wall
	g.model.begin(g.level, g.now, g.wall)
	var cmds []command.Command
	for _, o := range slices.Concat(before, after) {
		cmds = append(cmds, o.command())
	}
	if split != nil {
		cmds = slices.Insert(cmds, len(before), command.Command{Kind: command.Split, Split: split})
	}
	got := g.apply(g.entry(cmds...))
	expect := func(ops []op, got []command.Result) {
		for i, o := range ops {
			want, res := g.model.apply(o), got[i]
			if g.model.merged {
				want.Seq, res.Seq = 0, 0
			}
			if diff := cmp.Diff(want, res, compareResults); diff != "" {
				tb.t.Fatalf("group %d, %+v (-want +got):\n%s", g.p.group, o, diff)
			}
		}
	}
	expect(before, got)
	if split != nil {
		res := got[len(before)]
		if res.Err != nil {
			tb.t.Fatalf("%+v: %v", split, res.Err)
		}
		if m := g.model; res.Applied {
			tb.open(split.Left, m.child(m.lo, string(split.Key)))
			tb.open(split.Right, m.child(string(split.Key), m.hi))
			m.retired = true
		}
	}
	expect(after, got[len(got)-len(after):])
	g.model.end()
}

// drawOps draws operations. Those that would block splits for long are rare.
func (tb *modelTable) drawOps(most int) []op {
	ops := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) op { return genOp(t, false) }), 0, most).Draw(tb.t, "ops")
	return slices.DeleteFunc(ops, func(o op) bool { return o.kind == command.Resolve && o.txn.ID == command.TxnID{} })
}

// backfill does the maintenance that must precede a split.
func (tb *modelTable) backfill(g *modelGroup) {
	for m := g.p.Meta(); m.Settings != nil && (!m.Settings.Backfilled || m.Counting()); m = g.p.Meta() {
		tb.run(g, g.model.tendAll(), nil, nil)
	}
}

// split makes an attempt, with other commands between all its steps.
func (tb *modelTable) split(g *modelGroup) {
	inner := slices.DeleteFunc([]string{"b", "b\x00", "c", "d", "e"}, func(key string) bool { return key == g.model.lo || !g.model.owns(key) })
	if len(inner) == 0 {
		return
	}
	tb.backfill(g)
	if g.attempt == nil || rapid.Bool().Draw(tb.t, "new attempt") {
		g.attempt = &command.SplitRequest{Key: []byte(rapid.SampledFrom(inner).Draw(tb.t, "split key")), Left: tb.newGroup(), Right: tb.newGroup()}
	}
	tb.run(g, tb.drawOps(1), withOp(g.attempt, command.PrepareSplit), tb.drawOps(3))
	commit := withOp(g.attempt, command.CommitSplit)
	var err error
	if commit.Count, _, err = g.p.CountSplit(commit.Left, nil); err != nil {
		if g.p.Meta().Split != nil && g.p.Meta().Split.Left == commit.Left {
			tb.t.Fatal(err)
		}
		return
	}
	tb.run(g, tb.drawOps(3), nil, nil)
	interrupted := true
	switch rapid.IntRange(0, 11).Draw(tb.t, "interruption") {
	case 10:
		tb.run(g, nil, withOp(g.attempt, command.CancelSplit), nil)
	case 11:
		g.index++
		g.apply(Entry{Index: g.index, Term: 1, Configuration: true, Data: fmt.Append(nil, g.index)})
	default:
		interrupted = false
	}
	tb.run(g, tb.drawOps(2), commit, tb.drawOps(3))
	if interrupted && g.model.retired {
		tb.t.Fatal("the split committed after a cancellation or a change of members")
	}
}

// grow runs a random history. It starts at a random cluster version and is upgraded to the newest.
func (tb *modelTable) grow(root *modelGroup) {
	root.level = genClusterVersion.Draw(tb.t, "level")
	tb.run(root, tb.drawOps(20), nil, nil)
	root.level = command.NewestVersion
	tb.wall += TokenWindow * rapid.Int64Range(0, 1).Draw(tb.t, "periods since the upgrade")
	for range rapid.IntRange(5, 25).Draw(tb.t, "steps") {
		g := tb.groups[len(tb.groups)-1-rapid.IntRange(0, len(tb.groups)-1).Draw(tb.t, "group")]
		tb.wall += rapid.SampledFrom([]int64{0, 1, 1, 20, 1000, 1000, 6000, TokenWindow - 1000}).Draw(tb.t, "wait")
		g.priors = rapid.Bool().Draw(tb.t, "priors")
		if !g.model.retired && rapid.Bool().Draw(tb.t, "split") {
			tb.split(g)
		} else {
			tb.run(g, tb.drawOps(8), nil, nil)
		}
		if !g.model.retired {
			g.model.compare(tb.t, g.p)
		}
	}
	for _, g := range tb.groups {
		if checkMeta(tb.t, g.p); !g.model.retired {
			g.model.compare(tb.t, g.p)
		}
	}
}

// replay applies the logs to a second peer: one group after the other, in pieces, with restarts.
func (tb *modelTable) replay(other *Registry) {
	for _, g := range tb.groups {
		var results [][]command.Result
		r := openRig(tb.t, other, g.p.group)
		for rest := g.log; len(rest) > 0; {
			n := rapid.IntRange(1, len(rest)).Draw(tb.t, "piece")
			some, err := r.p.Apply(rest[:n])
			if err != nil {
				tb.t.Fatal(err)
			}
			results, rest = append(results, some...), rest[n:]
			if rapid.Bool().Draw(tb.t, "restart") {
				r = openRig(tb.t, other, g.p.group)
			}
		}
		if diff := cmp.Diff(g.results, results, cmpopts.EquateEmpty()); diff != "" {
			tb.t.Fatalf("results of group %d (-one +other):\n%s", g.p.group, diff)
		}
	}
	root := tb.groups[0].p
	ks, err := other.Keyspace(root.group)
	if err != nil {
		tb.t.Fatal(err)
	}
	if diff := cmp.Diff(dump(tb.t, root.engine, root.ks), dump(tb.t, other.engine, ks)); diff != "" {
		tb.t.Fatalf("bytes (-one +other):\n%s", diff)
	}
}

// dismantle destroys or replaces the second peer's groups in random order. The others must not change.
func (tb *modelTable) dismantle(other *Registry) {
	ks, _ := other.Keyspace(tb.groups[0].p.group)
	groups := rapid.Permutation(tb.groups).Draw(tb.t, "order")
	for i, g := range groups {
		if rapid.Bool().Draw(tb.t, "replace") {
			replace(tb.t, other, g.p)
			sweep(tb.t, other)
		}
		for _, left := range groups[i:] {
			if hash(tb.t, openRig(tb.t, other, left.p.group).p) != hash(tb.t, left.p) {
				tb.t.Fatalf("group %d has changed", left.p.group)
			}
		}
		if err := other.Destroy(g.p.group, 1); err != nil {
			tb.t.Fatal(err)
		}
		if rapid.Bool().Draw(tb.t, "sweep") {
			sweep(tb.t, other)
		}
	}
	sweep(tb.t, other)
	if left := dump(tb.t, other.engine, ks); len(left) > 0 {
		tb.t.Fatalf("garbage is left: %q", left)
	}
}

// TestSplitModel splits a partition over several generations, and compares the descendants with
// the model, with recounts, and with a second peer.
func TestSplitModel(t *testing.T) {
	engines := [...]*engine.Engine{memory(t), memory(t)}
	one, other := openRegistry(t, engines[0]), openRegistry(t, engines[1])
	var nextGroup uint64
	runs, splits, nested := 0, 0, 0
	rapid.Check(t, func(t *rapid.T) {
		tb := modelTable{t: t, registry: one, nextGroup: &nextGroup, wall: 1000}
		root := bounded()
		root.Group, root.AppliedIndex = tb.newGroup(), layout.InitialIndex
		for _, reg := range []*Registry{one, other} {
			if _, err := reg.Create(1, root); err != nil {
				t.Fatal(err)
			}
		}
		tb.grow(tb.open(root.Group, newModel()))
		tb.replay(other)
		tb.dismantle(other)
		runs, splits = runs+1, splits+len(tb.groups)/2
		if len(tb.groups) > 3 {
			nested++
		}
	})
	t.Logf("%d splits in %d runs, of which %d had several generations", splits, runs, nested)
}
