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
	catalog *catalog.Catalog
	now     func() time.Time
	logger  *slog.Logger
}

func registryOf(c *Config) link.Registry {
	if c.Catalog == nil {
		return nil
	}
	return registry{c.Catalog, c.Now, c.Logger}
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
// again replaces its predecessor, which is refused from then on: if the two alternated,
// each would be backfilled repeatedly.
func (r registry) Meet(ctx context.Context, there link.Identity) error {
	if there.RegionID == "" {
		return nil // older releases send no ID
	}
	id, err := r.ID(ctx)
	if err != nil {
		return err
	}
	if there.Knows != "" && there.Knows != id && !slices.Contains(r.catalog.State().Region.Former, there.Knows) {
		return storage.Validationf("region %s belongs to another deployment, or has not learned that this region was bootstrapped again: it expects region ID %s, but the ID is %s", there.Region, there.Knows, id)
	}
	if r.Known(there.Region) == there.RegionID {
		return nil
	}
	replaced := false
	err = r.catalog.Update(ctx, func(t *catalog.Txn) error {
		next := catalog.Remote{Region: there.Region, ID: there.RegionID}
		replaced = false
		if known := t.State().Remotes[there.Region]; known != nil {
			switch {
			case known.ID == there.RegionID:
				return nil
			case slices.Contains(known.Former, there.RegionID):
				return storage.Validationf("region %s was bootstrapped again and now has ID %s; this is its former cluster, with ID %s. It still serves its own clients: copy any data that the other regions lack from it, then stop it",
					there.Region, known.ID, there.RegionID)
			}
			replaced = true
			next.Former, next.AnewMillis = append(slices.Clone(known.Former), known.ID), r.now().UnixMilli()
		}
		t.PutRemote(&next)
		return nil
	})
	if err == nil && replaced {
		r.logger.Warn("replication: a remote region was bootstrapped again under the same name; its replicas of global tables will be backfilled", "remote_region", there.Region, "id", there.RegionID)
	}
	return err
}
