package lifecycle

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// lacksStream reports whether a table reports the stream of a replica without recording it.
func lacksStream(t *catalog.Table) bool {
	_, idle := t.VisibleStream()
	return idle && t.Status != catalog.Deleting
}

// startReplicaStream starts a replica's stream in a record that is about to be written.
func startReplicaStream(t *catalog.Table) {
	if lacksStream(t) {
		t.StartVisibleStream()
	}
}
