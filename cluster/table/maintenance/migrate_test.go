package maintenance

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// An earlier release stored the tag like any other, without a new epoch.
func TestConflictLimitOfAnEarlierRelease(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(enableStream)
		r.change(func(t *catalog.Table) { t.Tags, t.Epoch = map[string]string{schema.ConflictLimitTag: "500"}, t.Epoch-1 })
		if r.staysIdle(); r.meta().Settings.ConflictLimit != 500 {
			t.Errorf("the limit is %d, want 500", r.meta().Settings.ConflictLimit)
		}
	})
}
