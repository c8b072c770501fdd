package globaltable

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// override sets a region's overrides through another region.
func (ps *fakeRegions) override(t *testing.T, by, region string, o schema.Overrides) {
	t.Helper()
	if err := ps.byName[by].manager.UpdateReplicas(context.Background(), "orders", map[string]schema.Overrides{region: o}); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	ps.agree(t)
}

// An override holds until the setting is changed for all regions.
func TestOverrides(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	amber.set(t, func(t *catalog.Table) {
		x := indexOn("ages", "age", item.N)
		x.ReadUnits, x.WriteUnits = 10, 10
		t.AddIndex(x)
		t.BillingMode, t.ReadUnits, t.WriteUnits = schema.Provisioned, 10, 10
	})
	ps.settle(t)

	check := func(when string, p *fakeRegion, reads, indexReads int64, class string) {
		t.Helper()
		if got := p.table(); got.ReadUnits != reads || got.Index("ages").ReadUnits != indexReads || got.TableClass != class {
			t.Errorf("%s, %s has %d read units, %d of the index, and is %q", when, p.name, got.ReadUnits, got.Index("ages").ReadUnits, got.TableClass)
		}
	}
	reads := int64(5)
	own := schema.Overrides{ReadUnits: &reads, TableClass: "STANDARD_INFREQUENT_ACCESS", IndexReadUnits: map[string]int64{"ages": 6, "none": 7}}
	ps.override(t, "amber", "birch", own)
	check("with overrides", birch, 5, 6, "STANDARD_INFREQUENT_ACCESS")
	check("beside them", cedar, 10, 10, "")

	cedar.set(t, func(t *catalog.Table) { t.WriteUnits, t.Expires = 20, "until" })
	birch.set(t, func(t *catalog.Table) {
		t.Indexes = slices.Clone(t.Indexes)
		t.Index("ages").WriteUnits = 30
	})
	ps.settle(t)
	ps.agree(t)
	check("after other changes", birch, 5, 6, "STANDARD_INFREQUENT_ACCESS")
	check("after other changes", amber, 10, 10, "")

	same := int64(10)
	ps.override(t, "birch", "birch", schema.Overrides{ReadUnits: &same})
	check("with what all have", birch, 10, 6, "STANDARD_INFREQUENT_ACCESS")
	ps.override(t, "cedar", "birch", own)

	amber.set(t, func(t *catalog.Table) { t.ReadUnits, t.TableClass = 12, "STANDARD" })
	ps.settle(t)
	ps.agree(t)
	check("after a change for all", birch, 12, 6, "STANDARD")

	ps.override(t, "cedar", "birch", own)
	birch.set(t, func(t *catalog.Table) { t.ReadUnits = 7 })
	ps.settle(t)
	ps.agree(t)
	check("after a change in the region that had its own", amber, 7, 10, "STANDARD")
	check("after a change in the region that had its own", birch, 7, 6, "STANDARD_INFREQUENT_ACCESS")

	ps.override(t, "cedar", "amber", own)
	birch.set(t, func(t *catalog.Table) { t.TableClass = "STANDARD" }) // as it is elsewhere
	ps.settle(t)
	ps.agree(t)
	check("after a change to what all have", birch, 7, 6, "STANDARD")
	check("after a change to what all have", amber, 5, 6, "STANDARD")
}

// A region that rejoins loses its earlier overrides. The last remaining replica keeps its values.
func TestOverridesEnd(t *testing.T) {
	ctx, most := context.Background(), int64(100)
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	ps.override(t, "amber", "birch", schema.Overrides{MaxReadUnits: &most})
	ps.override(t, "amber", "amber", schema.Overrides{TableClass: "STANDARD_INFREQUENT_ACCESS"})
	if err := amber.manager.RemoveReplica(ctx, "orders", "birch"); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	if err := amber.manager.AddReplica(ctx, "orders", "birch", schema.Overrides{PretendedKey: "a key"}); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	ps.agree(t)
	if got := birch.table(); got.MaxReadUnits != 0 || got.TableClass != "STANDARD_INFREQUENT_ACCESS" || got.PretendedKey != "a key" {
		t.Errorf("added again, a region has %+v", got.Table)
	}
	if got := amber.table(); got.TableClass != "STANDARD_INFREQUENT_ACCESS" || got.PretendedKey != "" {
		t.Errorf("the region that was alone has %+v", got.Table)
	}
	err := amber.manager.UpdateReplicas(ctx, "orders", map[string]schema.Overrides{"elm": {TableClass: "STANDARD"}})
	if err == nil || !strings.Contains(err.Error(), "without these replicas: [elm]") {
		t.Errorf("a region that is no member: %v", err)
	}
}
