package node_test

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// A running node repairs its segments, but stops for damage to logIdentity.
const firstSegment, logIdentity = "log/0000000001.log", "log/identity"

// path returns the last file of a node that matches a pattern.
func (r *region) path(id cluster.NodeID, pattern string) string {
	r.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(r.dirs[id], pattern))
	if len(paths) == 0 {
		r.t.Fatalf("node %s has no file %s", id, pattern)
	}
	return paths[len(paths)-1]
}

// flipBit changes a bit near the beginning of a file. In a log segment it changes the last frame, which
// no later one makes up for. A second call restores it.
func (r *region) flipBit(id cluster.NodeID, pattern string) string {
	r.t.Helper()
	path := r.path(id, pattern)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	clustertest.Must(r.t, err)
	defer f.Close()
	b, err := os.ReadFile(path)
	clustertest.Must(r.t, err)
	at := min(70, len(b)-1)
	if filepath.Ext(path) == ".log" {
		at = bytes.LastIndex(b, []byte("RTfr")) + 30
	} else if filepath.Ext(path) == ".sst" {
		at = 0 // some other changes of a compressed block decode to the same bytes
	}
	_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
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

func (r *region) finding(id cluster.NodeID) (last finding.Finding) {
	for _, f := range r.nodes[id].StatusCollector.Local().Integrity.Findings {
		if f.Kind == finding.DamagedFile {
			last = f
		}
	}
	return last
}

func (r *region) awaitFinding(id cluster.NodeID, state finding.RepairState) finding.Finding {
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
func (r *region) repair(id cluster.NodeID) finding.Finding {
	r.t.Helper()
	r.admitted(id, r.standIn(id, 3), 30*time.Second)
	r.start(3, id)
	f := r.awaitFinding(id, finding.Repaired)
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

// kill leaves a node's files as they are at this moment.
func (r *region) kill(id cluster.NodeID) {
	image := r.t.TempDir()
	synctest.Wait()
	clustertest.Must(r.t, sparse.CopyDir(image, r.dirs[id]))
	r.stop(id)
	r.dirs[id] = image
}
