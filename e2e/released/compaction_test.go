package released

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/internal/source"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// On a single node, each release compacts the other's files and is killed. No peer can make up for a loss.
func TestSingleNodeRollsBackAfterCompactions(t *testing.T) {
	t.Parallel()
	u := startPrevious(t, local.Options{Nodes: 1})
	n, client := u.Nodes()[0], sdk.Client(u.Regions[0])
	u.expectUpgrade(u.Regions[0], "hold", previous.clusterVersion, true)
	documents := u.createDocuments(client)
	documents.add(client, 4)
	u.replace(u.current, n)
	for _, next := range []string{u.previous, u.current} {
		documents.reviseUntilCompacted()
		must.Succeed(t, local.Kill(n))
		u.replace(next, n)
		documents.check()
		u.keptFiles()
	}
}

// keptFiles verifies the first region, and checks that no repair has hidden an unreadable file.
func (u *upgrade) keptFiles() {
	u.t.Helper()
	verify(u.ctx, u.t, u.Nodes()[0], func(v integrity.Verification) bool {
		// A group of the strong table may have no peer on this build.
		return v.GroupsCompared > 1 && !slices.ContainsFunc(v.Unchecked, func(why string) bool { return !strings.Contains(why, "its nodes run a release") })
	})
	eventually(u.ctx, u.t, "the findings of all nodes", func() error {
		status, err := u.Regions[0].Status(u.ctx)
		for _, n := range status.Nodes {
			if !n.Reachable {
				return fmt.Errorf("node %s is unreachable", n.ID)
			}
			if len(n.Integrity.Findings) > 0 {
				u.t.Fatalf("node %s reports %+v", n.ID, n.Integrity.Findings)
			}
		}
		return err
	})
}

// replaceFirstDisk empties the first node, and waits until the others have rebuilt it.
func (u *upgrade) replaceFirstDisk() {
	n := u.Nodes()[0]
	must.Succeed(u.t, n.Process().Terminate(u.ctx))
	must.Succeed(u.t, os.RemoveAll(n.Dir))
	must.Succeed(u.t, n.Restart(u.ctx))
	eventually(u.ctx, u.t, "the new peers of "+n.Name(), func() error {
		return source.Run("", u.current, "node", "safe-to-stop", u.Regions[0].Nodes[1].ID, "--endpoint", "http://"+n.Operations)
	})
	u.keptFiles()
}

// reviseUntilCompacted writes until every node of the first region has committed a compaction.
func (d documents) reviseUntilCompacted() {
	nodes, client := slices.Clone(d.Regions[0].Nodes), sdk.Client(d.Regions[0])
	before := map[*local.Node]uint64{}
	for _, n := range nodes {
		before[n] = newestCompacted(d.t, n)
	}
	for len(nodes) > 0 {
		// The delta would absorb a revision that followed within the same checkpoint.
		began := time.Now()
		d.revise(client)
		eventually(d.ctx, d.t, "a checkpoint", func() error {
			info, err := os.Stat(filepath.Join(nodes[0].Dir, "state", "CHECKPOINT"))
			if err == nil && info.ModTime().Before(began) {
				return fmt.Errorf("the last was at %v", info.ModTime())
			}
			return err
		})
		nodes = slices.DeleteFunc(nodes, func(n *local.Node) bool { return newestCompacted(d.t, n) > before[n] })
	}
	d.revise(client) // newer versions above the compacted ones, and in the WAL
}

// newestCompacted returns the highest ID of an SSTable below level 0 in a node's manifest, or 0.
func newestCompacted(t *testing.T, n *local.Node) (newest uint64) {
	f, err := os.Open(filepath.Join(n.Dir, "state", badger.ManifestFilename))
	must.Succeed(t, err)
	defer f.Close()
	manifest, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(""))
	must.Succeed(t, err)
	for id, table := range manifest.Tables {
		if table.Level > 0 {
			newest = max(newest, id)
		}
	}
	return newest
}
