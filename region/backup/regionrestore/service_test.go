package regionrestore

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Replication may recreate a table, with the archived hash seed, while its restore waits to start.
func TestRecreatedReplicaIsNotTakenForARestore(t *testing.T) {
	r := &record{Started: time.UnixMilli(1000), HashSeed: [16]byte{1}}
	table := &catalog.Table{Table: schema.Table{ID: "id", HashSeed: r.HashSeed, CreatedMillis: 2000}}
	if !r.owns(table) {
		t.Error("an interrupted start does not recognize its table")
	}
	table.Global = &catalog.Global{Members: map[string]catalog.Member{"eu": {Present: true}, "us": {Present: true}}}
	if r.owns(table) {
		t.Error("a replica counts as restored")
	}
	if r.TableID = table.ID; !r.owns(table) {
		t.Error("a restored table is not recognized once it has replicas")
	}
}
