package strong

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// sharedFields returns the table without its region-local fields.
func sharedFields(t *schema.Table) schema.Table {
	c := *t
	c.ID, c.CreatedMillis, c.DeletionProtection, c.Disassociable = "", 0, false, false
	c.Tags, c.StreamTags, c.InheritedTags, c.Policies = nil, nil, nil, nil
	return c
}

// withLocalFields combines the shared definition c with the region-local fields of own.
func withLocalFields(c schema.Table, own *schema.Table) schema.Table {
	c.ID, c.CreatedMillis, c.DeletionProtection, c.Disassociable = own.ID, own.CreatedMillis, own.DeletionProtection, own.Disassociable
	c.Tags, c.StreamTags, c.InheritedTags, c.Policies = own.Tags, own.StreamTags, own.InheritedTags, own.Policies
	return c
}

// mergedRecord returns the region's record t, updated from the multi-region cluster's record.
func mergedRecord(region string, t, shared *catalog.Table) *catalog.Table {
	now := t.Clone()
	now.Table = withLocalFields(sharedFields(&shared.Table), &t.Table)
	now.Strong, now.Epoch = shared.Strong.Clone(), shared.Epoch
	if now.ConfiguredEpoch = 0; shared.Strong.Settled() {
		now.ConfiguredEpoch = shared.ConfiguredEpoch
	}
	applyCapacity(now, region)
	showExtensions(now)
	switch {
	case shared.Status == catalog.Active && shared.Strong.Settled() && shared.Moving() == nil:
		now.Status = catalog.Active
	case t.Status == catalog.Active:
		now.Status = catalog.Updating
	}
	return now
}

// sharedFieldsEqual reports whether two records of a table have the same shared fields.
func sharedFieldsEqual(a, b *catalog.Table) bool {
	text := func(t *catalog.Table) []byte {
		b, err := json.Marshal(catalog.Table{
			Table: sharedFields(&t.Table), Status: t.Status, Epoch: t.Epoch, ConfiguredEpoch: t.ConfiguredEpoch, Strong: t.Strong, Scaling: t.Scaling,
		})
		if err != nil {
			panic(err) // the catalog stores the same encoding
		}
		return b
	}
	return bytes.Equal(text(a), text(b))
}

// UpdateTable changes a table's record. Shared settings of a strong table change in the
// multi-region cluster's catalog, and every region copies them from there.
func (m *Manager) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return m.replicas.updateTable(ctx, name, change)
}

func (r *replicas) updateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	t, err := r.regional.Lookup(name)
	if err != nil || t.Strong == nil || t.Moving() != nil {
		return r.update(ctx, name, change)
	}
	requested := t.Clone()
	if err := change(requested); err != nil {
		return nil, err
	}
	recordCapacity(t, requested, r.region)
	if sharedFieldsEqual(t, requested) {
		return r.update(ctx, name, change)
	}
	l, shared, err := r.nodes.Find(t)
	if err != nil {
		return nil, err
	}
	var changed *catalog.Table
	_, err = l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID || now.Status == catalog.Deleting || now.Moving() != nil {
			return inUseError()
		}
		changed = mergedRecord(r.region, t, now)
		before := changed.Clone()
		if err := change(changed); err != nil {
			return err
		}
		recordCapacity(before, changed, r.region)
		now.Strong.SetExtensions(changed.Strong.Extensions)
		copyCapacity(now.Strong, changed.Strong)
		id, created, inherited := now.ID, now.CreatedMillis, now.InheritedTags
		now.Table, now.Epoch = sharedFields(&changed.Table), changed.Epoch
		if changed.Status != before.Status { // auto scaling also changes tables that are not ACTIVE here
			now.Status = changed.Status
		}
		now.ID, now.CreatedMillis, now.InheritedTags = id, created, inherited
		r.shareRetention(changed, now)
		changed.Epoch = now.Epoch
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = r.updateLocal(ctx, t, func(now *catalog.Table) {
		// Other requests may have changed the region's own settings meanwhile.
		now.Table, now.Epoch, now.Status = withLocalFields(changed.Table, &now.Table), changed.Epoch, changed.Status
		copyCapacity(now.Strong, changed.Strong)
		applyCapacity(now, r.region)
		now.Tags, now.Policies = patch(now.Tags, t.Tags, changed.Tags), patch(now.Policies, t.Policies, changed.Policies)
		now.InheritedTags = now.InheritedTags.With("", patch(now.InheritedTags[""], t.InheritedTags[""], changed.InheritedTags[""]))
		now.Strong.SetExtensions(changed.Strong.Extensions)
		showExtensions(now)
		if changed.DeletionProtection != t.DeletionProtection {
			now.DeletionProtection = changed.DeletionProtection
		}
		if changed.PolicyDeletions != t.PolicyDeletions {
			now.PolicyDeletions = changed.PolicyDeletions
		}
		if changed.Disassociable != t.Disassociable {
			now.Disassociable = changed.Disassociable
		}
	})
	if storage.KindOf(err) == storage.ResourceNotFound && changed.Status == catalog.Deleting {
		err = nil // the region has already deleted its record
	}
	return changed, err
}

// patch returns m with the changes that lead from before to after.
func patch[V comparable](m, before, after map[string]V) map[string]V {
	patched := map[string]V{}
	maps.Copy(patched, m)
	for key := range before {
		if _, kept := after[key]; !kept {
			delete(patched, key)
		}
	}
	for key, value := range after {
		if old, ok := before[key]; !ok || old != value {
			patched[key] = value
		}
	}
	return patched
}

// retentionDiffers reports whether the cluster has yet to learn this region's stream retention.
func (r *replicas) retentionDiffers(t, shared *catalog.Table) bool {
	return t.Table.StreamRetentionMillis() != max(shared.Strong.Retention[r.region], schema.StreamRetention)
}

// shareRetention writes the stream retention of this region's tags into the cluster's record.
func (r *replicas) shareRetention(t, shared *catalog.Table) {
	if !r.retentionDiffers(t, shared) {
		return
	}
	before := shared.StreamRetentionMillis()
	delete(shared.Strong.Retention, r.region)
	if keep := t.Table.StreamRetentionMillis(); keep != schema.StreamRetention {
		shared.Strong.Retention = patch(shared.Strong.Retention, nil, map[string]int64{r.region: keep})
	}
	if len(shared.Streams) > 0 && shared.StreamRetentionMillis() != before {
		shared.Epoch++
	}
}
