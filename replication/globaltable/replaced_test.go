package globaltable

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestRefilledReplicaThatWasGivenUpIsKept(t *testing.T) {
	m := &Manager{options: Options{Self: "eu"}}
	table := &catalog.Table{Status: catalog.Creating, Global: &catalog.Global{
		Members: map[string]catalog.Member{"eu": {Present: true, Again: true, Status: catalog.ReplicaCreating}},
	}}
	detached := table.Global.Clone()
	detached.Members["eu"] = removed(detached, "eu", 1, catalog.ReplicaDetached)
	m.noteRemoval(table, detached)

	confirmed := detached.Clone()
	confirmed.Members["eu"] = catalog.Member{Version: detached.Members["eu"].Version}
	table.Global = merge(detached, confirmed)
	m.stayDetached(detached, table.Global)
	if self := table.Global.Members["eu"]; !self.Again || !m.keeps(table) {
		t.Errorf("the table would be deleted: %+v", self)
	}
}
