package replication

import (
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Conflicts returns a page of a table's conflict log from any region with a replica. place
// is the Next of that region's previous page, or "" to start.
func (r *Replicator) Conflicts(ctx context.Context, t *catalog.Table, region, place string) (link.Journal, error) {
	l := r.Link(region)
	switch {
	case region == r.config.Self.Region:
		return r.localConflicts(ctx, t, place)
	case t.Global == nil || !t.Global.Members[region].Present:
		return link.Journal{}, storage.Validationf("table %s has no replica in region %q", t.Name, region)
	case l == nil:
		return link.Journal{}, storage.Validationf("region %s is not linked", region)
	}
	return l.Conflicts(ctx, t.Global.ID, place)
}

// Conflicts serves regions that have a replica, even while replication is paused.
func (h handler) Conflicts(ctx context.Context, from, globalID, place string) (link.Journal, error) {
	t, ok := h.r.tables.Table(globalID)
	if !ok || !t.Global.Members[from].Present {
		return link.Journal{}, fmt.Errorf("region %s shares no global table %s with region %s", h.r.config.Self.Region, globalID, from)
	}
	return h.r.localConflicts(ctx, t, place)
}

func (r *Replicator) localConflicts(ctx context.Context, t *catalog.Table, place string) (link.Journal, error) {
	page, err := r.config.Cluster.Conflicts(ctx, t.Name, place)
	if err != nil {
		return link.Journal{}, err
	}
	j := link.Journal{Conflicts: make([]link.Conflict, len(page.Conflicts)), Next: page.Next, More: page.More, Dropped: page.Dropped}
	for i, c := range page.Conflicts {
		key, err := t.DecodeKey(c.Key)
		if err != nil {
			return link.Journal{}, fmt.Errorf("key of a conflict: %w", err)
		}
		j.Conflicts[i] = link.Conflict{Key: item.Encode(key), Item: c.Item, Lost: c.Lost, Won: c.Won, DetectedMillis: c.Millis, Equal: c.Equal, Attributes: c.Attributes}
	}
	return j, nil
}
