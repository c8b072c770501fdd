package transport_test

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
)

// After a crash, the applied configuration can name a voter that the log has removed.
func TestRaiseTermForRemovedVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFacades(t)
		defer f.stop()
		config := raft.DefaultConfig()
		config.LocalID, config.LogOutput = raft.ServerID(f.b.LocalAddr()), io.Discard
		store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		voters := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: f.b.LocalAddr()}, {ID: "a/1", Address: "a/1"}}}
		if err := raft.BootstrapCluster(config, store, store, snapshots, f.b, voters); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, f.b)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Shutdown().Error() }()

		if err := f.b.RaiseTerm(t.Context(), 70, cluster.PeerID{Node: "removed", Replica: 9}); err != nil {
			t.Fatal(err)
		}
		if term := r.CurrentTerm(); term != 70 {
			t.Errorf("term %d, want 70", term)
		}
		if candidate, _ := store.Get([]byte("LastVoteCand")); candidate != nil {
			t.Errorf("the peer voted for %s", candidate)
		}
	})
}
