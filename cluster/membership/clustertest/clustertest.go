// Package clustertest has fixtures for the unit tests of a node's components.
package clustertest

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogtest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Logger discards everything.
var Logger = slog.New(slog.DiscardHandler)

// Must stops the test on an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantError checks that err contains text or, if text is empty, that it is nil.
func WantError(t testing.TB, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

// Identity returns a new in-memory identity of node a in region eu.
func Identity(t testing.TB) *datadir.Identity {
	t.Helper()
	id, err := datadir.LoadIdentity(&datadir.Options{ID: "a", Region: "eu", InMemory: true})
	Must(t, err)
	return id
}

// Run runs a test on virtual time. The catalog has nodes a, b and c, with disks disk-a to disk-c,
// and the catalog group with a peer on each.
func Run(t *testing.T, test func(*testing.T, *catalog.Catalog)) {
	synctest.Test(t, func(t *testing.T) {
		c, end := catalogtest.Open(t)
		defer end()
		Update(t, c, func(x *catalog.Txn) {
			p := &catalog.Partition{Group: cluster.CatalogGroup, NextReplica: 4}
			for i, id := range []cluster.NodeID{"a", "b", "c"} {
				x.PutNode(&catalog.Node{ID: id, Zone: string(id), Store: "disk-" + string(id), Level: command.NewestVersion})
				p.Peers = append(p.Peers, cluster.PeerID{Node: id, Replica: uint64(i + 1)})
			}
			p.Birth = p.Peers
			x.PutPartition(p)
		})
		test(t, c)
	})
}

// Update commits a change to a catalog.
func Update(t testing.TB, c *catalog.Catalog, change func(*catalog.Txn)) {
	t.Helper()
	Must(t, c.Update(t.Context(), func(x *catalog.Txn) error { change(x); return nil }))
}

// Live is a fixed set of live nodes.
type Live []cluster.NodeID

// Up returns the set.
func (l Live) Up() map[cluster.NodeID]bool {
	up := map[cluster.NodeID]bool{}
	for _, id := range l {
		up[id] = true
	}
	return up
}
