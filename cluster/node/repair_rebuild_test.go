package node_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// The damaged node is encrypted, holds the catalog, has its log and state on other disks, and is the
// seed of the others, so that it has none.
func TestRepairOfEachKindOfFile(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.stop("a")
		r.dirs["a"], r.keys["a"], r.seed = r.t.TempDir(), []seal.Key{{1}}, gossipOn("b")
		for _, name := range []string{"state", "log"} {
			clustertest.Must(r.t, os.Symlink(r.t.TempDir(), filepath.Join(r.dirs["a"], name)))
		}
		r.start(3, "a")
		r.isReady("a")
		r.seed = gossipOn("a")
		flip := func(pattern string) func() string { return func() string { return r.flipBit("a", pattern) } }
		remove := func(pattern string) func() string {
			return func() string {
				path := r.path("a", pattern)
				clustertest.Must(r.t, os.Remove(path))
				return path
			}
		}
		for i, damage := range []func() string{
			flip(firstSegment), remove(firstSegment), flip("node.json"), remove("node.json"),
			flip("encryption.json"), remove("encryption.json"), remove("state/*.sst"),
		} {
			r.stop("a")
			path := damage()
			if found := r.verifyDir("a"); len(found) != 1 || filepath.Dir(found[0]) != filepath.Dir(path) && found[0] != filepath.Dir(path) {
				r.t.Errorf("after damage to %s, VerifyDir reports %v", path, found)
			}
			r.fill("b", fmt.Sprint(i))
			if f := r.repair("a"); !strings.HasPrefix(path, f.File) {
				r.t.Errorf("after damage to %s, the finding is %+v", path, f)
			}
			r.intact("a", 1, fmt.Sprint(i))
		}
		r.stop("b") // the new peers vote
		r.fill("a", "last")
		r.stop("a")
		if found := r.verifyDir("a"); len(found) > 0 {
			r.t.Errorf("after the repairs, VerifyDir reports %v", found)
		}
	})
}

func TestRepairOfALogOnItsOwnFileSystem(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		disk, configure := memfs.New(), r.configure
		r.configure = func(c *node.Config) { configure(c); c.LogFS = disk }
		r.stop("c") // and its log is gone
		r.repair("c")

		fatal := make(chan error, 1)
		r.fatal = func(_ cluster.NodeID, err error) { fatal <- err }
		r.stop("c")
		r.start(3, "c")
		clustertest.Must(r.t, disk.Flip(logIdentity, 70))
		if _, _, err := r.nodes["c"].ScrubFiles(r.t.Context()); storage.AsDamage(err) == nil {
			r.t.Fatalf("the scrub returns %v", err)
		}
		if err := <-fatal; !errors.Is(err, node.ErrRestart) {
			r.t.Fatalf("the node stops with %v", err)
		}
		r.fatal = func(cluster.NodeID, error) {}
		_ = r.nodes["c"].Close() // its log has failed
		r.admitted("c", r.standIn("c", 3), 30*time.Second)
		r.start(3, "c")
		if names, _ := disk.List("log/damaged"); len(names) == 0 {
			r.t.Error("the old log was not set aside")
		}
		if f := r.awaitFinding("c", finding.Repaired); f.File != logIdentity || !strings.Contains(f.Detail, "copies of orders") {
			r.t.Errorf("the finding is %+v", f)
		}
		if names, _ := disk.List("log/damaged"); len(names) > 0 {
			r.t.Errorf("left after the repair: %v", names)
		}
		r.intact("c", 1, "old")
	})
}

func TestRepairDuringASplit(t *testing.T) {
	for name, stall := range map[string]splitStage{"prepared": stallPrepared, "unpublished": stallUnpublished} {
		t.Run(name, func(t *testing.T) {
			withSplitRig(t, func(r *splitRig) {
				id := stall(r)
				r.stop(id)
				r.flipBit(id, firstSegment)
				ended := r.standIn(id, 3)
				time.Sleep(10 * time.Second)
				r.dropNothing()
				r.admitted(id, ended, 3*time.Minute)
				r.start(3, id)
				r.awaitFinding(id, finding.Repaired)
				r.intact(id, len(r.orders(id).Partitions), "old") // a prepared split may be canceled
			})
		})
	}
}

// stallRepair damages node c, and starts its new disk while the table's snapshot cannot reach it.
func (r *splitRig) stallRepair() {
	r.stop("c")
	r.flipBit("c", firstSegment)
	r.admitted("c", r.standIn("c", 3), 30*time.Second)
	r.drop(func(m transport.Message) bool {
		return m.To == "c" && m.Group == r.parent && m.Method != transport.Read
	})
	r.start(3, "c")
	time.Sleep(10 * time.Second)
}

func TestOldFilesOutlastAnIncompleteRebuild(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.stallRepair()
		old := r.setAside("c")
		if len(old) == 0 || r.finding("c").State != finding.Repairing {
			r.t.Fatalf("%d files are set aside, and the finding is %+v", len(old), r.finding("c"))
		}
		if g, ok := r.nodes["c"].Host().Group(r.parent); !ok || g.Machine().Meta().Items > 0 {
			r.t.Fatal("the node has no empty peer")
		}
		if got := r.read("c", "orders", "0", false); got != "old" {
			r.t.Errorf("an eventually consistent read beside an empty peer returns %q", got)
		}
		r.stop("c")
		_, err := node.Recover(r.t.Context(), r.disk("c"), func(*recovery.Assessment) error { return nil })
		clustertest.WantError(r.t, err, "has not been rebuilt completely")

		r.start(3, "c")
		r.stallRepair()
		if !maps.Equal(old, r.setAside("c")) {
			r.t.Error("damage during the rebuild has changed the files that are set aside")
		}

		r.stop("a")
		r.stop("b")
		if f := r.awaitFinding("c", finding.Blocked); !strings.Contains(f.Remedy, "start them") || !maps.Equal(old, r.setAside("c")) {
			r.t.Errorf("without the others, the finding is %+v", f)
		}
		_, k := key(r.t, r.orders("c"), "0")
		if e, err := r.nodes["c"].Router().Get(r.t.Context(), r.orders("c"), k, false); err == nil {
			r.t.Errorf("an empty peer answers an eventually consistent read with %v", e)
		}
		r.dropNothing()
		r.start(3, "a", "b")
		r.awaitFinding("c", finding.Repaired)
		r.intact("c", 1, "old")
	})
}

func TestOldFilesAreDeletedToFreeSpace(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		var free atomic.Uint64
		free.Store(100 << 30)
		configure := r.configure
		r.configure = func(c *node.Config) {
			configure(c)
			c.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: free.Load(), Total: 200 << 30}, nil }
		}
		r.stallRepair()
		if len(r.setAside("c")) == 0 {
			r.t.Fatal("no files are set aside")
		}
		free.Store(2 << 30)
		r.await("the old files to be deleted", func() bool { return statError(filepath.Join(r.dirs["c"], "damaged")) != nil })
		free.Store(100 << 20)
		r.stop("c")
		r.flipBit("c", firstSegment)
		r.admitted("c", r.standIn("c", 3), 30*time.Second)
		r.launch("c")
		synctest.Wait()
		if len(r.setAside("c")) > 0 {
			r.t.Error("a full disk keeps the old files")
		}
	})
}

func TestRebuildsEndOnAFailingDevice(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		for range 4 {
			r.stallRepair()
		}
		r.stop("c")
		r.flipBit("c", firstSegment)
		r.standIn("c", 3)
		if f := r.awaitFinding("c", finding.Blocked); !strings.Contains(f.Remedy, "Replace the storage device") {
			r.t.Errorf("the finding is %+v", f)
		}
		r.stop("c")
		r.dropNothing()
		r.repair("c")
	})
}

// The node is killed after the region has admitted its new disk, and then its files look intact.
func TestReplacedFilesAreNotUsedAgain(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.stop("c")
		r.flipBit("c", firstSegment)
		ended := r.standIn("c", 3)
		record, err := os.ReadFile(r.path("c", "damage.json"))
		clustertest.Must(r.t, err)
		r.admitted("c", ended, 30*time.Second)
		clustertest.Must(r.t, os.WriteFile(r.path("c", "damage.json"), record, 0o600))
		r.flipBit("c", firstSegment)
		r.refused("c", node.ErrRestart.Error())
		r.repair("c")
		r.intact("c", 1, "old")
	})
}
