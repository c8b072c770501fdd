package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// inferred is the deletion that a search for missed deletions proposes.
func inferred(key string) command.Command {
	c := mergeDelete(key, at(9_000_000, "(deleted)"))
	c.Turn, c.Saw = InferredDeletion, []byte{}
	return c
}

// restoredRig has the item "old" from its disks and "new" from after start 2, written with a clock an hour behind.
func restoredRig(t *testing.T, clusterVersion command.ClusterVersion) *rig {
	r := newRig(t)
	r.level, r.wall, r.now = clusterVersion, 5_000_000, hlc.FromMillis(5_000_000)+7
	r.must(consumer(command.Register, "region:us", 0, ""))
	r.unconfirmedSince, r.start = r.now, 1
	r.must(put("old"))
	r.wall, r.now = 1_400_000, hlc.FromMillis(1_400_000)
	r.unconfirmedSince, r.start = r.now, 2
	r.must(put("new"))
	return r
}

func TestInferredDeletionSparesOnlyTheWritesOfThisStart(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*rig)
		spared    bool
	}{
		"nothing":            {func(*rig) {}, true},
		"the peer restarts":  {(*rig).reopen, true},
		"another leader":     {func(r *rig) { r.unconfirmedSince++ }, true},
		"an older entry":     {func(r *rig) { r.level--; r.must(put("other")); r.level++ }, true},
		"another start":      {func(r *rig) { r.start = 3 }, false},
		"a confirmed leader": {func(r *rig) { r.unconfirmedSince = 0 }, false},
		"a starting leader": {func(r *rig) {
			r.start = 0
			r.fails(inferred("new"), storage.Unavailable, "still starting")
			r.start = 2
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := restoredRig(t, command.VersionUnconfirmedWrites)
			c.meanwhile(r)
			r.do(inferred("old"), inferred("new"))
			if old, fresh := r.get("old").Exists, r.get("new").Exists; old || fresh != c.spared {
				t.Errorf("the old item exists: %t; the new one: %t, want %t", old, fresh, c.spared)
			}
		})
	}
}

// Regions would diverge if one of them ignored a tombstone that the others have.
func TestReplicatedDeletionSparesNothing(t *testing.T) {
	r, c := restoredRig(t, command.VersionUnconfirmedWrites), inferred("new")
	c.Turn = 0
	if r.must(c); r.get("new").Exists {
		t.Error("the item has survived")
	}
}

func TestUnconfirmedWritesAreNotRecordedBelowTheirVersion(t *testing.T) {
	if got := restoredRig(t, command.VersionUnconfirmedWrites-1).p.Meta().Unconfirmed; got.Start != 0 || got.After != 0 {
		t.Errorf("the partition has stored %+v", got)
	}
}
