package globaltable

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// asClient changes the table through the manager.
func (p *fakeRegion) asClient(t *testing.T, change func(*catalog.Table)) {
	t.Helper()
	p.world.now = p.world.now.Add(time.Second)
	_, err := p.manager.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { change(t); return nil })
	noError(t, err)
}

// protectAll gives the replica every kind of protection. Its policies and tags contain mark.
func (p *fakeRegion) protectAll(t *testing.T, mark string) {
	t.Helper()
	p.asClient(t, func(t *catalog.Table) {
		t.StartVisibleStream()
		label := t.LatestStream().Label()
		t.Policies = map[string]schema.Policy{"": {Text: mark, Millis: 7}, label: {Text: mark + " stream/" + label, Millis: 8}}
		t.Tags, t.StreamTags = map[string]string{"team": mark}, schema.TagSets{label: {"team": mark}}
		t.InheritedTags = schema.TagSets{"": {"frozen": mark}, label: {"frozen": mark}}
		t.DeletionProtection = true
	})
	// The backup service writes to the catalog directly.
	_, err := p.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { t.PITR = &catalog.PITR{Days: 9}; return nil })
	noError(t, err)
}

func (p *fakeRegion) expectProtection(t *testing.T, mark string) {
	t.Helper()
	got := p.table()
	label := got.LatestStream().Label()
	for what, ok := range map[string]bool{
		"policies":            maps.Equal(got.Policies, map[string]schema.Policy{"": {Text: mark, Millis: 7}, label: {Text: mark + " stream/" + label, Millis: 8}}),
		"tags":                got.Tags["team"] == mark && got.StreamTags[label]["team"] == mark,
		"inherited tags":      len(got.InheritedTags[""]) == 1 && got.InheritedTags[""]["frozen"] == mark && got.InheritedTags[label]["frozen"] == mark,
		"deletion protection": got.DeletionProtection,
	} {
		if !ok {
			t.Errorf("%s lacks its %s of %q: %+v", p.name, what, mark, got.Table)
		}
	}
	if got.Status == catalog.Active && got.PITR == nil && got.PendingPITRDays != 9 {
		t.Errorf("%s awaits PITR for %d days, want 9", p.name, got.PendingPITRDays)
	}
}

func (p *fakeRegion) expectNoProtection(t *testing.T) {
	t.Helper()
	if got := p.table(); len(got.Policies)+len(got.Tags)+len(got.StreamTags)+got.PendingPITRDays > 0 || got.DeletionProtection {
		t.Errorf("%s has protection that it was not given: %+v", p.name, got)
	}
}

func (p *fakeRegion) loseDisks() {
	p.world.now = p.world.now.Add(time.Minute)
	p.rebootstrap(false)
	p.state.Region.Level = command.NewestVersion
}

// expectQuiet fails if the regions keep changing their catalogs.
func (ps *fakeRegions) expectQuiet(t *testing.T) {
	t.Helper()
	revisions := func() (sum uint64) {
		for _, p := range ps.byName {
			sum += p.state.Revision
		}
		return sum
	}
	ps.settle(t)
	before := revisions()
	if ps.settle(t); revisions() != before {
		t.Error("the regions keep exchanging changes")
	}
}

func TestRebuiltReplicaIsCreatedWithItsOwnProtection(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.protectAll(t, "amber's")
	birch.protectAll(t, "birch's")
	ps.settle(t)
	for range 2 {
		birch.loseDisks()
		noError(t, birch.manager.create(t.Context(), amber.manager.recordFor(amber.table(), "birch"), true))
		birch.expectProtection(t, "birch's")
		birch.loseDisks()
		ps.expectQuiet(t)
		birch.expect(t, catalog.Active)
		birch.expectProtection(t, "birch's")
		amber.expectProtection(t, "amber's")
	}
}

func TestRebuiltReplicaTakesTheLatestProtection(t *testing.T) {
	// A region that is bootstrapped again may be held at the previous cluster version.
	for _, clusterVersion := range []command.ClusterVersion{command.MinVersion, command.NewestVersion} {
		ps := replicated(t, "amber", "birch", "cedar")
		birch := ps.byName["birch"]
		birch.protectAll(t, "old")
		ps.settle(t)
		birch.protectAll(t, "new")
		noError(t, ps.exchange("birch", "cedar"))
		birch.loseDisks()
		birch.state.Region.Level = clusterVersion
		noError(t, ps.exchange("amber", "birch"))
		birch.state.Region.Level, ps.now = command.NewestVersion, ps.now.Add(time.Minute)
		birch.manager.round(t.Context())
		ps.settle(t)
		birch.expectProtection(t, "new")
	}
}

func TestRolledBackReplicaRegainsItsProtection(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	birch := ps.byName["birch"]
	birch.protectAll(t, "old")
	ps.settle(t)
	snapshot := birch.state
	birch.protectAll(t, "new")
	birch.asClient(t, func(t *catalog.Table) { t.DeletionProtection = false })
	ps.settle(t)

	birch.state = snapshot
	birch.asClient(t, func(t *catalog.Table) { t.Tags = map[string]string{"team": "newest"} })
	ps.expectQuiet(t)
	if got := birch.table(); got.Policies[""].Text != "new" || got.DeletionProtection || got.Tags["team"] != "newest" {
		t.Errorf("birch has %+v", got.Table)
	}
}

func TestRemovedProtectionStaysRemoved(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	birch := ps.byName["birch"]
	birch.protectAll(t, "old")
	ps.settle(t)
	birch.asClient(t, func(t *catalog.Table) {
		t.Policies, t.Tags, t.StreamTags, t.InheritedTags, t.DeletionProtection, t.PITR = nil, nil, nil, nil, false, nil
	})
	ps.settle(t)
	birch.loseDisks()
	ps.settle(t)
	birch.expectNoProtection(t)
}

func TestReplicaThatIsAddedAgainStartsAfresh(t *testing.T) {
	for _, olderInviter := range []bool{false, true} {
		ps := replicated(t, "amber", "birch")
		amber, birch := ps.byName["amber"], ps.byName["birch"]
		birch.protectAll(t, "old")
		birch.asClient(t, func(t *catalog.Table) { t.DeletionProtection = false })
		ps.settle(t)
		noError(t, amber.manager.RemoveReplica(t.Context(), "orders", "birch"))
		ps.settle(t)
		before := amber.table().Global.Each
		noError(t, amber.manager.AddReplica(t.Context(), "orders", "birch", schema.Overrides{}))
		for _, name := range protection.Names("birch") {
			if s, ok := before[name]; ok && olderInviter {
				amber.table().Global.Each[name] = s
			}
		}
		ps.settle(t)
		birch.expectNoProtection(t)
		birch.loseDisks()
		ps.settle(t)
		birch.expectNoProtection(t)
	}
}

func TestProtectionIsPublishedOnceTheRegionIsUpgraded(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.state.Region.Level, birch.state.Region.Level = command.V12, command.V12
	for _, p := range ps.byName { // the fixture has published these at the current version
		delete(p.table().Global.Each, protection.KeyOrderName("amber"))
		delete(p.table().Global.Each, protection.KeyOrderName("birch"))
	}
	birch.protectAll(t, "old")
	ps.expectQuiet(t)
	for name := range birch.table().Global.Each {
		if strings.HasPrefix(name, protection.Prefix) {
			t.Errorf("%s was written at cluster version 12", name)
		}
	}
	upgraded := *birch.state
	upgraded.Region.Level, birch.state = command.VersionReplicaProtection, &upgraded
	ps.expectQuiet(t)
	birch.loseDisks()
	ps.settle(t)
	birch.expectProtection(t, "old")
	amber.expectNoProtection(t)
}

func TestProtectionThatDoesNotFitHoldsUpNothing(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	birch := ps.byName["birch"]
	_, err := birch.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
		t.Policies = map[string]schema.Policy{"": {Text: strings.Repeat("x", limits.MaxTableSettingsBytes)}}
		return nil
	})
	noError(t, err)
	birch.asClient(t, func(t *catalog.Table) { t.DeletionProtection = true })
	if size := len(encode(birch.table().Global.Each)); size > limits.MaxTableSettingsBytes {
		t.Errorf("the settings take %d bytes, which the catalog refuses", size)
	}
	if got := birch.manager.TablesWithUnpublishedProtection(); len(got) != 1 || got[0] != "orders" {
		t.Errorf("reported %q", got)
	}
	delete(birch.table().Global.Each, protection.KeyOrderName("birch"))
	birch.asClient(t, func(*catalog.Table) {})
	if _, ok := birch.table().Global.Each[protection.KeyOrderName("birch")]; ok {
		t.Error("the key order says that the protection is complete")
	}
	birch.protectAll(t, "short")
	if got := birch.manager.TablesWithUnpublishedProtection(); len(got) != 0 {
		t.Errorf("with a short policy, reported %q", got)
	}
}

func TestMalformedProtectionIsRefused(t *testing.T) {
	g := &catalog.Global{}
	putSetting(g, protection.Prefix+"birch/future", encode("text"), g.Next("birch", 1))
	noError(t, checkSettings(g.Each))
	for _, name := range protection.Names("birch") {
		if checkSettings(map[string]catalog.Setting{name: {Version: g.Next("birch", 1), Value: encode("text")}}) == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}
