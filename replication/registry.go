package replication

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

// registry stores the IDs of remote regions in this region's catalog.
type registry struct {
	self    string
	catalog *catalog.Catalog
	now     func() time.Time
	logger  *slog.Logger
}

func registryOf(c *Config) link.Registry {
	if c.Catalog == nil {
		return nil
	}
	return registry{c.Self.Region, c.Catalog, c.Now, c.Logger}
}

// ID implements link.Registry.
func (r registry) ID(ctx context.Context) (string, error) {
	s, err := r.catalog.Await(ctx, func(s *catalog.State) bool { return s.Region.ID != "" })
	if err != nil {
		return "", storage.Errorf(storage.Unavailable, "this node does not know its region yet: %w", err)
	}
	return s.Region.ID, nil
}

// Known implements link.Registry.
func (r registry) Known(region string) string {
	if known := r.catalog.State().Remotes[region]; known != nil {
		return known.ID
	}
	return ""
}

// Meet implements link.Registry. A remote that expects a different ID for this region
// belongs to another deployment with the same region names. A region that was bootstrapped
// again replaces its predecessor, which is refused until an operator accepts it: if the two
// alternated, each would be backfilled repeatedly.
func (r registry) Meet(ctx context.Context, peer link.Identity) error {
	if peer.RegionID == "" {
		return nil // the node does not know its region yet
	}
	id, err := r.ID(ctx)
	if err != nil {
		return err
	}
	self := r.catalog.State().Region
	self.ID = id // the cache may have been discarded since
	if err := checkDeployment(self, peer); err != nil {
		return err
	}
	if known := r.catalog.State().Remotes[peer.Region]; known != nil && known.ID == peer.RegionID && !known.Accepting {
		return nil
	}
	replaced := false
	err = r.catalog.Update(ctx, func(t *catalog.Txn) error {
		next := catalog.Remote{Region: peer.Region, ID: peer.RegionID}
		replaced = false
		if known := t.State().Remotes[peer.Region]; known != nil {
			switch {
			case known.Accepting:
				return storage.Validationf(`"roundtable region link %s --accept %s" has not finished in %s: repeat it if it was interrupted`, peer.Region, known.ID, r.self)
			case known.ID == peer.RegionID:
				return nil
			case slices.Contains(known.Former, peer.RegionID):
				return storage.Validationf(`region %[1]s was bootstrapped again, and this is its former cluster. Stop it, or choose it with "roundtable region link %[1]s --accept %[2]s" in %[3]s`,
					peer.Region, peer.RegionID, r.self)
			}
			replaced = true
			next.Former, next.AnewMillis = append(slices.Clone(known.Former), known.ID), r.now().UnixMilli()
		}
		t.PutRemote(&next)
		return nil
	})
	if err == nil && replaced {
		r.logger.Warn("replication: a remote region was bootstrapped again under the same name; its replicas of global tables will be backfilled", "remote_region", peer.Region, "id", peer.RegionID)
	}
	return err
}

func checkDeployment(self catalog.Region, peer link.Identity) error {
	if peer.Knows != "" && peer.Knows != self.ID && !slices.Contains(self.Former, peer.Knows) {
		return storage.Validationf("region %s expects region ID %s here, but the ID is %s: it has a wrong address, belongs to another deployment, or has not accepted this cluster",
			peer.Region, peer.Knows, self.ID)
	}
	return nil
}
