package machine

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// TestTimeNeverGoesBack changes to a leader whose clock is behind, after entries
// that made no version.
func TestTimeNeverGoesBack(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionWallTime
	r.must(consumer(command.Register, "index", 0, ""))
	r.now, r.wall = hlc.FromMillis(6000), 6000
	r.must(del("nothing"))
	r.now, r.wall = hlc.FromMillis(1000), 1000
	if res := r.must(put("a")); res.Version.Time < hlc.FromMillis(6000) {
		t.Errorf("the next leader's put has version %v", res.Version)
	}
	r.reopen()
	m := r.p.Meta()
	if m.WallMillis != 6000 || m.MaxTime < hlc.FromMillis(6000) {
		t.Errorf("the partition's time is %d, MaxTime %v", m.WallMillis, m.MaxTime)
	}
	changes, err := r.p.Changes(0, 10)
	if err != nil || len(changes) != 1 || changes[0].TimeMillis != 6000 {
		t.Errorf("the change log has %+v, %v", changes, err)
	}
	// A hybrid time behind the wall time comes from a clock other than the leader's.
	r.now, r.wall = hlc.FromMillis(10), 7000
	if res := r.must(put("a", "n", 1)); res.Version.Time != hlc.FromMillis(7000) {
		t.Errorf("at 7000 ms the version is %v", res.Version)
	}
	r.wall = 1 << 62
	if res := r.must(put("a", "n", 2)); res.Version.Time != maxTime {
		t.Errorf("at the end of time the version is %v", res.Version)
	}
}

// TestFormatsFollowTheClusterVersion checks that a peer at cluster version 1 can read all stored data until the first entry
// of the next version, and that version 1 entries keep their meaning afterwards.
func TestFormatsFollowTheClusterVersion(t *testing.T) {
	r := newRig(t)
	r.must(put("a"))
	if meta := r.metaBytes(); meta[0] != 1 {
		t.Errorf("meta has format %d before the level is raised", meta[0])
	}
	r.level, r.wall = command.V2, 9000
	r.do()
	if meta := r.metaBytes(); meta[0] != 2 {
		t.Errorf("meta has format %d after the level was raised", meta[0])
	}
	// An entry of cluster version 1 has no wall time, and gets none.
	r.level, r.now = command.V1, hlc.FromMillis(2000)
	if res := r.must(put("b")); res.Version.Time != hlc.FromMillis(2000) {
		t.Errorf("version is %v", res.Version)
	}
	if m := r.p.Meta(); m.ClusterVersion != command.V2 || m.WallMillis != 9000 {
		t.Errorf("%+v", m)
	}
}

func (r *rig) metaBytes() []byte {
	r.Helper()
	b, err := r.p.engine.Get(layout.MetaKey(r.p.ks, r.p.group))
	if err != nil {
		r.Fatal(err)
	}
	return b
}

// Skipping or rejecting an entry of an unknown cluster version would make the peer diverge.
func TestUnknownRulesStopThePartition(t *testing.T) {
	r := newRig(t)
	e := r.entry(put("a"))
	e.Data[0] = 200
	if _, err := r.p.Apply([]Entry{e}); err == nil || !strings.Contains(err.Error(), "newer than this binary") {
		t.Errorf("got %v", err)
	}
	if _, err := r.p.Get([]byte("a")); err == nil {
		t.Error("the partition goes on")
	}
	newer := layout.Meta{Group: 7, ClusterVersion: command.NewestVersion + 1}
	if _, err := Create(r.p.engine, 2, newer, home); storage.KindOf(err) != storage.Internal || !strings.Contains(err.Error(), "newer than this binary") {
		t.Errorf("a partition by newer rules: %v", err)
	}
}

// TestWritesThatChangeNothing checks that in a table with replicas, a write that changes nothing gets a version and
// is replicated. The change log marks it as having no stream record.
func TestWritesThatChangeNothing(t *testing.T) {
	for _, tt := range []struct {
		name     string
		c        command.Command
		restates bool
		same     bool // in the log
	}{
		{"put of what is there", put("a", "v", "a"), true, true},
		{"put that holds, of what is there", when(put("a", "v", "a"), "v = :a"), true, true},
		{"update to what is there", update("a", "SET v = :a"), true, true},
		{"update of nothing", update("a", ""), true, true},
		{"delete of what never was", del("b"), true, true},
		{"delete of what is deleted", del("gone"), true, true},
		{"merge of what is there", merge("a", at(5000, "us"), "v", "a"), true, true},
		{"merge of a deletion of what is deleted", mergeDelete("gone", at(5000, "us")), true, true},
		{"put of something else", put("a", "v", "b"), true, false},
		{"merge of something else", merge("a", at(5000, "us"), "v", "b"), true, false},
		{"put over a tombstone", put("gone"), true, false},
		{"put that does not hold", when(put("a", "v", "a"), "v = :b"), false, false},
		{"delete that does not hold", when(del("b"), "attribute_exists(pk)"), false, false},
		{"update that would create nothing", update("b", "REMOVE v"), false, false},
		{"check", transact(check("a", "v = :a")), false, false},
	} {
		for _, priors := range []bool{false, true} {
			r := newRig(t)
			r.level, r.priors = command.V2, priors
			r.must(consumer(command.Register, "region:us", 0, ""))
			r.do(put("a", "v", "a"), put("gone"), del("gone"))
			key := tt.c.Key
			if key == nil {
				key = []byte("a")
			}
			before, head := r.get(string(key)), r.p.Meta().NextSeq-1
			r.now += 100
			res := r.do(tt.c)[0]
			after := r.get(string(key))
			if res.Applied != tt.restates || after.Version.Newer(before.Version) != tt.restates {
				t.Errorf("%s, priors %t: %+v; version was %v, is %v", tt.name, priors, res, before.Version, after.Version)
			}
			changes, err := r.p.Changes(head, 10)
			if err != nil || (len(changes) == 1) != tt.restates {
				t.Errorf("%s, priors %t: logged %+v, %v", tt.name, priors, changes, err)
				continue
			}
			if tt.restates && (changes[0].Same != tt.same || changes[0].Version != after.Version) {
				t.Errorf("%s, priors %t: logged %+v", tt.name, priors, changes[0])
			}
			checkMeta(t, r.p)
		}
	}
}

// TestWithoutReplicasNothingIsRestated checks that such a write costs nothing in a regional table, or in an entry
// of cluster version 1.
func TestWithoutReplicasNothingIsRestated(t *testing.T) {
	for name, begin := range map[string]func(r *rig){
		"an index": func(r *rig) {
			r.level = command.V2
			r.must(consumer(command.Register, "index", 0, ""))
		},
		"cluster version 1": func(r *rig) { r.must(consumer(command.Register, "region:us", 0, "")) },
	} {
		r := newRig(t)
		begin(r)
		first := r.must(put("a"))
		r.now += 100
		if res := r.must(put("a")); res.Applied || res.Version != first.Version {
			t.Errorf("%s: %+v", name, res)
		}
		if r.must(del("b")); r.get("b").Tombstone || r.p.Meta().NextSeq != 2 {
			t.Errorf("%s: the delete of nothing left a trace", name)
		}
	}
}

func forgetting(key string, v hlc.Version) command.Command {
	return command.Command{Kind: command.Forget, Key: []byte(key), Version: v}
}

// TestForget removes a tombstone, once no region needs it, and nothing else.
func TestForget(t *testing.T) {
	for _, priors := range []bool{false, true} {
		r := newRig(t)
		r.level, r.priors = command.VersionTombstoneRemoval, priors
		r.must(consumer(command.Register, "region:us", 0, ""))
		r.do(put("a"), put("gone"), del("gone"))
		there, gone := r.get("a").Version, r.get("gone").Version
		if res := r.must(forgetting("gone", gone)); res.Applied {
			t.Error("a tombstone was removed that another region needs")
		}
		r.must(consumer(command.Remove, "region:us", 0, ""))
		r.must(consumer(command.Register, "index", 0, ""))
		for name, c := range map[string]command.Command{
			"an item": forgetting("a", there), "nothing": forgetting("b", there),
			"another deletion": forgetting("gone", at(1, "us")),
		} {
			if res := r.must(c); res.Applied {
				t.Errorf("%s was forgotten", name)
			}
		}
		r.level = command.V1
		if res := r.do(forgetting("gone", gone))[0]; res.Err == nil {
			t.Error("an entry of cluster version 1 has the command")
		}
		r.level = command.VersionTombstoneRemoval
		head := r.p.Meta().NextSeq
		if res := r.must(forgetting("gone", gone)); !res.Applied {
			t.Errorf("got %+v", res)
		}
		m := r.p.Meta()
		if s := r.get("gone"); s.Tombstone || m.Tombstones != 0 || m.NextSeq != head || m.GCFloor < gone.Time {
			t.Errorf("afterwards %+v, %+v", s, m)
		}
		checkMeta(t, r.p)
		// The next version is newer than the collected tombstone.
		if res := r.must(put("gone")); !res.Version.Newer(gone) {
			t.Errorf("the next version is %v after %v", res.Version, gone)
		}
	}
}
