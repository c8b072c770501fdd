package hosted

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Deleted lists the deleted tables whose streams are still stored, strong ones included.
func (l List) Deleted() (all []Located) {
	for _, n := range l.Nodes() {
		for _, t := range n.Catalog().State().Past {
			if len(t.Partitions) > 0 {
				all = append(all, Located{t, n})
			}
		}
	}
	return all
}

// Purge is maintenance.Scheduler.Purge for the table of a name or, if deleted is set, for all deleted tables of
// that name. A strong table has one stream, so its records are purged for all of its regions.
func (l List) Purge(ctx context.Context, name string, deleted bool, req command.TrimRequest, deadline time.Time) (purged uint64, more bool, err error) {
	tables, err := l.locate(ctx, name, deleted)
	if err != nil {
		return 0, false, err
	}
	for _, at := range tables {
		n, more, err := at.Node.Maintenance.Purge(ctx, at.Table, req, deadline)
		if purged += n; err != nil || more {
			return purged, more, err
		}
	}
	return purged, false, nil
}

func (l List) locate(ctx context.Context, name string, deleted bool) ([]Located, error) {
	// A stale catalog could mistake a deleted table for the existing one.
	if err := l.regionalNode().Catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	past := slices.DeleteFunc(l.Deleted(), func(at Located) bool { return at.Table.Name != name })
	t := l.regionalNode().Catalog().State().Tables[name]
	switch {
	case deleted && len(past) == 0:
		return nil, storage.Errorf(storage.ResourceNotFound, "no deleted table named %s has a retained stream", name)
	case deleted:
		return past, nil
	case t == nil && len(past) > 0:
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s was deleted: use --deleted to purge its records", name)
	case t == nil:
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s not found", name)
	}
	at, err := l.Locate(t)
	return []Located{at}, err
}
