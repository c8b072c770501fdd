package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/internal/checkresult"
	"github.com/roundtabledb/roundtable/cluster/internal/clustertest"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raftlog/memfs"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const firstSegment = "log/0000000001.log"

// path returns the last file of a node that matches a pattern.
func (r *region) path(id cluster.NodeID, pattern string) string {
	r.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(r.dirs[id], pattern))
	if len(paths) == 0 {
		r.t.Fatalf("node %s has no file %s", id, pattern)
	}
	return paths[len(paths)-1]
}

// flipBit changes a bit near the beginning of a file. A second call restores it.
func (r *region) flipBit(id cluster.NodeID, pattern string) string {
	r.t.Helper()
	path := r.path(id, pattern)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	clustertest.Must(r.t, err)
	defer f.Close()
	b := []byte{0}
	_, err = f.ReadAt(b, 70)
	clustertest.Must(r.t, err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, 70)
	clustertest.Must(r.t, err)
	return path
}

// standIn opens a node whose files are damaged, and returns what its Start ends with.
func (r *region) standIn(id cluster.NodeID, expect int) <-chan error {
	r.t.Helper()
	n, err := r.open(id, expect)
	if err != nil {
		r.t.Fatalf("open node %s: %v", id, err)
	}
	if r.nodes[id] = n; n.Damage() == nil {
		r.t.Fatalf("node %s uses its damaged files", id)
	}
	ended := make(chan error, 1)
	go func() { ended <- n.Start(r.t.Context()) }()
	synctest.Wait()
	return ended
}

// admitted waits until a stand-in asks for its restart, and stops it.
func (r *region) admitted(id cluster.NodeID, ended <-chan error, within time.Duration) {
	r.t.Helper()
	select {
	case err := <-ended:
		if !errors.Is(err, node.ErrRestart) {
			r.t.Fatalf("the stand-in of node %s ends with %v", id, err)
		}
	case <-time.After(within):
		r.t.Fatalf("the new disk of node %s is not admitted after %v", id, within)
	}
	r.stop(id)
}

func (r *region) finding(id cluster.NodeID) (last node.Finding) {
	for _, f := range r.nodes[id].Status().Integrity.Findings {
		if f.Kind == node.DamagedFile {
			last = f
		}
	}
	return last
}

func (r *region) awaitFinding(id cluster.NodeID, state checkresult.RepairState) node.Finding {
	r.t.Helper()
	for end := time.Now().Add(3 * time.Minute); r.finding(id).State != state; time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("the finding of node %s is %+v, want it %s; ready: %v", id, r.finding(id), state, r.nodes[id].Ready())
		}
	}
	return r.finding(id)
}

// setAside returns the contents of a node's old files.
func (r *region) setAside(id cluster.NodeID) map[string]string {
	all := map[string]string{}
	for _, dir := range []string{"damaged", "state/damaged", "log/damaged"} {
		if dir = filepath.Join(r.dirs[id], dir); !errors.Is(statError(dir), os.ErrNotExist) {
			maps.Copy(all, files(r.t, dir))
		}
	}
	return all
}

func statError(path string) error {
	_, err := os.Stat(path)
	return err
}

// repair takes a stopped, damaged node through its repair, and returns the finding.
func (r *region) repair(id cluster.NodeID) node.Finding {
	r.t.Helper()
	r.admitted(id, r.standIn(id, 3), 30*time.Second)
	r.start(3, id)
	f := r.awaitFinding(id, node.Repaired)
	if left := r.setAside(id); len(left) > 0 {
		r.t.Errorf("%d old files are left after the repair", len(left))
	}
	return f
}

func (r *region) verifyDir(id cluster.NodeID) (damaged []string) {
	r.t.Helper()
	findings, err := node.VerifyDir(r.t.Context(), r.disk(id), func(int64) {})
	clustertest.Must(r.t, err)
	for _, f := range findings {
		damaged = append(damaged, f.File)
	}
	return damaged
}

// withSingleNode runs a test on a region of node a, which has an item.
func withSingleNode(t *testing.T, keys []seal.Key, test func(*region)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.keys["a"], r.configure = keys, func(c *node.Config) { c.MemoryBudget, c.LogSegmentBytes = 32<<20, 256<<10 }
		r.start(1, "a")
		r.table("a", "orders")
		r.put("a", "orders", "k", "v")
		test(r)
	})
}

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
		clustertest.Must(r.t, disk.Flip(firstSegment, 8*70))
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
		if f := r.awaitFinding("c", node.Repaired); f.File != firstSegment || !strings.Contains(f.Detail, "copies of orders") {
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
				r.awaitFinding(id, node.Repaired)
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
		if len(old) == 0 || r.finding("c").State != node.Repairing {
			r.t.Fatalf("%d files are set aside, and the finding is %+v", len(old), r.finding("c"))
		}
		if g, ok := r.nodes["c"].Host().Group(r.parent); !ok || g.Machine().Meta().Items > 0 {
			r.t.Fatal("the node has no empty peer")
		}
		if got := r.read("c", "orders", "0", false); got != "old" {
			r.t.Errorf("an eventually consistent read beside an empty peer returns %q", got)
		}
		r.stop("c")
		_, err := node.Recover(r.t.Context(), r.disk("c"), func(*node.Remains) error { return nil })
		clustertest.WantError(r.t, err, "has not been rebuilt completely")

		r.start(3, "c")
		r.stallRepair()
		if !maps.Equal(old, r.setAside("c")) {
			r.t.Error("damage during the rebuild has changed the files that are set aside")
		}

		r.stop("a")
		r.stop("b")
		if f := r.awaitFinding("c", node.Blocked); !strings.Contains(f.Remedy, "start them") || !maps.Equal(old, r.setAside("c")) {
			r.t.Errorf("without the others, the finding is %+v", f)
		}
		_, k := key(r.t, r.orders("c"), "0")
		if e, err := r.nodes["c"].Router().Get(r.t.Context(), r.orders("c"), k, false); err == nil {
			r.t.Errorf("an empty peer answers an eventually consistent read with %v", e)
		}
		r.dropNothing()
		r.start(3, "a", "b")
		r.awaitFinding("c", node.Repaired)
		r.intact("c", 1, "old")
	})
}

func TestOldFilesMakeRoom(t *testing.T) {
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
		if f := r.awaitFinding("c", node.Blocked); !strings.Contains(f.Remedy, "Replace the storage device") {
			r.t.Errorf("the finding is %+v", f)
		}
		r.stop("c")
		r.dropNothing()
		r.repair("c")
	})
}

func TestTheOnlyCopyStaysInPlace(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.stop("a")
		path := r.flipBit("a", firstSegment)
		before := files(r.t, r.dirs["a"])
		for range 2 {
			ended := r.standIn("a", 1)
			time.Sleep(3 * time.Minute)
			f := r.finding("a")
			if len(ended) > 0 || f.State != node.Blocked || f.File != path || !strings.Contains(f.Remedy, "backup restore") {
				r.t.Errorf("the finding is %+v", f)
			}
			clustertest.WantError(r.t, r.nodes["a"].Damage(), path+" is damaged, and cannot be repaired")
			if r.nodes["a"].Catalog().State().Revision > 0 {
				r.t.Error("the node has bootstrapped another region")
			}
			r.stop("a")
		}
		after := files(r.t, r.dirs["a"])
		if delete(after, r.path("a", "damage.json")); !maps.Equal(before, after) {
			r.t.Error("the files have changed")
		}
		_, err := node.Recover(r.t.Context(), r.disk("a"), func(*node.Remains) error { return nil })
		clustertest.WantError(r.t, err, path+" is damaged")

		r.flipBit("a", firstSegment)
		found, err := node.VerifyDir(r.t.Context(), r.disk("a"), nil)
		if err != nil || len(found) != 1 || !strings.HasPrefix(found[0].Detail, "no damage was found now") {
			r.t.Errorf("with the restored file, VerifyDir reports %+v, %v", found, err)
		}
		r.flipBit("a", "damage.json")
		r.start(1, "a")
		r.awaitFinding("a", node.Repaired)
		if got := r.get("a", "orders", "k"); got != "v" {
			r.t.Errorf("with the restored file, the item is %q", got)
		}
	})
}

// The manual's way to copy data out of a single node.
func TestSalvageOfTheOnlyCopy(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.put("a", "orders", "large", strings.Repeat("v", 20_000))
		r.stop("a")
		r.flipBit("a", "state/*.values")
		r.fatal = func(cluster.NodeID, error) {}
		r.start(1, "a")
		if _, _, err := r.nodes["a"].ScrubFiles(r.t.Context()); storage.AsDamage(err) == nil {
			r.t.Fatalf("the scrub returns %v", err)
		}
		_ = r.nodes["a"].Close() // it may report the damage again
		delete(r.nodes, "a")
		r.standIn("a", 1)
		r.stop("a")
		clustertest.Must(r.t, os.Remove(r.path("a", "damage.json")))
		r.start(1, "a")
		if got := r.get("a", "orders", "k"); got != "v" {
			r.t.Errorf("the undamaged item is %q", got)
		}
	})
}

// onLog calls a function with each line of a log.
type onLog func(line string)

func (f onLog) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}

func TestAnInterruptedVerificationIsNotRepeated(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.stop("a")
		r.flipBit("a", firstSegment)
		killed, verifications := r.t.TempDir(), 0
		r.logger = slog.New(slog.NewTextHandler(onLog(func(line string) {
			if strings.Contains(line, "verifying all files") {
				verifications++
				clustertest.Must(r.t, os.CopyFS(killed, os.DirFS(r.dirs["a"])))
			}
		}), nil))
		for _, dir := range []string{r.dirs["a"], r.dirs["a"], killed} {
			r.dirs["a"] = dir
			r.standIn("a", 1)
			r.stop("a")
		}
		if verifications != 1 {
			r.t.Errorf("the files were verified %d times", verifications)
		}
	})
}

func TestDamagedNodesWaitForAQuorum(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.stopAll()
		for _, id := range abc {
			r.flipBit(id, "node.json") // so they do not even know that the region exists
		}
		ended := map[cluster.NodeID]<-chan error{}
		for _, id := range abc {
			ended[id] = r.standIn(id, 3)
		}
		for _, id := range abc {
			if f := r.awaitFinding(id, node.Blocked); !strings.Contains(f.Remedy, "roundtable recover") || len(r.setAside(id)) > 0 {
				r.t.Errorf("the finding of node %s is %+v", id, f)
			}
		}
		for _, id := range abc[:2] {
			r.stop(id)
			r.flipBit(id, "node.json")
		}
		r.start(3, "a", "b")
		r.admitted("c", ended["c"], 2*time.Minute)
		r.start(3, "c")
		for _, id := range abc {
			r.awaitFinding(id, node.Repaired)
			r.intact(id, 1, "old")
		}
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

func TestConfigurationErrorsAreNotDamage(t *testing.T) {
	withSingleNode(t, []seal.Key{{1}}, func(r *region) {
		if _, err := node.VerifyDir(r.t.Context(), r.disk("a"), nil); !errors.Is(err, node.ErrLocked) {
			r.t.Errorf("VerifyDir of a running node returns %v", err)
		}
		r.dirs["b"] = r.dirs["a"]
		if _, err := r.open("b", 3); !errors.Is(err, node.ErrLocked) {
			r.t.Errorf("a second process opens with %v", err)
		}
		r.stop("a")
		for range 2 {
			r.keys["b"] = r.keys["a"]
			r.cannotOpen("b", "belongs to node a")
			r.keys["a"] = nil
			r.cannotOpen("a", "start the node with its key")
			r.keys["a"] = []seal.Key{{2}}
			r.cannotOpen("a", "it needs the key")
			r.keys["a"] = r.keys["b"]
			if statError(filepath.Join(r.dirs["a"], "damage.json")) != nil { // and again with real damage
				r.flipBit("a", firstSegment)
				r.standIn("a", 1)
				r.stop("a")
			}
		}
	})
}

func TestScrubRewritesSmallFiles(t *testing.T) {
	withSingleNode(t, []seal.Key{{1}}, func(r *region) {
		if read, expected, err := r.nodes["a"].ScrubFiles(r.t.Context()); err != nil || read == 0 || expected == 0 || r.finding("a").File != "" {
			r.t.Fatalf("a scrub of intact files reads %d of %d bytes: %v", read, expected, err)
		}
		for _, name := range []string{"node.json", "encryption.json", "damage.json"} {
			path := r.flipBit("a", name)
			_, _, err := r.nodes["a"].ScrubFiles(r.t.Context())
			if f := r.finding("a"); err != nil || f.File != path || f.State != node.Repaired {
				r.t.Errorf("after damage to %s, the finding is %+v: %v", name, f, err)
			}
		}
		r.stop("a")
		if found := r.verifyDir("a"); len(found) > 0 {
			r.t.Errorf("still damaged: %v", found)
		}
	})
}

// kill leaves a node's files as they are at this moment.
func (r *region) kill(id cluster.NodeID) {
	image := r.t.TempDir()
	synctest.Wait()
	clustertest.Must(r.t, os.CopyFS(image, os.DirFS(r.dirs[id])))
	r.stop(id)
	r.dirs[id] = image
}

func TestRepeatedCrashesCauseVerification(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.put("a", "orders", "large", strings.Repeat("large value ", 3000))
		clustertest.Must(r.t, r.nodes["a"].Host().Checkpoint(r.t.Context()))
		var log strings.Builder
		r.logger = slog.New(slog.NewTextHandler(&log, nil))
		for _, runs := range []time.Duration{11 * time.Minute, 0, 0} {
			r.kill("a")
			r.start(1, "a")
			time.Sleep(runs)
		}
		if r.kill("a"); strings.Contains(log.String(), "verifying all files") {
			r.t.Error("an ordinary restart verifies all files")
		}
		r.flipBit("a", "state/*.values") // which opening the store does not read
		r.standIn("a", 1)
		if f := r.finding("a"); !strings.HasSuffix(f.File, ".values") {
			r.t.Errorf("the finding is %+v", f)
		}
	})
}

// These look like an interrupted write or a new node, and would lose acknowledged writes.
func TestLostDataIsDamage(t *testing.T) {
	emptyDir := func(name string) func(*region) error {
		return func(r *region) error { return os.RemoveAll(r.path("a", name)) }
	}
	zeroEnd := func(r *region) error {
		b, err := os.ReadFile(r.path("a", firstSegment))
		clear(b[bytes.LastIndex(b, []byte("RTfr"))-100:])
		return errors.Join(err, os.WriteFile(r.path("a", firstSegment), b, 0o600))
	}
	for name, tt := range map[string]struct {
		stop   func(*region, cluster.NodeID)
		damage func(*region) error
	}{
		"no log":                     {(*region).kill, emptyDir("log")},
		"no state":                   {(*region).stop, emptyDir("state")},
		"zeroed log after a stop":    {(*region).stop, zeroEnd},
		"truncated log after a kill": {(*region).kill, func(r *region) error { return os.Truncate(r.path("a", firstSegment), 100<<10) }},
		"state from before the table": {(*region).stop, func(r *region) error {
			state := r.path("a", "state")
			clustertest.Must(r.t, os.CopyFS(state+".old", os.DirFS(state)))
			r.start(1, "a")
			r.table("a", "newer")
			r.stop("a")
			return errors.Join(os.RemoveAll(state), os.Rename(state+".old", state))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withSingleNode(t, nil, func(r *region) {
				tt.stop(r, "a")
				clustertest.Must(r.t, tt.damage(r))
				for range 2 {
					r.standIn("a", 1)
					r.stop("a")
				}
			})
		})
	}
}

func TestVerifyDirCoversEmbeddedNodes(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.stop("a")
		embedded := r.t.TempDir()
		clustertest.Must(r.t, os.CopyFS(filepath.Join(embedded, "strong"), os.DirFS(r.dirs["a"])))
		clustertest.Must(r.t, os.Symlink(embedded, filepath.Join(r.dirs["a"], node.EmbeddedDir)))
		want := []string{r.flipBit("a", "node.json"), r.flipBit("a", "state/*.sst"), r.flipBit("a", "unions/strong/"+firstSegment)}
		before := files(r.t, r.dirs["a"])
		if got := r.verifyDir("a"); fmt.Sprint(got) != fmt.Sprint(want) || !maps.Equal(before, files(r.t, r.dirs["a"])) {
			r.t.Errorf("VerifyDir reports %v, want %v and no change", got, want)
		}
		_, err := node.VerifyDir(context.Background(), node.Config{Dir: r.t.TempDir()}, nil)
		clustertest.WantError(r.t, err, "is not the data directory of a node")
	})
}
