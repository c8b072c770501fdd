package startcheck

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// A node starts its groups while it is opened, and a group with one peer elects itself at once.
func TestHooksWorkBeforeTheFeatureIsOpened(t *testing.T) {
	s := New()
	first, _ := s.UnconfirmedSince(1, 7)
	if later, _ := s.UnconfirmedSince(2, 9); first != 7 || later != 7 {
		t.Errorf("batches are unconfirmed since %v and %v, want 7", first, later)
	}
	if !s.HoldsExpiry(&catalog.Table{Global: &catalog.Global{}}) || s.HoldsExpiry(&catalog.Table{}) {
		t.Error("expiry must wait for global tables, and only for them")
	}
}
