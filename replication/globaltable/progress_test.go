package globaltable

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// A table that becomes STRONG shows replicas as CREATING, but has no replica set.
func TestStrongTableHasNoBackfillProgress(t *testing.T) {
	m := newManager(Options{Self: "amber"})
	if _, known := m.Copied(t.Context(), &catalog.Table{Strong: &catalog.Strong{}}, "birch"); known {
		t.Error("progress is reported for a strong table")
	}
}
