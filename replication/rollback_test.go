package replication_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// execute applies a command in the partition of a region that holds a key.
func (w *world) execute(name string, k item.Item, cmd command.Command) command.Result {
	w.t.Helper()
	t, _ := w.regions[name].table()
	var err error
	if cmd.Key, err = t.EncodeKey(k); err != nil {
		w.t.Fatal(err)
	}
	result, err := w.regions[name].partition(t.Find(cmd.Key).Group).execute(&cmd)
	if err != nil {
		w.t.Fatal(err)
	}
	return result
}

// isolate cuts a region off from all others, or reconnects it.
func (w *world) isolate(name string, cut bool) {
	for _, other := range w.names {
		if other != name {
			w.wan.cut(name, other, cut)
			w.wan.reset(name, other)
		}
	}
}

// expectNoRefill reconnects a region, and fails if any region is then declared rolled back.
func (w *world) expectNoRefill(name string) {
	w.t.Helper()
	before, _ := w.regions[name].table()
	w.isolate(name, false)
	w.pass(30 * time.Second)
	if after, _ := w.regions[name].table(); after.Global.ReplicaSetID() != before.Global.ReplicaSetID() {
		w.t.Fatalf("a healthy region was declared rolled back:\n%s", w.describe())
	}
	w.converged()
}

func TestWriteAfterTombstoneGCIsNoRollback(t *testing.T) {
	for _, tt := range []struct{ name, writer, deleter, again string }{
		{"deleted here", "amber", "amber", "v"},
		{"deleted elsewhere", "amber", "birch", "v"},
		{"written and deleted elsewhere", "birch", "cedar", "v"},
		{"deleted twice", "amber", "amber", ""},
		{"deleted by TTL", "amber", "", "v"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.found(three...)
				k := key("lock", time.Now().Unix())
				w.write(tt.writer, k, "v")
				w.converged()
				if tt.deleter != "" {
					w.write(tt.deleter, k, "")
				} else {
					w.execute("cedar", k, command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, TTLAttribute: "line"}})
					w.note(k, state{version: w.execute("cedar", k, command.Command{Kind: command.Tend}).Version, tombstone: true})
				}
				w.converged()
				w.await("tombstones are collected", w.allCollected)
				w.isolate("amber", true)
				w.write("amber", k, tt.again)
				w.expectNoRefill("amber")
			}, fastGC, withoutCheckpoints)
		})
	}
}

// The only evidence is an item that was acknowledged before a tombstone GC round began, and is
// overwritten while the region is down.
func TestRollbackIsDetectedByAnOverwrittenItem(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		copied, joined := w.regions["birch"].backup(), w.member("amber", "birch").Version
		hot := key("hot", 0)
		w.write("amber", hot, "acknowledged")
		for i := range int64(8) {
			w.converged()
			w.write("amber", key("deleted", i), "")
		}
		w.converged()
		w.isolate("birch", true)
		w.execute("amber", hot, command.Command{Kind: command.Turn, Turn: 1})
		w.write("amber", hot, "overwritten")
		w.restoreBackup("birch", copied)
		w.isolate("birch", false)
		w.pass(time.Minute)
		if w.member("amber", "birch").Version == joined {
			t.Error("the rollback was not detected")
		}
	}, withoutCheckpoints)
}
