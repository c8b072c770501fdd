package crdt

import (
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// The model explores every interleaving of a few writes to one key in three regions with their
// deliveries, the rounds of tombstone GC, and the departure of the last region. A delivery reads
// and merges in one step: the model of GC in package replication covers batches that arrive late.

type scenario struct {
	name string
	// first is written and delivered everywhere beforehand. Each of the steps is one of ops.
	first []op
	ops   []op
	steps int
	// slowClocks lets a write get the lowest possible version.
	slowClocks, gc, departure bool
	// revised is how many regions write by the revised rules.
	revised       int
	expiredValues bool
	// These break one rule each.
	sweepsByVersion, collectsExpired, resendsByVersion bool
}

const (
	leaver = 2
	// collectAge is the number of rounds that must have begun since a tombstone was stored.
	collectAge = 4
)

type world struct {
	state [3]int32 // in explorer.states
	saw   [3]int8
	// unsent is 1 for a change of this round, and 2 for an earlier one. age counts a tombstone's rounds.
	unsent [3][3]int8
	age    [3]int8
	floor  [3]uint8
	// history is in explorer.histories, and all is the join of all writes without GC.
	history, all int32
	left         bool
}

type explorer struct {
	scenario
	states    []State
	ids       map[string]int32
	joins     map[[2]int32]int32
	histories [][]write
	longer    map[extension]int32
	judged    map[[2]int32]bool
}

type extension struct {
	history int32
	write
}

func (x *explorer) intern(s State) int32 {
	key := fmt.Sprintf("%v %x %x %x", s.Version, s.Saw, []byte(s.Item), s.Metadata)
	id, ok := x.ids[key]
	if !ok {
		id = int32(len(x.states))
		x.ids[key], x.states = id, append(x.states, s)
	}
	return id
}

func (x *explorer) join(a, b int32) int32 {
	id, ok := x.joins[[2]int32{a, b}]
	if !ok {
		id = x.intern(join(x.states[a], x.states[b]))
		x.joins[[2]int32{a, b}] = id
	}
	return id
}

func (w *world) members() int {
	if w.left {
		return leaver
	}
	return len(regions)
}

func (w *world) markUnsent(from int) {
	for to := range w.members() {
		if to != from {
			w.unsent[from][to] = max(w.unsent[from][to], 1)
		}
	}
}

func (x *explorer) write(w world, r int, o op, now hlc.Timestamp) world {
	s, history := x.states[w.state[r]], x.histories[w.history]
	next := write{o, stamp(s, o, regions[r], max(now, hlc.Timestamp(w.floor[r])+1)), 1 << len(history), int64(w.saw[r]),
		Rules{Revised: r < x.revised, ExpiredValues: x.expiredValues, Writer: uint64(1 + len(history)/2)}, s.Item == nil, clearingTime(s)}
	id, ok := x.longer[extension{w.history, next}]
	if !ok {
		id = int32(len(x.histories))
		x.longer[extension{w.history, next}], x.histories = id, append(x.histories, append(slices.Clone(history), next))
	}
	w.history, w.state[r], w.age[r] = id, x.intern(apply(s, next)), 0
	w.saw[r] |= int8(next.value)
	w.all = x.join(w.all, w.state[r])
	w.markUnsent(r)
	return w
}

func (x *explorer) deliver(w world, from, to int) world {
	w.unsent[from][to] = 0
	if x.resendsByVersion && x.states[w.state[from]].Version.Region == regions[to] {
		return w
	}
	if joined := x.join(w.state[to], w.state[from]); joined != w.state[to] {
		w.state[to], w.age[to] = joined, 0
	}
	w.saw[to] |= w.saw[from]
	return w
}

func (x *explorer) isTombstone(id int32) bool { return id != 0 && x.states[id].Item == nil }

func (x *explorer) beginRound(w world) (world, bool) {
	for r := range w.members() {
		for to, unsent := range w.unsent[r] {
			if unsent == 2 {
				return w, false
			}
			w.unsent[r][to] *= 2
		}
		if x.isTombstone(w.state[r]) {
			w.age[r] = min(w.age[r]+1, collectAge)
		}
	}
	return w, true
}

func (x *explorer) collect(w world, r int) world {
	s := x.states[w.state[r]]
	if w.age[r] = 0; s.Hidden() && !x.collectsExpired {
		w.state[r] = x.intern(State{Version: hlc.Version{Time: s.Version.Time + 1, Region: regions[r]}, Saw: s.NextVector(nil, regions[r])})
		w.all = x.join(w.all, w.state[r])
		w.markUnsent(r)
		return w
	}
	w.state[r], w.floor[r] = 0, max(w.floor[r], uint8(s.Version.Time))
	return w
}

// leave removes the last region once one other has all its writes. The rest pass on what it wrote,
// and start their rounds again.
func (x *explorer) leave(w world) world {
	w.left, w.state[leaver], w.unsent[leaver], w.age, w.saw[leaver], w.floor[leaver] = true, 0, [3]int8{}, [3]int8{}, 0, 0
	for r := range leaver {
		w.unsent[r][leaver] = 0
		s := x.states[w.state[r]]
		for v := range s.Writes() {
			if v.Region == regions[leaver] && (v == s.Version || !x.sweepsByVersion) {
				w.markUnsent(r)
			}
		}
	}
	return w
}

func (x *explorer) successors(w world, visit func(world)) {
	written := len(x.histories[w.history])
	for r := range w.members() {
		for _, o := range x.ops {
			if written < len(x.first)+x.steps && o.possible(x.states[w.state[r]]) {
				visit(x.write(w, r, o, hlc.Timestamp(10*(written+1))))
				if x.slowClocks {
					visit(x.write(w, r, o, 0))
				}
			}
		}
		for to, unsent := range w.unsent[r] {
			if unsent > 0 {
				visit(x.deliver(w, r, to))
			}
		}
		if w.age[r] == collectAge {
			visit(x.collect(w, r))
		}
	}
	if next, ok := x.beginRound(w); ok && x.gc && slices.ContainsFunc(w.state[:], x.isTombstone) {
		visit(next)
	}
	if x.departure && !w.left && (w.unsent[leaver][0] == 0 || w.unsent[leaver][1] == 0) {
		visit(x.leave(w))
	}
}

// check judges a world in which everything has been delivered.
func (x *explorer) check(w world) error {
	history, want := x.histories[w.history], x.states[w.all]
	for r := range w.members() {
		got := x.states[w.state[r]]
		if !got.Item.Equal(want.Item) || got.Item != nil && got.Version != want.Version {
			return fmt.Errorf("%s has %s at %v instead of %s at %v after %v", regions[r], show(got), got.Version, show(want), want.Version, history)
		}
	}
	if key := [2]int32{w.history, w.all}; !x.judged[key] && (x.revised == 0 || x.revised == len(regions)) {
		x.judged[key] = true
		return judge(history, want)
	}
	return nil
}

func explore(s scenario) (worlds int, err error) {
	x := &explorer{scenario: s, ids: map[string]int32{}, joins: map[[2]int32]int32{}, histories: [][]write{nil}, longer: map[extension]int32{}, judged: map[[2]int32]bool{}}
	x.intern(State{})
	var start world
	for i, o := range s.first {
		start = x.deliver(x.deliver(x.write(start, 0, o, hlc.Timestamp(10*(i+1))), 0, 1), 0, 2)
	}
	seen := map[world]struct{}{start: {}}
	for queue := []world{start}; len(queue) > 0; queue = queue[1:] {
		if queue[0].unsent == [3][3]int8{} {
			if err := x.check(queue[0]); err != nil {
				return len(seen), err
			}
		}
		x.successors(queue[0], func(next world) {
			if _, ok := seen[next]; !ok {
				seen[next], queue = struct{}{}, append(queue, next)
			}
		})
	}
	return len(seen), nil
}

func TestModel(t *testing.T) {
	for _, s := range []scenario{
		{name: "attributes", first: []op{put}, ops: []op{setA, setB, removeA, del}, steps: 3},
		{name: "counter", first: []op{addN}, ops: []op{addN, setN, put}, steps: 3},
		{name: "slow clocks", ops: []op{addN, del}, steps: 3, slowClocks: true},
		{name: "GC", first: []op{addN, del}, ops: []op{addN, put}, steps: 2, gc: true, slowClocks: true},
		{name: "deletes and GC", first: []op{addN}, ops: []op{addN, removeA, del}, steps: 3, gc: true},
		{name: "TTL and GC", first: []op{put}, ops: []op{setA, addN, expire}, steps: 2, gc: true},
		{name: "departure", ops: []op{setA, addN, del}, steps: 3, departure: true},
		{name: "departure, deletes and GC", first: []op{addN}, ops: []op{addN, del}, steps: 3, gc: true, departure: true},
		{name: "settings differ", first: []op{addN}, ops: []op{addN, setB, overwrite}, steps: 3},
		{name: "revised counter", first: []op{addN}, ops: []op{addN, setN}, steps: 3, revised: 3},
		{name: "revised deletes and GC", first: []op{addN}, ops: []op{addN, del}, steps: 3, gc: true, revised: 3},
		{name: "revised TTL and GC", first: []op{put}, ops: []op{setA, del, expire}, steps: 2, gc: true, revised: 3},
		{name: "TTL counter and GC", first: []op{put}, ops: []op{addA, expire}, steps: 2, gc: true, revised: 3, expiredValues: true},
		{name: "both rules and GC", first: []op{addN}, ops: []op{addN, del}, steps: 2, gc: true, slowClocks: true, revised: 2},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			worlds, err := explore(s)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%d states", worlds)
		})
	}
}

func TestModelNeedsEachRule(t *testing.T) {
	for _, s := range []scenario{
		{name: "a departed region's writes are passed on inside newer states", ops: []op{setA, addN}, steps: 2, departure: true, sweepsByVersion: true},
		{name: "an expired item becomes a deletion before GC", first: []op{put, expire}, ops: []op{setA}, steps: 1, gc: true, collectsExpired: true},
		{name: "a state goes back to the region of its version", ops: []op{setA, setB}, steps: 2, resendsByVersion: true},
	} {
		if _, err := explore(s); err == nil {
			t.Errorf("the model holds without the rule that %s", s.name)
		}
	}
}
