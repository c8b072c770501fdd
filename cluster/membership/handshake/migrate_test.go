package handshake

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestOutdatedBinariesAreRefused(t *testing.T) {
	const old, previous, newest = command.MinVersion - 1, command.MinVersion, command.NewestVersion
	for name, tt := range map[string]struct {
		stored, binary  command.ClusterVersion
		embedded, final bool
		want            string
	}{
		"without a handshake":                   {stored: old, want: "before 1.0.0"},
		"while they may be the quorum":          {stored: old, binary: old, want: "before 1.0.0"},
		"once the region has migrated":          {stored: previous, binary: old, want: "supports up to version 11", final: true},
		"the previous release":                  {stored: old, binary: previous},
		"embedded":                              {stored: previous, binary: old, embedded: true, want: "before 1.0.0"},
		"embedded, beside the previous release": {stored: previous, binary: previous, embedded: true},
		"embedded, before the migration":        {stored: old, binary: previous, embedded: true, want: "waits for two regions"},
		"embedded, beside this release":         {stored: old, binary: newest, embedded: true},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
				clustertest.Update(t, c, func(x *catalog.Txn) { x.PutRegion(&catalog.Region{ID: "one", Level: tt.stored}) })
				gate := newGate(t, c)
				gate.opts.MultiRegion = tt.embedded
				clustertest.Must(t, gate.opts.Identity.Update(func(f *datadir.Record) { f.RegionID, f.ClusterVersion = "one", tt.stored }))
				err := gate.Admit(transport.Handshake{Node: "b", Cluster: "prod", Region: "eu", RegionID: "one", Store: "disk-b", ClusterVersion: uint8(tt.binary)})
				clustertest.WantError(t, err, tt.want)
				if final := err != nil && storage.KindOf(err) == storage.Validation; final != tt.final {
					t.Errorf("the refusal stops the other node: %t", final)
				}
			})
		})
	}
}

func TestOutdatedNodeOfAnotherRegionIsNotStopped(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutRegion(&catalog.Region{ID: "one", Level: command.MinVersion}) })
		err := newGate(t, c).Admit(transport.Handshake{Node: "b", Cluster: "prod", Region: "eu", RegionID: "two", ClusterVersion: uint8(command.MinVersion - 1)})
		if err == nil || storage.KindOf(err) == storage.Validation {
			t.Errorf("got %v, want a refusal that is not final", err)
		}
	})
}
