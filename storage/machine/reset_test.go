package machine

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

const (
	present    = now * 1000
	future     = present + 5*3600*1000
	leadMillis = 1000
)

func resetKey(key string) command.Command {
	return command.Command{Kind: command.ResetVersion, Key: []byte(key), Reset: command.ResetRequest{LeadMillis: leadMillis}}
}

// aheadRig returns a partition whose leader's clock is in the future. Setting wall corrects it, and
// leaves the leader's hybrid clock ahead.
func aheadRig(t *testing.T, global bool) *rig {
	r := newRig(t)
	r.level, r.wall, r.now = command.VersionVersionReset, future, hlc.FromMillis(future)
	if global {
		r.must(consumer(command.Register, "region:us", 0, ""))
	}
	return r
}

func TestResetRenewsVersionsAndNothingElse(t *testing.T) {
	r := aheadRig(t, true)
	r.must(enableStream())
	r.must(command.Command{Kind: command.Journal, Journal: &command.JournalRequest{Op: command.JournalRegister, Region: home, Name: "pitr", MaxBacklog: 1 << 20}})
	r.do(merge("item", at(future, "ap"), "v", 0), put("item", "v", 1), put("gone"), del("gone"))
	r.wall = present
	rejected := at(present+500, "us")
	r.must(merge("item", rejected, "v", 2))
	before, journal := r.p.Meta(), r.p.Journal().End

	if res := r.do(resetKey("item"), resetKey("gone"), resetKey("item"), resetKey("absent")); res[0].Seq != command.ResetClock|command.ResetRenewed ||
		res[1].Seq != command.ResetRenewed || res[2].Seq != 0 || res[3].Seq != 0 {
		t.Errorf("results: %+v", res)
	}
	it, gone := r.get("item"), r.get("gone")
	if want := at(present+leadMillis, home); it.Version != want || gone.Version != want || !want.Newer(rejected) {
		t.Errorf("versions %v and %v, want %v", it.Version, gone.Version, want)
	}
	if !it.Holds(put("item", "v", 1).Item) || !gone.Tombstone || gone.TombstoneMillis != present {
		t.Errorf("item %+v, tombstone %+v", it, gone)
	}
	for v, want := range map[hlc.Version]bool{at(present-1, "ap"): true, at(present+1, "ap"): false} {
		if seen, err := crdt.VectorCovers(it.Saw, v); seen != want || err != nil {
			t.Errorf("the vector covers %v: %v, %v", v, seen, err)
		}
	}
	changes, err := r.p.Changes(before.NextSeq-1, 10)
	if err != nil || len(changes) != 2 || changes[0].Version != it.Version || !changes[1].Tombstone {
		t.Errorf("changes: %+v, %v", changes, err)
	}
	if after := r.p.Meta(); after.NextEvent != before.NextEvent || r.p.Journal().End != journal {
		t.Error("the reset is in the stream or the journal")
	}
	if v := r.must(put("new")).Version; v != at(present, home) {
		t.Errorf("a new write has version %v", v)
	}
	if res := r.must(trimCommand(command.PurgeStream, 0)); res.Seq != r.p.Meta().NextEvent-1 {
		t.Errorf("purged %d stream records of %d", res.Seq, r.p.Meta().NextEvent-1)
	}
	checkMeta(t, r.p)
}

func TestResetLowersTheFloorOfDeletedKeys(t *testing.T) {
	r := aheadRig(t, false)
	r.do(put("a"), put("b"), del("a"))
	r.wall = present
	for _, key := range []string{"a", "b"} { // deleting b before its reset raises the floor again
		r.do(del(key))
		if res := r.must(resetKey("other")); res.Seq != command.ResetClock {
			t.Errorf("after deleting %s: %+v", key, res)
		}
		if v := r.must(put("new" + key)).Version; v.Time.Millis() != present+leadMillis {
			t.Errorf("after deleting %s, a write has version %v", key, v)
		}
	}
}

func TestFutureVersionOfAnotherRegion(t *testing.T) {
	r := aheadRig(t, true)
	r.do(merge("a", at(future, "us"), "v", 1), merge("b", at(future, "left"), "v", 1))
	r.wall = present
	renewed := merge("a", at(present-5000, "us"), "v", 2)
	r.do() // the commit clock follows the correction
	r.fails(renewed, storage.Unavailable, "reset-versions")
	if res := r.must(resetKey("a")); res.Seq&command.ResetYielded == 0 || !r.get("a").Exists {
		t.Errorf("result: %+v", res)
	}
	if !r.must(renewed).Applied {
		t.Error("the writer's later state has lost")
	}
	takeOver := resetKey("b")
	takeOver.Reset.TakeOver = true
	if v := r.must(takeOver).Version; v != at(present+leadMillis, home) {
		t.Errorf("the item of a region that has left has version %v", v)
	}
}

func TestTombstoneGCAfterReset(t *testing.T) {
	r := aheadRig(t, true)
	old := at(present-1000, "us")
	r.must(mergeDelete("old", old))
	for round := range uint64(4) {
		r.must(beginning(10 + round))
	}
	r.wall = present
	r.must(resetKey("old"))
	fresh := r.must(del("fresh")).Version
	for round := range uint64(5) {
		collected := r.do(forgetting("old", old), forgetting("fresh", fresh))
		if want := round == 4; collected[0].Applied != want || collected[1].Applied != want {
			t.Errorf("%d rounds after the reset: %+v", round, collected)
		}
		r.wall += 1000
		r.must(beginning(14 + round))
	}
}

// A peer that has restarted must delete the same tokens as one that has not.
func TestTokenTrimmingAfterReset(t *testing.T) {
	var dumps [2][]string
	for i := range dumps {
		r := aheadRig(t, false)
		r.must(tokened("early", "d", put("a")))
		r.wall += 3 * TokenWindow
		r.do()
		r.do()
		if i == 1 {
			r.reopen()
		}
		r.wall = present
		r.must(resetKey("a"))
		r.must(tokened("late", "d", put("a")))
		r.wall += 3 * TokenWindow
		r.do()
		r.do()
		dumps[i] = dump(r, r.p.engine, r.p.ks)
	}
	if !slices.Equal(dumps[0], dumps[1]) {
		t.Errorf("the peers differ:\n%s\n%s", dumps[0], dumps[1])
	}
}
