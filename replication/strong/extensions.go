package strong

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

func hasExtensionsTag(t *catalog.Table) bool {
	return t.Tags[catalog.StrongExtensionsTag] == catalog.ExtensionsEnabled
}

// showExtensions makes the tags of a region's record agree with its Strong.Extensions. A stored tag that
// never enabled the extensions stays, and has no effect until it is set again.
func showExtensions(t *catalog.Table) {
	tag := map[string]string{catalog.StrongExtensionsTag: catalog.ExtensionsEnabled}
	switch {
	case t.Strong.Extensions == hasExtensionsTag(t):
	case t.Strong.Extensions:
		t.Tags = patch(t.Tags, nil, tag)
	case t.Strong.ExtensionsUsed:
		t.Tags = patch(t.Tags, tag, nil)
	}
}

// SyncTable brings the region's record of a strong table up to date with the changes of all regions.
func (u *Unions) SyncTable(ctx context.Context, t *catalog.Table) error {
	if t.Local() || t.Moving() != nil || !t.Strong.Serves(u.region) || t.Status == catalog.Deleting {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	l, there, err := latestRecord(ctx, u.nodes, t)
	if err != nil {
		return storage.Errorf(storage.Unavailable, "read the settings of table %s: %w", t.Name, err)
	}
	if there == nil || !hasReplica(there, u.region) {
		return nil // the replica is about to be deleted
	}
	return u.replicas.syncFromCluster(ctx, t, l)
}

// ApplySettings returns nil once all partitions of a strong table have the settings of t, or newer ones.
func (u *Unions) ApplySettings(ctx context.Context, t *catalog.Table) error {
	l, there, err := u.nodes.Find(t)
	if err == nil && there.Epoch < t.Epoch {
		l, there, err = latestRecord(ctx, u.nodes, t)
	}
	if err != nil || there == nil {
		return err
	}
	return l.Maintenance.ApplySettings(ctx, there)
}
