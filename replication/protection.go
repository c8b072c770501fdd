package replication

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
)

// WithProtectionOf returns a copy of t with the policies and tags that another region has published for its replica.
// published is Global.Each, or the Protection in the record of a strong table's cluster.
func WithProtectionOf(t *catalog.Table, region string, published map[string]catalog.Setting) (*catalog.Table, error) {
	replica := new(*t)
	for _, name := range protection.Names(region) {
		if err := protection.Restore(replica, name, published[name].Value); err != nil {
			return nil, err
		}
	}
	return replica, nil
}
