package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/noise"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// largeEntry makes a frame that is recognizable by its size, also if it is encrypted. It is random, so it is not compressed.
var largeEntry = noise.Text(0, 24_000)

// damageLargeEntry zeroes a sector of the log entry that holds largeEntry.
func (r *region) damageLargeEntry(id cluster.NodeID) string {
	r.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(r.dirs[id], "log/0*.log"))
	for _, path := range paths {
		b, err := os.ReadFile(path)
		clustertest.Must(r.t, err)
		at := 0
		for frame := range bytes.SplitAfterSeq(bytes.TrimRight(b, "\x00"), []byte("RTfr")) {
			if at += len(frame); len(frame) > len(largeEntry) {
				f, err := os.OpenFile(path, os.O_WRONLY, 0)
				clustertest.Must(r.t, err)
				_, err = f.WriteAt(make([]byte, 512), int64(at-len(frame)/2))
				clustertest.Must(r.t, err)
				clustertest.Must(r.t, f.Close())
				return path
			}
		}
	}
	r.t.Fatalf("node %s has no large entry", id)
	return ""
}

func TestDamageToACoveredEntryOfASingleNode(t *testing.T) {
	for _, keys := range [][]seal.Key{nil, {{1}}} {
		withSingleNode(t, keys, func(r *region) {
			for _, stop := range []func(cluster.NodeID){r.stop, r.kill, nil} {
				r.put("a", "orders", "large", largeEntry)
				clustertest.Must(r.t, r.nodes["a"].Host().Checkpoint(r.t.Context()))
				if stop != nil {
					stop("a")
				}
				path := r.damageLargeEntry("a")
				if stop == nil {
					_, _, err := r.nodes["a"].ScrubFiles(r.t.Context())
					clustertest.Must(r.t, err)
				} else {
					found, err := node.VerifyDir(r.t.Context(), r.disk("a"), nil)
					if err != nil || len(found) != 1 || !strings.Contains(found[0].Remedy, "without a rebuild") {
						r.t.Errorf("VerifyDir reports %+v, %v", found, err)
					}
					r.start(1, "a")
				}
				r.await("the repair", func() bool { return r.finding("a").File == path })
				if r.finding("a").State != finding.Repaired || r.get("a", "orders", "large") != largeEntry {
					r.t.Errorf("the item is lost, or the finding is wrong: %+v", r.finding("a"))
				}
			}
			if r.stop("a"); len(r.verifyDir("a")) > 0 {
				r.t.Errorf("still damaged: %v", r.verifyDir("a"))
			}
		})
	}
}

// The log says that the entry was applied, but the state on disk does not have it.
func TestDamageToAnEntryBeyondTheCheckpoint(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.stop("a")
		state := r.path("a", "state")
		clustertest.Must(r.t, os.CopyFS(state+".old", os.DirFS(state)))
		r.start(1, "a")
		r.put("a", "orders", "large", largeEntry)
		r.stop("a")
		clustertest.Must(r.t, os.RemoveAll(state))
		clustertest.Must(r.t, os.Rename(state+".old", state))
		path := r.damageLargeEntry("a")
		ended := r.standIn("a", 1)
		time.Sleep(time.Minute)
		if f := r.finding("a"); len(ended) > 0 || f.File != path || f.State != finding.Blocked || statError(path) != nil {
			r.t.Errorf("the finding is %+v, restarts: %d", f, len(ended))
		}
	})
}

func TestAFollowerNeedsADamagedEntry(t *testing.T) {
	for _, last := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRegion(t)
			defer r.stopAll()
			r.configure = func(c *node.Config) { c.MemoryBudget, c.LogSegmentBytes, c.LogCacheBytes = 32<<20, 256<<10, 1 }
			r.start(3, abc...)
			r.table("a", "orders")
			r.stop("c")
			time.Sleep(5 * time.Second)
			if r.put("a", "orders", "large", largeEntry); !last {
				r.put("a", "orders", "k", "v")
			}
			time.Sleep(11 * time.Second)
			r.damageLargeEntry("a")
			r.damageLargeEntry("b")
			r.start(3, "c")
			r.await("the leader's repair", func() bool {
				return r.finding("a").State == finding.Repaired || r.finding("b").State == finding.Repaired
			})
			r.stop("a")
			time.Sleep(5 * time.Second)
			r.put("c", "orders", "k", "later") // the quorum needs c
			if r.get("c", "orders", "large") != largeEntry {
				t.Error("the item is lost")
			}
		})
	}
}
