package tables

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
)

// syncStrong keeps a request from being refused or ignored because of a change that another region has just made.
func (a *Control) syncStrong(ctx context.Context, t *catalog.Table) error {
	if a.unions != nil && t.Strong != nil {
		return a.unions.SyncTable(ctx, t)
	}
	return nil
}

// setExtensions gives effect to catalog.StrongExtensionsTag, or to its removal.
func setExtensions(t *catalog.Table, on bool) error {
	if t.Strong == nil || t.Strong.Extensions == on {
		return nil
	}
	if err := checkStrongSettled(t); err != nil {
		return err
	}
	if !on && t.Expires != "" {
		return awsjson.Validationf("The tag %s cannot be removed while Time to Live is enabled on table %s. Disable Time to Live first.",
			catalog.StrongExtensionsTag, t.Name)
	}
	t.Strong.SetExtensions(on)
	t.Epoch++ // shows which of the two catalogs has the newer record
	return nil
}

// checkStrongTTL refuses a change of a strong table's TTL setting, unless the table has opted in.
func checkStrongTTL(t *catalog.Table) error {
	switch {
	case t.Strong == nil:
		return nil
	case !t.Strong.Extensions:
		return withStrong("Time to Live")
	}
	return checkStrongSettled(t)
}

// checkStrongSettled refuses a change while a table has partitions both in the region and in its multi-region cluster.
func checkStrongSettled(t *catalog.Table) error {
	if t.Moving() != nil || !t.Strong.Settled() {
		return storage.Errorf(storage.ResourceInUse, "The replicas of table %s are being created or deleted. Try again when it is ACTIVE.", t.Name)
	}
	return nil
}
