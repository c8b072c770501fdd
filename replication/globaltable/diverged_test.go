package globaltable

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (p *fakeRegion) expectDivergence(t *testing.T, want string) {
	t.Helper()
	if got := p.manager.Divergence(p.table()); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s reports %q, want %q", p.name, got, want)
	}
}

func TestReplacedReplicaIsReportedUntilItIsAddedAgain(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	birch.rebootstrap(false)
	ps.createTable("birch")
	ps.settle(t)
	amber.expectDivergence(t, "birch, which has restored")
	cedar.expectDivergence(t, "birch, which has restored")

	birch.table().Status = catalog.Deleting
	ps.settle(t)
	noError(t, amber.manager.AddReplica(t.Context(), "orders", "birch", schema.Overrides{}))
	ps.settle(t)
	noError(t, amber.manager.RemoveReplica(t.Context(), "orders", "birch"))
	ps.settle(t)
	amber.expectDivergence(t, "")
	cedar.expectDivergence(t, "")
}

func TestGivenUpReplicaIsReportedUntilItIsUntagged(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.unlink("birch")
	noError(t, amber.manager.RemoveReplica(t.Context(), "orders", "birch"))
	ps.settle(t)
	amber.expectDivergence(t, "")
	birch.expectDivergence(t, "amber, where this replica was given up")
	delete(birch.table().Tags, divergedTag)
	ps.settle(t)
	birch.expectDivergence(t, "")
}
