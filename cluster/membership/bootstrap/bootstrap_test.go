package bootstrap

import (
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestOnlyOneMemberSetIsAccepted(t *testing.T) {
	o := Options{ID: "a", Identity: clustertest.Identity(t), JoinOnly: true}
	first := request{InitialMembers: []cluster.NodeID{"a", "b"}, RegionID: "one"}
	clustertest.WantError(t, New(o).accept(first), "only joins")
	o.JoinOnly = false
	clustertest.Must(t, New(o).accept(first))
	clustertest.Must(t, New(o).accept(first))
	clustertest.WantError(t, New(o).accept(request{InitialMembers: []cluster.NodeID{"a", "c"}}), "already agreed")
	if got, want := o.Identity.Read().RegionID, ""; got != want {
		t.Errorf("region id before the commit = %q, want %q", got, want)
	}
}

// directoryOf returns a Directory in which the given nodes are alive.
func directoryOf(alive ...gossip.Meta) *Directory {
	return &Directory{opts: DirectoryOptions{Gossip: func() Gossip { return &fakeNetwork{nodes: alive} }}}
}

type failingHost struct{ Host }

func (failingHost) Create(host.Birth) error { return errors.New("created") }

func TestOnlyTheAcceptedRegionIsCommittedLate(t *testing.T) {
	members := []cluster.NodeID{"a", "b", "c"}
	others := []gossip.Meta{{NodeID: "b", RegionID: "existing", Catalog: InitialCatalog(members).Peers}}
	j := New(Options{ID: "a", Identity: clustertest.Identity(t), Host: failingHost{}, Directory: directoryOf(others...)})
	clustertest.Must(t, j.accept(request{InitialMembers: members, RegionID: "refused by the others"}))
	clustertest.Must(t, j.commitLate())
	clustertest.Must(t, j.accept(request{InitialMembers: members, RegionID: "existing"}))
	clustertest.WantError(t, j.commitLate(), "created")
}

func TestNoBootstrapAcceptsButNeverProposes(t *testing.T) {
	for _, noBootstrap := range []bool{false, true} {
		o := Options{
			ID: "a", Expect: 1, NoBootstrap: noBootstrap,
			Identity: clustertest.Identity(t), Host: failingHost{}, Directory: directoryOf(), Logger: slog.New(slog.DiscardHandler),
		}
		New(o).bootstrap(t.Context())
		if proposed := len(o.Identity.Read().InitialMembers) > 0; proposed == noBootstrap {
			t.Errorf("with NoBootstrap %t, the node proposed a region: %t", noBootstrap, proposed)
		}
		if noBootstrap {
			clustertest.Must(t, New(o).accept(request{InitialMembers: []cluster.NodeID{"0", "a"}, RegionID: "one"}))
		}
	}
}

func TestListeningNodeProposesOnlyIfNobodyHasCalled(t *testing.T) {
	for _, c := range []struct {
		waited  time.Duration
		caller  cluster.NodeID
		blocker string
	}{{0, "", "listens for 1m0s"}, {time.Hour, "b", "its node b has called"}, {time.Hour, "", ""}} {
		j := New(Options{
			ID: "a", Expect: 1, ListenFirst: time.Minute, Caller: func() cluster.NodeID { return c.caller },
			Identity: clustertest.Identity(t), Host: failingHost{}, Directory: directoryOf(), Logger: slog.New(slog.DiscardHandler),
		})
		j.began.Store(new(time.Now().Add(-c.waited)))
		why := j.Blocker()
		clustertest.Must(t, j.bootstrap(t.Context()))
		if proposed := len(j.opts.Identity.Read().InitialMembers) > 0; proposed != (c.blocker == "") || !strings.Contains(why, c.blocker) {
			t.Errorf("%+v: the node says %q, and has proposed a region: %t", c, why, proposed)
		}
	}
}

func TestRequestWireFormat(t *testing.T) {
	text, err := json.Marshal(request{InitialMembers: []cluster.NodeID{"a"}, RegionID: "one"})
	clustertest.Must(t, err)
	if got, want := string(text), `{"founders":["a"],"regionId":"one","commit":false}`; got != want {
		t.Errorf("request = %q, want %q", got, want)
	}
}

func TestRegisterRefusesWrongDisks(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		o := Options{ID: "a", MaxVersion: command.NewestVersion, Identity: clustertest.Identity(t), Catalog: c}
		clustertest.WantError(t, New(o).register(t.Context()), "known with another disk")
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Store: o.Identity.Read().Store, Why: catalog.Removed, Done: true})
		})
		clustertest.WantError(t, New(o).register(t.Context()), "was removed")
	})
}

func TestOnlyTheRegisteredDiskStartsWithoutAQuorum(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		o := Options{ID: "a", Identity: clustertest.Identity(t), Catalog: c}
		if New(o).inCatalog() {
			t.Error("a new disk counts as registered")
		}
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "a", Store: o.Identity.Read().Store}) })
		if !New(o).inCatalog() {
			t.Error("the registered disk does not count")
		}
	})
}
