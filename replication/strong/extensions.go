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
func (m *Manager) SyncTable(ctx context.Context, t *catalog.Table) error {
	if t.Local() || t.Moving() != nil || !t.Strong.Serves(m.region) || t.Status == catalog.Deleting {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	l, shared, err := latestRecord(ctx, m.nodes, t)
	if err != nil {
		return storage.Errorf(storage.Unavailable, "read the settings of table %s: %w", t.Name, err)
	}
	if shared == nil || !hasReplica(shared, m.region) {
		return nil // the replica is about to be deleted
	}
	return m.replicas.syncFromCluster(ctx, t, l)
}

// ApplySettings returns nil once all partitions of a strong table have the settings of t, or newer ones.
func (m *Manager) ApplySettings(ctx context.Context, t *catalog.Table) error {
	l, shared, err := m.nodes.Find(t)
	if err == nil && shared.Epoch < t.Epoch {
		l, shared, err = latestRecord(ctx, m.nodes, t)
	}
	if err != nil || shared == nil {
		return err
	}
	return l.Maintenance.ApplySettings(ctx, shared)
}
