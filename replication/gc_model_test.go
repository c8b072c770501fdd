package replication_test

import (
	"fmt"
	"slices"
	"testing"
)

// This file model-checks tombstone GC (globaltable/gc_rounds.go). Three regions have one
// partition with one item each. The model explores every interleaving of writes,
// replication, GC rounds, collection, and a disk rollback or a split in one region.

const modelRegions = 3

// modelVersion is a time and a region. 0 is no version.
type modelVersion uint8

func versionAt(time int, region int) modelVersion { return modelVersion(time*4 + region + 1) }
func (v modelVersion) time() int                  { return int(v-1) / 4 }
func (v modelVersion) region() int                { return int(v-1) % 4 }

// modelState is the item's state. Version 0 means absent.
type modelState struct {
	version modelVersion
	deleted bool
}

// modelRegion is a region's partition.
type modelRegion struct {
	modelState
	came  int8 // the round in which the tombstone arrived
	floor int8 // the highest timestamp of a collected tombstone
	// round is the latest round in the log, and done the latest whose earlier changes all regions have.
	round, done int8
	forgot      int8 // states read in an earlier round are stale
	// changes counts all changes, marked those before the round, and acked those that each
	// region has acknowledged (-1 during a backfill).
	changes, marked int8
	acked           [modelRegions]int8
}

// modelFlight is a batch in flight. A lost batch still arrives, after its sender has given
// up on it.
type modelFlight struct {
	modelState
	from, to int8
	round    int8
	changes  int8
	lost     bool
}

// modelStage is the stage of a region's disk rollback.
type modelStage int8

const (
	whole       modelStage = iota
	away                   // a peer with the state in left is down
	rolledBack             // the others are rolled back to it; an up-to-date peer is down
	over                   // all peers are up again
	copied                 // left is a copy of all disks
	restored               // that copy was restored
	backfilling            // the region has rejoined and is being backfilled
)

type modelWorld struct {
	regions [modelRegions]modelRegion
	flights [3]modelFlight // in use if they have a version; sorted
	lost    int8           // how many more may get lost
	writes  [modelRegions]int8
	newest  modelState // the state that all must converge on

	stage modelStage
	left  modelRegion
	ahead modelState // the state of the up-to-date peer

	split modelSplitStage
}

// modelRules selects a scenario, and the rules that a negative control disables.
type modelRules struct {
	// rounds is how many rounds must begin after a tombstone arrives before it is collected.
	rounds int8
	// blind accepts stale states. bury treats them as deleted, and requires all peers at the
	// start of a round instead of its end.
	blind, bury bool
	// ignoreBackfill continues rounds and collection during a backfill.
	ignoreBackfill bool
	// lost limits lost batches, and writes the writes per region. The first region deletes.
	lost   int8
	writes [modelRegions]int8
	// disks is the first rollback stage of the region with index back.
	disks modelStage
	back  int
	// split lets the partition of one region split.
	split modelSplit
}

func (w *modelWorld) change(i int, s modelState) {
	r := &w.regions[i]
	r.modelState, r.came = s, 0
	if s.deleted {
		r.came = r.round
	}
	r.changes++
}

// held reports whether all peers of a region have its latest round and, with since, all
// later changes.
func (w *modelWorld) held(i int, since bool, rules modelRules) bool {
	r := &w.regions[i]
	switch {
	case i != rules.back:
		return true
	case w.stage == away:
		return w.left.round == r.round && (!since || w.left.changes == r.changes)
	}
	return w.stage != rolledBack
}

// behind reports whether a rolled-back region has yet to catch up.
func (w *modelWorld) behind(i int, rules modelRules) bool {
	return i == rules.back && (w.stage == restored || w.stage == backfilling)
}

// inFlight reports whether a region waits for another one's response.
func (w *modelWorld) inFlight(from, to int) bool {
	return slices.ContainsFunc(w.flights[:], func(f modelFlight) bool {
		return f.version != 0 && !f.lost && int(f.from) == from && int(f.to) == to
	})
}

// settle takes the steps whose timing does not matter: skipping changes that a region need
// not send, and completing a round.
func (w *modelWorld) settle(rules modelRules) {
	for i := range w.regions {
		r := &w.regions[i]
		passed := r.round > r.done && (rules.bury || w.held(i, false, rules))
		for j := range r.acked {
			again := r.acked[j] < 0 && (r.version.region() == j || r.deleted)
			if j == i || (r.version == 0 || r.version.region() != i && !again) && !w.inFlight(i, j) {
				r.acked[j] = r.changes
			}
			passed = passed && r.acked[j] >= r.marked
		}
		if w.roundDelivered(i, passed, rules) {
			r.done = r.round
		}
		if r.done >= r.round {
			r.marked = 0
		}
	}
	w.normalize(rules)
}

// normalize clears counters that no longer matter, so that equivalent states are equal.
func (w *modelWorld) normalize(rules modelRules) {
	for i := range w.regions {
		r := &w.regions[i]
		if i == rules.back && w.left != (modelRegion{}) || r.done < r.round {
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

// deliver merges a batch as a partition does, and reports whether it was refused.
func (w *modelWorld) deliver(f modelFlight, rules modelRules) (refused bool) {
	r := &w.regions[f.to]
	newer, old := f.version > r.version, f.round < r.forgot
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

// next calls add for each successor state, and returns any violation.
func (w modelWorld) next(rules modelRules, add func(modelWorld)) (fault string) {
	for i := range modelRegions {
		w.act(i, rules, add)
	}
	w.diskFault(rules, add)
	w.splitStep(rules, add)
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

// act generates a region's local steps.
func (w modelWorld) act(i int, rules modelRules, add func(modelWorld)) {
	r := w.regions[i]
	// To limit the state space, the rolled-back region writes only once its fault has begun.
	if w.writes[i] > 0 && (i == 0 || i != rules.back || w.stage != whole) {
		after := w
		after.writes[i]--
		time := max(int(r.floor)+2, 1)
		if r.version != 0 {
			time = max(time, r.version.time()+2)
		}
		if i == rules.back && w.newest.version != 0 {
			time = max(time, w.newest.version.time()+1) // its clock was not rolled back
		}
		s := modelState{versionAt(time, i), i == 0}
		after.change(i, s)
		if s.version > after.newest.version {
			after.newest = s
		}
		add(after)
	}
	w.ship(i, add)
	lacks, filling := i == rules.back && w.stage == restored, w.stage == backfilling && !rules.ignoreBackfill
	begins := !w.unlisted(i, rules) && !lacks && !filling && r.round < rules.rounds+1 && (!rules.bury || w.held(i, true, rules))
	for _, other := range w.regions {
		begins = begins && other.done >= r.round
	}
	if begins {
		after := w
		a := &after.regions[i]
		a.round++
		a.marked = a.changes
		add(after)
	}
	if r.deleted && r.came+rules.rounds <= r.round && !filling {
		after := w
		a := &after.regions[i]
		a.floor = max(a.floor, int8(r.version.time()))
		a.modelState, a.came = modelState{}, 0
		a.forgot = r.round - 1
		add(after)
	}
}

// ship sends the newest state.
func (w modelWorld) ship(i int, add func(modelWorld)) {
	r := w.regions[i]
	for j := range modelRegions {
		if j == i || r.acked[j] == r.changes || w.inFlight(i, j) {
			continue
		}
		after := w
		for n := range after.flights {
			if after.flights[n].version == 0 {
				after.flights[n] = modelFlight{r.modelState, int8(i), int8(j), r.round, r.changes, false}
				add(after)
				break
			}
		}
	}
}

// diskFault generates the steps of a disk rollback.
func (w modelWorld) diskFault(rules modelRules, add func(modelWorld)) {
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
		back.stage, back.ahead = rolledBack, b.modelState
		back.rollBack(rules.back)
		add(back)
		w.stage, w.left = over, modelRegion{}
	case rolledBack:
		if w.ahead.version > b.version {
			w.change(rules.back, w.ahead)
		}
		w.stage, w.ahead = over, modelState{}
	case copied:
		w.stage = restored
		w.rollBack(rules.back)
	case restored:
		w.stage = backfilling
		w.rejoin(rules.back)
	case backfilling:
		for i, r := range w.regions {
			if i != rules.back && (r.acked[rules.back] != r.changes || w.inFlight(i, rules.back)) {
				return
			}
		}
		w.stage = over
		w.renumberRounds(rules)
	default:
		return
	}
	add(w)
}

// rollBack restores a region's earlier state. The others keep their record of its rounds.
func (w *modelWorld) rollBack(i int) {
	w.left.done = w.regions[i].done
	w.regions[i], w.left = w.left, modelRegion{}
	for n := range w.flights {
		if int(w.flights[n].from) == i {
			w.flights[n].lost = true
		}
	}
}

// rejoin gives a region a new membership, so the others backfill it. Writes that only it
// had are lost, because batches from its old membership are refused.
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

// renumberRounds restarts the numbering above all earlier rounds.
func (w *modelWorld) renumberRounds(rules modelRules) {
	for j := range w.regions {
		if j != rules.back {
			w.regions[rules.back].acked[j] = -1
		}
	}
	before := rules.rounds + 2
	for i := range w.regions {
		r := &w.regions[i]
		if r.deleted && r.came+rules.rounds <= r.round {
			r.came = -rules.rounds
		} else {
			r.came = 0
		}
		r.round, r.done, r.forgot, r.marked = 0, 0, r.forgot-before, r.changes
	}
	for n := range w.flights {
		if f := &w.flights[n]; f.version != 0 {
			f.round -= before
			f.lost = f.lost || int(f.from) == rules.back
		}
	}
}

// violation checks a state that has no batches in flight.
func (w *modelWorld) violation(rules modelRules) string {
	for i, r := range w.regions {
		for j, acked := range r.acked {
			if j != i && acked != r.changes {
				return ""
			}
		}
	}
	if w.flights != ([3]modelFlight{}) || w.stage == rolledBack || w.stage == restored || w.stage == backfilling {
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

// explore visits all reachable states and returns the first violation.
func explore(rules modelRules) (worlds int, fault string) {
	start := modelWorld{lost: rules.lost, writes: rules.writes}
	// The item was written in region 1 and replicated to region 0.
	start.newest.version = versionAt(1, 1)
	start.regions[0].modelState, start.regions[1].modelState = start.newest, start.newest
	start.regions[1].changes, start.regions[1].acked[0] = 1, 1
	seen := map[modelWorld]bool{start: true}
	todo := []modelWorld{start}
	for len(todo) > 0 {
		w := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if fault := w.violation(rules); fault != "" {
			return len(seen), fmt.Sprintf("%s: %+v", fault, w)
		}
		final := true
		fault := w.next(rules, func(after modelWorld) {
			final = false
			after.settle(rules)
			slices.SortFunc(after.flights[:], func(a, b modelFlight) int {
				return int(b.key() - a.key())
			})
			if !seen[after] {
				seen[after] = true
				todo = append(todo, after)
			}
		})
		if final && rules.split.enabled && !w.allRoundsDone(rules) {
			fault = "GC has stalled"
		}
		if fault != "" {
			return len(seen), fmt.Sprintf("%s: %+v", fault, w)
		}
	}
	return len(seen), ""
}

func (f modelFlight) key() int64 {
	k := int64(f.version)<<24 | int64(f.from)<<20 | int64(f.to)<<16 | int64(f.round&15)<<8 | int64(f.changes)<<4
	if f.lost {
		k |= 2
	}
	if f.deleted {
		k |= 1
	}
	return k
}

func TestTombstoneGCModel(t *testing.T) {
	one, two := [modelRegions]int8{1}, [modelRegions]int8{1, 0, 1}
	for _, tt := range []struct {
		name  string
		rules modelRules
		right bool
	}{
		{"a shipment is lost", modelRules{rounds: 4, lost: 1, writes: one}, true},
		{"two regions write", modelRules{rounds: 4, writes: two}, true},
		{"disks of the region that deletes go back", modelRules{rounds: 4, disks: away, back: 0, writes: one}, true},
		{"disks of the region that wrote go back", modelRules{rounds: 4, disks: away, back: 1, writes: one}, true},
		{"disks of a region that writes go back", modelRules{rounds: 4, disks: away, back: 2, writes: two}, true},
		{"a region is put back", modelRules{rounds: 4, disks: copied, back: 2, writes: one}, true},
		{"the region that wrote is put back", modelRules{rounds: 4, disks: copied, back: 1, writes: one}, true},
		{"the region that deletes is put back", modelRules{rounds: 4, disks: copied, back: 0, writes: one}, true},
		{"too early", modelRules{rounds: 1, writes: one}, false},
		{"old states are taken for new ones", modelRules{rounds: 4, blind: true, lost: 1, writes: one}, false},
		{"a region that is being filled is not waited for", modelRules{rounds: 4, ignoreBackfill: true, disks: copied, back: 2, writes: one}, false},
		{"old states are taken for deleted", modelRules{rounds: 4, bury: true, disks: away, back: 2, writes: two}, false},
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
