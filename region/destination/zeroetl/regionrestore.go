package zeroetl

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
)

type integrationSpec struct {
	Name      string      `json:"name"`
	Warehouse string      `json:"warehouse"`
	Target    sqldb.Table `json:"target"`
	// RefreshSeconds is the refresh interval.
	RefreshSeconds int64 `json:"refreshSeconds,omitempty"`
}

// restoreKind saves and restores the integrations of a region.
func restoreKind(s *Service) regionrestore.Kind {
	return regionrestore.NewKind("integration", func(ctx context.Context, all regionrestore.Tables, add func(*catalog.Table, string, integrationSpec)) error {
		list, err := s.List(ctx)
		for _, i := range list {
			if t := all[i.Table]; t != nil && t.ID == i.TableID && i.State != Deleting {
				add(t, i.Name, integrationSpec{i.Name, i.Warehouse, i.Target, i.RefreshSeconds})
			}
		}
		return err
	}, func(ctx context.Context, t *catalog.Table, spec integrationSpec) (regionrestore.State, string, error) {
		err := s.Restore(ctx, t, spec.Name, spec.Warehouse, spec.Target, time.Duration(spec.RefreshSeconds)*time.Second)
		return regionrestore.Disabled, "roundtable integration enable " + spec.Name, err
	})
}
