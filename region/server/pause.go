package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/control"
	"github.com/roundtabledb/roundtable/storage"
)

// pausePath begins the paths by which operators pause replication:
//
//	POST /replication/{table}/{region}/{pause or resume}
const pausePath = "/replication/"

// pauseReplication stops the exchange of a table's changes with another region, and has it go on.
func pauseReplication(self string, tables control.Tables, what string) http.Handler {
	return operated(func(ctx context.Context, r *http.Request) error {
		region := r.PathValue("region")
		_, err := tables.UpdateTable(ctx, r.PathValue("table"), func(t *catalog.Table) error {
			paused := slices.DeleteFunc(slices.Clone(t.Paused), func(name string) bool { return name == region })
			// What was paused can be resumed, whatever has become of the replica.
			if err := pausable(t, self, region); err != nil && (what == "pause" || len(paused) == len(t.Paused)) {
				return err
			}
			if what == "pause" {
				paused = append(paused, region)
				slices.Sort(paused)
			}
			t.Paused = paused
			return nil
		})
		return err
	})
}

// pausable says why there is no exchange of a table's changes with a region.
func pausable(t *catalog.Table, self, region string) error {
	switch {
	case region == self:
		return storage.Validationf("%s is the region of this node: specify a remote region", region)
	case t.Strong != nil:
		return storage.Validationf("table %s is strongly consistent: its replication is synchronous and cannot be paused", t.Name)
	case t.Global == nil || !t.Global.Members[region].Present:
		return storage.Validationf("table %s has no replica in region %q", t.Name, region)
	}
	return nil
}
