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
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/storage/seal"
)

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
				clustertest.Must(r.t, sparse.CopyDir(killed, r.dirs["a"]))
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
			if f := r.finding("a"); err != nil || f.File != path || f.State != finding.Repaired {
				r.t.Errorf("after damage to %s, the finding is %+v: %v", name, f, err)
			}
		}
		r.stop("a")
		if found := r.verifyDir("a"); len(found) > 0 {
			r.t.Errorf("still damaged: %v", found)
		}
	})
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
		began := time.Now()
		r.start(1, "a")
		r.isReady("a")
		if f := r.awaitFinding("a", finding.Blocked); !strings.HasSuffix(f.File, ".values") || !f.Confined || time.Since(began) > time.Minute {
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
		clustertest.Must(r.t, os.Symlink(embedded, filepath.Join(r.dirs["a"], datadir.EmbeddedDir)))
		want := []string{r.flipBit("a", "node.json"), r.flipBit("a", "state/*.sst"), r.flipBit("a", "unions/strong/"+firstSegment)}
		before := files(r.t, r.dirs["a"])
		if got := r.verifyDir("a"); fmt.Sprint(got) != fmt.Sprint(want) || !maps.Equal(before, files(r.t, r.dirs["a"])) {
			r.t.Errorf("VerifyDir reports %v, want %v and no change", got, want)
		}
		_, err := node.VerifyDir(context.Background(), node.Config{Dir: r.t.TempDir()}, nil)
		clustertest.WantError(r.t, err, "is not the data directory of a node")
	})
}
