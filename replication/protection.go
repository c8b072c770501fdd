package replication

import (
	"bytes"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
)

// HasProtectionOf reports whether a region has published the policies and tags of its replica of t.
// published is Global.Each, or the Protection in the record of a strong table's cluster.
func HasProtectionOf(t *catalog.Table, region string, published map[string]catalog.Setting) bool {
	if t.Strong != nil {
		return !published[protection.PolicyName(region)].Version.IsZero()
	}
	return published[protection.KeyOrderName(region)].Value != nil
}

// WithProtectionOf returns a copy of t with the policies and tags that another region has published for its replica.
func WithProtectionOf(t *catalog.Table, region string, published map[string]catalog.Setting) (*catalog.Table, error) {
	replica := new(*t)
	for _, name := range protection.Names(region) {
		if err := protection.Restore(replica, name, published[name].Value); err != nil {
			return nil, err
		}
	}
	return replica, nil
}

// KeyOrderDiffers reports whether another region's replica of a global table is known to have another hash seed than t.
func KeyOrderDiffers(t *catalog.Table, region string) bool {
	if t.Global == nil || t.Strong != nil {
		return false
	}
	name := protection.KeyOrderName(region)
	theirs := t.Global.Each[name].Value
	return theirs != nil && !bytes.Equal(theirs, protection.Value(t, name))
}
