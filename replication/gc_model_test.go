package replication_test

import (
	"fmt"
	"slices"
	"testing"
)

// The model of how deletions are forgotten (package globaltable, turns.go): three regions
// with one partition of one item each, and every order in which they can write, ship, take
// turns and forget, and in which the disks of one can be put back.

const modelRegions = 3

// modelVersion is a time and a region. 0 is no version.
type modelVersion uint8

func versionAt(time int, region int) modelVersion { return modelVersion(time*4 + region + 1) }
func (v modelVersion) time() int                  { return int(v-1) / 4 }
func (v modelVersion) region() int                { return int(v-1) % 4 }

// modelState is what there is of the item: of version 0 if nothing is.
type modelState struct {
	version modelVersion
	deleted bool
}

// modelRegion is a region's partition.
type modelRegion struct {
	modelState
	came  int8 // the turn in which the tombstone came
	floor int8 // the greatest time of a deletion that was forgotten
	// turn is the last in the log, and done the last whose earlier changes all others have.
	turn, done int8
	forgot     int8 // states read in an earlier turn are old
	// changes is how many there were, marked how many before the turn, and acked how many
	// each other region has; -1 if it is shown everything again.
	changes, marked int8
	acked           [modelRegions]int8
}

// modelFlight is a shipment under way. A lost one is one that its sender has given up, and
// that comes all the same.
type modelFlight struct {
	modelState
	from, to int8
	turn     int8
	changes  int8
	lost     bool
}

// What happens to the disks of a region.
type modelStage int8

const (
	whole    modelStage = iota
	away                // a peer that holds left is away
	putBack             // the others' disks are as old; one that knows better is away
	over                // all are there again
	copied              // left is a copy of all disks
	restored            // which was put back
	filled              // the region is a new member, and the others show it what they have
)

type modelWorld struct {
	regions [modelRegions]modelRegion
	flights [3]modelFlight // in use if they have a version; sorted
	lost    int8           // how many more may get lost
	writes  [modelRegions]int8
	newest  modelState // that all have to agree on

	stage modelStage
	left  modelRegion
	ahead modelState // what the peer has that knows better
}

// modelRules is what happens, and what a negative control leaves out.
type modelRules struct {
	// turns is how many begin after a tombstone has come before it is forgotten.
	turns int8
	// blind takes old states for new ones. bury takes them for deleted, and has turns
	// begin only when all peers are there, instead of end.
	blind, bury bool
	// hasty goes on with turns, and forgets, while a region is being filled.
	hasty bool
	// lost is how many shipments may get lost, and writes how many each region makes. The
	// first deletes.
	lost   int8
	writes [modelRegions]int8
	// disks is what may happen first to the disks of the region back.
	disks modelStage
	back  int
}

func (w *modelWorld) change(i int, s modelState) {
	r := &w.regions[i]
	r.modelState, r.came = s, 0
	if s.deleted {
		r.came = r.turn
	}
	r.changes++
}

// held reports whether all peers of a region have its last turn, and, if asked, all that
// came since.
func (w *modelWorld) held(i int, since bool, rules modelRules) bool {
	r := &w.regions[i]
	switch {
	case i != rules.back:
		return true
	case w.stage == away:
		return w.left.turn == r.turn && (!since || w.left.changes == r.changes)
	}
	return w.stage != putBack
}

// behind reports whether a region was put back, and has not everything yet.
func (w *modelWorld) behind(i int, rules modelRules) bool {
	return i == rules.back && (w.stage == restored || w.stage == filled)
}

// underWay reports whether a region waits for another one's answer.
func (w *modelWorld) underWay(from, to int) bool {
	return slices.ContainsFunc(w.flights[:], func(f modelFlight) bool {
		return f.version != 0 && !f.lost && int(f.from) == from && int(f.to) == to
	})
}

// settle does what can be done at once, since nothing else depends on when it is: changes
// that are not for a region to ship are passed over, and a turn is done.
func (w *modelWorld) settle(rules modelRules) {
	for i := range w.regions {
		r := &w.regions[i]
		passed := r.turn > r.done && (rules.bury || w.held(i, false, rules))
		for j := range r.acked {
			again := r.acked[j] < 0 && (r.version.region() == j || r.deleted)
			if j == i || (r.version == 0 || r.version.region() != i && !again) && !w.underWay(i, j) {
				r.acked[j] = r.changes
			}
			passed = passed && r.acked[j] >= r.marked
		}
		if passed {
			r.done = r.turn
		}
		if r.done >= r.turn {
			r.marked = 0
		}
	}
	w.forgetCounts(rules)
}

// forgetCounts makes worlds alike that differ only in what does not matter any more.
func (w *modelWorld) forgetCounts(rules modelRules) {
	for i := range w.regions {
		r := &w.regions[i]
		if i == rules.back && w.left != (modelRegion{}) || r.done < r.turn {
			continue
		}
		least := r.changes
		for _, acked := range r.acked {
			if acked >= 0 {
				least = min(least, acked)
			}
		}
		r.changes -= least
		for j := range r.acked {
			if r.acked[j] >= 0 {
				r.acked[j] -= least
			}
		}
		for n := range w.flights {
			if f := &w.flights[n]; f.lost {
				f.changes = 0
			} else if f.version != 0 && int(f.from) == i {
				f.changes -= least
			}
		}
	}
}

// deliver merges a shipment as a partition does, and reports whether it was refused.
func (w *modelWorld) deliver(f modelFlight, rules modelRules) (refused bool) {
	r := &w.regions[f.to]
	newer, old := f.version > r.version, f.turn < r.forgot
	switch {
	case newer && old && rules.bury && r.version == 0:
		if !f.deleted {
			w.change(int(f.to), modelState{versionAt(f.version.time()+1, int(f.to)), true})
		}
	case newer && old && !rules.blind && !rules.bury:
		return true
	case newer:
		w.change(int(f.to), f.modelState)
	}
	if !f.lost {
		w.regions[f.from].acked[f.to] = f.changes
	}
	return false
}

// next calls add with every world that is one step away, and returns what is wrong with
// one.
func (w modelWorld) next(rules modelRules, add func(modelWorld)) (fault string) {
	for i := range modelRegions {
		w.act(i, rules, add)
	}
	w.mishap(rules, add)
	for n, f := range w.flights {
		if f.version == 0 {
			continue
		}
		after := w
		after.flights[n] = modelFlight{}
		if after.deliver(f, rules) && !f.lost && !w.behind(int(f.from), rules) {
			fault = "a region is not listened to"
		}
		add(after)
		if !f.lost && w.lost > 0 {
			after = w
			after.flights[n].lost = true
			after.lost--
			add(after)
		}
	}
	return fault
}

// act is what a region can do by itself.
func (w modelWorld) act(i int, rules modelRules, add func(modelWorld)) {
	r := w.regions[i]
	// A region that only writes does so when its disks are in danger: there are fewer worlds.
	if w.writes[i] > 0 && (i == 0 || i != rules.back || w.stage != whole) {
		after := w
		after.writes[i]--
		time := max(int(r.floor)+2, 1)
		if r.version != 0 {
			time = max(time, r.version.time()+2)
		}
		if i == rules.back && w.newest.version != 0 {
			time = max(time, w.newest.version.time()+1) // its clock was not put back
		}
		s := modelState{versionAt(time, i), i == 0}
		after.change(i, s)
		if s.version > after.newest.version {
			after.newest = s
		}
		add(after)
	}
	w.ship(i, add)
	lacks, filling := i == rules.back && w.stage == restored, w.stage == filled && !rules.hasty
	begins := !lacks && !filling && r.turn < rules.turns+1 && (!rules.bury || w.held(i, true, rules))
	for _, other := range w.regions {
		begins = begins && other.done >= r.turn
	}
	if begins {
		after := w
		a := &after.regions[i]
		a.turn++
		a.marked = a.changes
		add(after)
	}
	if r.deleted && r.came+rules.turns <= r.turn && !filling {
		after := w
		a := &after.regions[i]
		a.floor = max(a.floor, int8(r.version.time()))
		a.modelState, a.came = modelState{}, 0
		a.forgot = r.turn - 1
		add(after)
	}
}

// ship sends the newest state.
func (w modelWorld) ship(i int, add func(modelWorld)) {
	r := w.regions[i]
	for j := range modelRegions {
		if j == i || r.acked[j] == r.changes || w.underWay(i, j) {
			continue
		}
		after := w
		for n := range after.flights {
			if after.flights[n].version == 0 {
				after.flights[n] = modelFlight{r.modelState, int8(i), int8(j), r.turn, r.changes, false}
				add(after)
				break
			}
		}
	}
}

// mishap is what happens to the disks of a region.
func (w modelWorld) mishap(rules modelRules, add func(modelWorld)) {
	if rules.disks == whole {
		return
	}
	b := &w.regions[rules.back]
	switch w.stage {
	case whole:
		w.stage, w.left = rules.disks, *b
		w.left.done = 0
	case away:
		back := w
		back.stage, back.ahead = putBack, b.modelState
		back.goBack(rules.back)
		add(back)
		w.stage, w.left = over, modelRegion{}
	case putBack:
		if w.ahead.version > b.version {
			w.change(rules.back, w.ahead)
		}
		w.stage, w.ahead = over, modelState{}
	case copied:
		w.stage = restored
		w.goBack(rules.back)
	case restored:
		w.stage = filled
		w.rejoin(rules.back)
	case filled:
		for i, r := range w.regions {
			if i != rules.back && (r.acked[rules.back] != r.changes || w.underWay(i, rules.back)) {
				return
			}
		}
		w.stage = over
		w.countAnew(rules)
	default:
		return
	}
	add(w)
}

// goBack gives a region the state that it had before. What others know of its turns stays.
func (w *modelWorld) goBack(i int) {
	w.left.done = w.regions[i].done
	w.regions[i], w.left = w.left, modelRegion{}
	for n := range w.flights {
		if int(w.flights[n].from) == i {
			w.flights[n].lost = true
		}
	}
}

// rejoin makes a region a new member, to which all others ship what it may lack. What only it
// had is lost, as nothing is accepted from the member that it was.
func (w *modelWorld) rejoin(back int) {
	w.newest = modelState{}
	for i := range w.regions {
		if i != back {
			w.regions[i].acked[back] = -1
		}
		if w.regions[i].version > w.newest.version {
			w.newest = w.regions[i].modelState
		}
	}
	for n, f := range w.flights {
		switch {
		case int(f.from) == back || int(f.to) == back:
			w.flights[n] = modelFlight{}
		case f.version > w.newest.version:
			w.newest = f.modelState
		}
	}
}

// countAnew has all regions take turns that follow all before.
func (w *modelWorld) countAnew(rules modelRules) {
	for j := range w.regions {
		if j != rules.back {
			w.regions[rules.back].acked[j] = -1
		}
	}
	before := rules.turns + 2
	for i := range w.regions {
		r := &w.regions[i]
		if r.deleted && r.came+rules.turns <= r.turn {
			r.came = -rules.turns
		} else {
			r.came = 0
		}
		r.turn, r.done, r.forgot, r.marked = 0, 0, r.forgot-before, r.changes
	}
	for n := range w.flights {
		if f := &w.flights[n]; f.version != 0 {
			f.turn -= before
			f.lost = f.lost || int(f.from) == rules.back
		}
	}
}

// wrong says what is wrong with a world in which nothing is under way.
func (w *modelWorld) wrong(rules modelRules) string {
	for i, r := range w.regions {
		for j, acked := range r.acked {
			if j != i && acked != r.changes {
				return ""
			}
		}
	}
	if w.flights != ([3]modelFlight{}) || w.stage == putBack || w.stage == restored || w.stage == filled {
		return ""
	}
	for _, r := range w.regions {
		switch alive := r.version != 0 && !r.deleted; {
		case w.newest.deleted && alive && rules.disks != copied:
			return "a deleted item is back"
		case w.newest.deleted && alive != (w.regions[0].version != 0 && !w.regions[0].deleted):
			return "a deleted item is back, and not everywhere"
		case !w.newest.deleted && r.modelState != w.newest:
			return "an item is lost"
		}
	}
	return ""
}

// explore looks at all worlds that can come, and returns what is wrong with the first
// that is.
func explore(rules modelRules) (worlds int, fault string) {
	start := modelWorld{lost: rules.lost, writes: rules.writes}
	// The item was written in region 1, which has told region 0 of it.
	start.newest.version = versionAt(1, 1)
	start.regions[0].modelState, start.regions[1].modelState = start.newest, start.newest
	start.regions[1].changes, start.regions[1].acked[0] = 1, 1
	seen := map[modelWorld]bool{start: true}
	todo := []modelWorld{start}
	for len(todo) > 0 {
		w := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if fault := w.wrong(rules); fault != "" {
			return len(seen), fmt.Sprintf("%s: %+v", fault, w)
		}
		fault := w.next(rules, func(after modelWorld) {
			after.settle(rules)
			slices.SortFunc(after.flights[:], func(a, b modelFlight) int {
				return int(b.key() - a.key())
			})
			if !seen[after] {
				seen[after] = true
				todo = append(todo, after)
			}
		})
		if fault != "" {
			return len(seen), fmt.Sprintf("%s: %+v", fault, w)
		}
	}
	return len(seen), ""
}

func (f modelFlight) key() int64 {
	k := int64(f.version)<<24 | int64(f.from)<<20 | int64(f.to)<<16 | int64(f.turn&15)<<8 | int64(f.changes)<<4
	if f.lost {
		k |= 2
	}
	if f.deleted {
		k |= 1
	}
	return k
}

func TestModelOfForgetting(t *testing.T) {
	one, two := [modelRegions]int8{1}, [modelRegions]int8{1, 0, 1}
	for _, tt := range []struct {
		name  string
		rules modelRules
		right bool
	}{
		{"a shipment is lost", modelRules{turns: 4, lost: 1, writes: one}, true},
		{"two regions write", modelRules{turns: 4, writes: two}, true},
		{"disks of the region that deletes go back", modelRules{turns: 4, disks: away, back: 0, writes: one}, true},
		{"disks of the region that wrote go back", modelRules{turns: 4, disks: away, back: 1, writes: one}, true},
		{"disks of a region that writes go back", modelRules{turns: 4, disks: away, back: 2, writes: two}, true},
		{"a region is put back", modelRules{turns: 4, disks: copied, back: 2, writes: one}, true},
		{"the region that wrote is put back", modelRules{turns: 4, disks: copied, back: 1, writes: one}, true},
		{"the region that deletes is put back", modelRules{turns: 4, disks: copied, back: 0, writes: one}, true},
		{"too early", modelRules{turns: 1, writes: one}, false},
		{"old states are taken for new ones", modelRules{turns: 4, blind: true, lost: 1, writes: one}, false},
		{"a region that is being filled is not waited for", modelRules{turns: 4, hasty: true, disks: copied, back: 2, writes: one}, false},
		{"old states are taken for deleted", modelRules{turns: 4, bury: true, disks: away, back: 2, writes: two}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			worlds, fault := explore(tt.rules)
			t.Logf("%d worlds %s", worlds, fault)
			if tt.right != (fault == "") {
				t.Errorf("found %q", fault)
			}
		})
	}
}
