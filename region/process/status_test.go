package process

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestOnlyANewIndexMakesPartitionsBehind(t *testing.T) {
	nodes := []status.Node{{ID: "a", Peers: []status.Peer{{Group: 2, Leads: true, Items: 9, Behind: 7}}}}
	for name, c := range map[string]struct {
		indexes []schema.Index
		want    int64
	}{
		"no index":       {nil, 0},
		"finished index": {[]schema.Index{{ID: 1}}, 0},
		"new index":      {[]schema.Index{{ID: 1}, {ID: 2, Building: true}}, 7},
	} {
		table := &catalog.Table{Table: schema.Table{Indexes: c.indexes}}
		if got := tableStatus(table, "eu", []*catalog.Partition{{Group: 2}}, nodes).Partitions[0].Behind; got != c.want {
			t.Errorf("%s: %d items are behind, want %d", name, got, c.want)
		}
	}
}
