package strong

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// beginWithoutOrigin stores a conversion as cluster version 6 did, before or after it dropped the partitions.
func (h *fleetHost) beginWithoutOrigin(table string, dropped bool) {
	f := h.f
	h.create(table)
	name, err := h.service.membership.clusterFor(f.t.Context(), f.regions)
	f.must(err)
	f.must(h.regional.Catalog().Update(f.t.Context(), func(txn *catalog.Txn) error {
		t, _ := txn.Table(table)
		t.Strong, t.Status = &catalog.Strong{ID: uuid.NewString(), Cluster: name, Regions: f.regions}, catalog.Updating
		if txn.PutTable(t); dropped {
			txn.LendTable(table)
		}
		return nil
	}))
}

func TestConversionWithoutOriginCompletes(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		for table, dropped := range map[string]bool{"orders": false, "users": true} {
			a.beginWithoutOrigin(table, dropped)
			f.serve(table, 0, a, b, c)
		}
	})
}

func TestConversionWithoutOriginIsAbandoned(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, _ *fleetHost) {
		b.create("orders")
		a.beginWithoutOrigin("orders", false)
		f.await("the table to be regional again", func() bool {
			now := a.state().Tables["orders"]
			return now.Strong == nil && now.Status == catalog.Active
		})
		if reason := a.state().Tables["orders"].ConversionError; !strings.Contains(reason, "region eu has another table") {
			t.Errorf("the conversion's error is %q", reason)
		}
	})
}

type noMembers struct{}

func (noMembers) Nodes() []string { return nil }

func (noMembers) Member(context.Context, string) (link.Member, error) { return link.Member{}, nil }

// A fleet's regions serve none of the calls of a link, so over one they look like an old release.
func TestOutdatedRegionsAreNeitherLostNorUsed(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		a.create("users")
		f.stop(a)
		a.links = map[string]*link.Link{}
		for _, h := range []*fleetHost{b, c} {
			l, err := link.Open(link.Options{
				Self: link.Identity{Region: "ap", Node: "n0", Process: "p"}, Remote: f.regions[h.region], Addresses: []string{fleetIP(h.region, 0) + ":1"},
				Dial: f.net.Dialer(fleetIP(0, 0)), Members: noMembers{}, Level: func() command.ClusterVersion { return command.NewestVersion },
			})
			f.must(err)
			defer l.Close()
			a.links[f.regions[h.region]] = l
		}
		f.boot(a)
		time.Sleep(time.Minute)
		if _, err := a.Recover(t.Context(), RecoverRequest{Lost: f.regions[1:], Confirm: true}); err == nil || !strings.Contains(err.Error(), "is not lost") {
			t.Fatalf("the recovery returned %v", err)
		}
		err := a.Strengthen(t.Context(), "users", []string{"eu"}, "us")
		if storage.KindOf(err) != storage.Validation || !strings.Contains(err.Error(), "Upgrade all nodes of region eu") {
			t.Errorf("the conversion returned %v", err)
		}
		f.serve("orders", 0, b, c)

		f.stop(a)
		a.links = nil
		f.boot(a)
		f.serve("orders", 0, a)
	})
}

func TestMigratingClusterExplainsItsWait(t *testing.T) {
	f := &fleet{clusterVersion: command.MinVersion}
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		f.must(a.nodes.Running(generation.Series(f.regions)).Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
			r := txn.State().Region
			r.Level = command.MinVersion - 1
			txn.PutRegion(&r)
			return nil
		}))
		f.stop(b, c)
		time.Sleep(time.Minute)
		if err := a.Clusters().Ready(); err == nil || !strings.Contains(err.Error(), "two of the regions run its release") {
			t.Errorf("alone, the node reports %v", err)
		}
		f.boot(b)
		f.serve("orders", 0, a, b)
	})
}
