package node_test

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// outdatedRegion returns three stopped nodes whose directories and catalog name a version below the minimum.
// e2e/released opens the directories that such releases really wrote.
func outdatedRegion(t *testing.T) *region {
	r := newRegion(t)
	r.levels = map[cluster.NodeID]command.ClusterVersion{"a": command.MinVersion, "b": command.MinVersion, "c": command.MinVersion}
	r.start(3, "a", "b", "c")
	r.awaitClusterVersion("a", command.MinVersion)
	clustertest.Update(t, r.nodes["a"].Catalog(), func(x *catalog.Txn) {
		record := x.State().Region
		record.Level = command.MinVersion - 1
		x.PutRegion(&record)
	})
	r.awaitClusterVersion("a", command.MinVersion)
	r.stopAll()
	for id, dir := range r.dirs {
		identity := must.Get(datadir.LoadIdentity(&datadir.Options{ID: id, Region: "eu", Dir: dir, Recovering: true}))
		must.Succeed(t, identity.Update(func(f *datadir.Record) { f.ClusterVersion = command.MinVersion - 1 }))
	}
	r.levels = nil
	return r
}

// answerAs answers handshakes at a node's address, as a binary that supports a version.
func (r *region) answerAs(id cluster.NodeID, clusterVersion command.ClusterVersion) (stop func()) {
	peer := transport.New(transport.Options{Self: id, Greeting: func() transport.Handshake { return transport.Handshake{ClusterVersion: uint8(clusterVersion)} }})
	server, listener := transport.NewServer(nil), must.Get(r.net.Listen(string(id)+":7000"))
	peer.Register(server)
	go server.Serve(listener)
	return func() {
		server.Stop()
		listener.Close()
		peer.Close()
	}
}

func filesOf(t *testing.T, dir string) map[string]string {
	files, tree := map[string]string{}, os.DirFS(dir)
	must.Succeed(t, fs.WalkDir(tree, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name] = string(must.Get(fs.ReadFile(tree, name)))
		}
		return err
	}))
	return files
}

func TestRefusedMigrationChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := outdatedRegion(t)
		before := filesOf(t, r.dirs["a"])

		stop := r.answerAs("c", command.MinVersion-1)
		_, err := r.open("a", 3)
		stop()
		clustertest.WantError(t, err, "still run a release before 1.0.0: c at c:7000")

		r.configure = func(c *node.Config) { c.HoldVersion = true }
		_, err = r.open("a", 3)
		clustertest.WantError(t, err, "hold-version is set")

		if !maps.Equal(filesOf(t, r.dirs["a"]), before) {
			t.Error("the directory has changed")
		}
	})
}

func TestMigrationWaitsForNoAbsentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := outdatedRegion(t)
		defer r.stopAll()

		stop := r.answerAs("c", command.MinVersion)
		var gossip *node.Gossip
		r.configure = func(c *node.Config) { gossip = c.Gossip }
		n, err := r.open("a", 3)
		stop()
		must.Succeed(t, err)
		must.Succeed(t, errors.Join(n.Close(), gossip.Transport.Shutdown()))
		if f := must.Get(datadir.ReadRecord(r.dirs["a"])); f.ClusterVersion != command.MinVersion {
			t.Errorf("before it meets another node, the directory is at version %d", f.ClusterVersion)
		}

		r.start(3, "a", "b")
		r.awaitClusterVersion("a", command.MinVersion)
		if r.nodes["a"].Catalog().State().Region.Migrating {
			t.Error("the catalog has not stored the version")
		}
		r.start(3, "c")
		r.awaitClusterVersion("a", command.NewestVersion)
	})
}
