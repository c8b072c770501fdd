package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

func beginning(turn uint64) command.Command { return command.Command{Kind: command.Turn, Turn: turn} }

// pass lets a second pass.
func (r *rig) pass() {
	r.now += hlc.FromMillis(1000)
	r.wall = r.now.Millis()
}

// readIn returns a Merge that was read in a given round.
func readIn(turn uint64, c command.Command) command.Command {
	c.Turn = turn
	return c
}

// A tombstone can be collected in the fourth round after it was stored, unless a round was skipped.
func TestTombstoneGCRounds(t *testing.T) {
	for _, tt := range []struct {
		name  string
		turns []uint64
		goes  bool
	}{
		{"too few", []uint64{10, 11, 12}, false},
		{"enough", []uint64{10, 11, 12, 13}, true},
		{"one comes again", []uint64{10, 11, 11, 10, 12, 13}, true},
		{"one is missing", []uint64{10, 11, 13, 14, 15}, false},
		{"counted anew", []uint64{10, 11, 13, 14, 15, 16}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.level = command.VersionTombstoneGC
			r.must(consumer(command.Register, "region:us", 0, ""))
			r.do(put("gone"), del("gone"))
			gone := r.get("gone").Version
			r.pass()
			for _, n := range tt.turns {
				r.must(beginning(n))
				r.pass()
			}
			r.do(put("late"), del("late"))
			if res := r.must(forgetting("gone", gone)); res.Applied != tt.goes {
				t.Errorf("forgotten: %v, of %+v", res.Applied, r.p.Meta().GCRounds)
			}
			if res := r.must(forgetting("late", r.get("late").Version)); res.Applied {
				t.Error("a deletion was forgotten that others may lack")
			}
			checkMeta(t, r.p)
		})
	}
}

// A merge that was read before a collected tombstone reached all regions is rejected.
func TestStaleMerges(t *testing.T) {
	for _, priors := range []bool{false, true} {
		r := newRig(t)
		r.level, r.priors = command.VersionTombstoneGC, priors
		r.must(consumer(command.Register, "region:us", 0, ""))
		r.do(put("gone"), put("there"))
		before := r.get("gone").Version
		r.do(del("gone"))
		gone := r.get("gone").Version
		for n := range uint64(4) {
			r.pass()
			r.must(beginning(10 + n))
		}
		if res := r.must(forgetting("gone", gone)); !res.Applied {
			t.Fatal("nothing is forgotten")
		}
		old := hlc.Version{Time: before.Time, Region: "us"}
		for name, c := range map[string]command.Command{
			"an item":     merge("gone", old, "n", 1),
			"a deletion":  {Kind: command.Merge, Key: []byte("gone"), Version: gone},
			"a newer one": merge("there", at(r.now.Millis()+5000, "us"), "n", 1),
		} {
			before := r.get(string(c.Key))
			if res := r.do(readIn(11, c))[0]; storage.KindOf(res.Err) != storage.Unavailable || res.Applied {
				t.Errorf("%s of an old turn: %+v", name, res)
			}
			if after := r.get(string(c.Key)); after.Version != before.Version || after.Exists != before.Exists {
				t.Errorf("%s of an old turn has made %+v of %+v", name, after, before)
			}
		}
		if res := r.must(readIn(11, merge("there", hlc.Version{Time: 1, Region: "us"}, "n", 1))); res.Applied {
			t.Error("an older state has won")
		}
		if res := r.must(put("gone")); !res.Version.Newer(gone) {
			t.Errorf("what is written next has %v after %v", res.Version, gone)
		}
		// A merge from a recent round, or from a sender without rounds, is accepted.
		for _, c := range []command.Command{readIn(12, merge("c", old, "n", 1)), merge("d", old, "n", 1)} {
			if r.must(c); !r.get(string(c.Key)).Exists {
				t.Errorf("%s is not there", c.Key)
			}
		}
		checkMeta(t, r.p)
	}
}
