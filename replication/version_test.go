package replication_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// outdatedNode reports a cluster version that no catalog of this release has, while outdated is set.
type outdatedNode struct {
	*node
	outdated *atomic.Bool
}

func (n outdatedNode) State() *catalog.State {
	if !n.outdated.Load() {
		return n.node.State()
	}
	s := *n.node.State()
	s.Region.Level = command.MinVersion - 1
	return &s
}

func TestReplicationPausesWithAnOutdatedRegion(t *testing.T) {
	var outdated atomic.Bool
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		w.write("amber", key("deleted", 0), "v")
		w.converged()
		table, _ := w.regions["amber"].table()
		members := table.Global.ReplicaSetID()

		outdated.Store(true)
		w.wan.reset("amber", "birch")
		w.pass(10 * time.Second)
		w.write("amber", key("deleted", 0), "")
		for _, name := range w.names {
			w.write(name, key(name, 0), "v")
		}
		w.passLong(10 * time.Minute)
		for name, other := range map[string]string{"amber": "birch", "birch": "amber"} {
			if _, ok := w.regions[name].held()[string(item.Encode(key(other, 0)))]; ok {
				t.Errorf("%s has the write of %s", name, other)
			}
		}
		if n := w.regions["amber"].tombstones(); n != 1 {
			t.Errorf("amber has %d tombstones, want 1", n)
		}
		if problem := w.tables("amber").LinkProblem("birch"); !strings.Contains(problem, "birch") || !strings.Contains(problem, "Upgrade all its nodes") {
			t.Errorf("amber reports %q", problem)
		}
		for _, leaves := range w.names {
			by := map[string]string{"amber": "birch", "birch": "amber"}[leaves]
			if err := w.deleteReplica(by, leaves); storage.KindOf(err) != storage.Unavailable {
				t.Errorf("%s deletes the replica in %s: %v", by, leaves, err)
			}
		}

		outdated.Store(false)
		w.converged()
		w.await("the tombstone is collected", w.allCollected)
		if table, _ = w.regions["amber"].table(); table.Global.ReplicaSetID() != members {
			t.Errorf("the members have changed:\n%s", w.describe())
		}
	}, fastGC, func(w *world) {
		tune := w.tune
		w.tune = func(c *config) {
			if tune(c); c.Self.Region == "birch" {
				c.Cluster = outdatedNode{c.Cluster.(*node), &outdated}
			}
		}
	})
}

func TestOldestAndNewestVersionsReplicate(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.setClusterVersion("birch", command.MinVersion)
		w.wan.reset("amber", "birch")
		w.pass(10 * time.Second)
		w.found("amber", "birch")
		for _, name := range w.names {
			w.write(name, key(name, 0), "v")
		}
		w.converged()
	})
}
