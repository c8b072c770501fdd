package node_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// forget removes facts from the identity in a data directory, as if an older version
// had written it.
func forget(t *testing.T, dir string, facts ...string) {
	t.Helper()
	path := filepath.Join(dir, "node.json")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]json.RawMessage{} // a float64 would round the process IDs, which looks like a disk rollback
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	for _, name := range append(facts, "checksum") {
		if all[name] == nil {
			t.Fatalf("%s holds no %s", path, name)
		}
		delete(all, name)
	}
	if text, err = json.Marshal(all); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestAnotherClusterName: one node is restarted with another name of the deployment than
// it has had.
func TestAnotherClusterName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		<-time.After(time.Minute)
		r.stop("c")

		r.clusters = map[cluster.NodeID]string{"c": "Roundtable"}
		if _, err := r.open("c", 3); err == nil || !strings.Contains(err.Error(), "belongs to cluster roundtable, not to cluster Roundtable") {
			t.Errorf("a directory of another cluster is opened: %v", err)
		}
		// An older version did not store the name, so the other nodes must supply it.
		forget(t, r.dirs["c"], "cluster")
		r.refused("c", "region eu belongs to cluster roundtable, but node c has --cluster Roundtable")

		delete(r.clusters, "c")
		r.start(3, "c")
		r.put("c", "orders", "k", "kept")
		<-time.After(time.Minute)
		r.stop("c")
		r.clusters["c"] = "Roundtable"
		if _, err := r.open("c", 3); err == nil {
			t.Error("the name that the other nodes have agreed with was not written down")
		}
	})
}

// TestTheFirstNodeOfAnUpgradeIsMisnamed covers the case in which no node has stored a name yet, and the majority
// has the right one.
func TestTheFirstNodeOfAnUpgradeIsMisnamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		<-time.After(time.Minute)
		r.stopAll()
		for _, dir := range r.dirs {
			forget(t, dir, "cluster")
		}
		r.start(3, "b", "c")
		r.clusters = map[cluster.NodeID]string{"a": "Roundtable"}
		r.refused("a", "restart it with the same name as the other nodes")
		delete(r.clusters, "a")
		r.start(3, "a")
		r.put("a", "orders", "k", "kept")
	})
}
