package globaltable

import (
	"maps"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (p *fakeRegion) setLevel(level command.Level) {
	state := *p.state
	state.Region.Level = level
	p.state = &state
}

// storeTags sets tags as a release does that does not know them.
func (p *fakeRegion) storeTags(tags map[string]string) {
	state, t := *p.state, *p.table()
	t.Tags = tags
	state.Tables = map[string]*catalog.Table{t.Name: &t}
	p.state = &state
}

func (ps *fakeRegions) wantMerge(t *testing.T, want catalog.AttributeMerge) {
	t.Helper()
	for _, name := range ps.names {
		if table := ps.byName[name].table(); table != nil && table.Merge != want {
			t.Fatalf("%s has %+v, want %+v", name, table.Merge, want)
		}
	}
}

func TestMergeTagsOfAnEarlierReleaseWaitForAllRegions(t *testing.T) {
	ps := newFakeRegions("amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	for _, p := range ps.byName {
		p.setLevel(command.LevelAttributeMerge - 1)
	}
	ps.createTable("amber")
	amber.storeTags(map[string]string{catalog.ConflictResolutionTag: "attribute"})
	for _, name := range ps.names[1:] {
		noError(t, amber.manager.AddReplica(t.Context(), "orders", name, schema.Overrides{}))
		ps.settle(t)
	}
	birch.storeTags(map[string]string{catalog.CountersTag: "likes"})
	cedar.storeTags(map[string]string{catalog.ConflictResolutionTag: "newest", catalog.CountersTag: "id"})

	for _, p := range []*fakeRegion{amber, birch, cedar} {
		ps.settle(t)
		ps.wantMerge(t, catalog.AttributeMerge{})
		for name := range amber.table().Global.Each {
			if name == catalog.MergeUsedSetting || name == tagSetting+catalog.ConflictResolutionTag || name == tagSetting+catalog.CountersTag {
				t.Fatalf("%s was shared before %s was upgraded", name, p.name)
			}
		}
		p.setLevel(command.LevelAttributeMerge)
	}
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Counters: "likes"})
	want := map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "likes"}
	if got := cedar.table().Tags; !maps.Equal(got, want) {
		t.Errorf("the region with invalid values has %v, want %v", got, want)
	}
}

func TestInvalidMergeTagsOfAnEarlierReleaseAreIgnored(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.storeTags(map[string]string{catalog.ConflictResolutionTag: "newest"})
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{})
	birch.storeTags(map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "likes id"})
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Revised: true})

	revision := birch.state.Revision
	if ps.settle(t); birch.state.Revision != revision {
		t.Error("an invalid tag keeps changing the catalog")
	}
}

// One region may add an older one while another enables merging.
func TestReplicaMergesOnceItsRegionIsUpgraded(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	tags := map[string]string{catalog.ConflictResolutionTag: "attribute"}
	_, err := amber.manager.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { t.Tags = tags; return nil })
	noError(t, err)
	birch.setLevel(command.LevelAttributeMerge - 1)
	birch.storeTags(tags)
	if ps.settle(t); birch.table().Merge.Enabled || !amber.table().Merge.Enabled {
		t.Fatalf("amber has %+v, and the older region %+v", amber.table().Merge, birch.table().Merge)
	}
	birch.setLevel(command.LevelAttributeMerge)
	if ps.settle(t); birch.table().Merge != (catalog.AttributeMerge{Enabled: true}) {
		t.Fatalf("a region at version 10 has %+v", birch.table().Merge)
	}
	birch.setLevel(command.LevelRevisedMerge)
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Revised: true})
}

func TestRevisedMergeWaitsForAllRegions(t *testing.T) {
	ps := newFakeRegions("amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	birch.setLevel(command.LevelRevisedMerge - 1)
	cedar.setLevel(command.LevelRevisedMerge - 1)
	ps.createTable("amber")
	amber.storeTags(map[string]string{catalog.ConflictResolutionTag: "attribute"})
	noError(t, amber.manager.AddReplica(t.Context(), "orders", "birch", schema.Overrides{}))
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true})
	amber.expectWait(t, "amber", "birch has not confirmed cluster version 11")

	birch.setLevel(command.LevelRevisedMerge)
	ps.settle(t)
	amber.expectWait(t, "amber", "")
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Revised: true})
	err := amber.manager.AddReplica(t.Context(), "orders", "cedar", schema.Overrides{})
	if err == nil || !strings.Contains(err.Error(), "requires cluster version 11. Upgrade all nodes of region cedar") {
		t.Errorf("adding a region at version 10: %v", err)
	}

	_, err = amber.manager.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { t.Tags = nil; return nil })
	noError(t, err)
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Revised: true})
}

func TestExpiredValuesWaitForAllRegions(t *testing.T) {
	ps := newFakeRegions("amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	birch.setLevel(command.LevelExpiredValues - 1)
	cedar.setLevel(command.LevelExpiredValues - 1)
	ps.createTable("amber")
	amber.storeTags(map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "ends"})
	noError(t, amber.manager.AddReplica(t.Context(), "orders", "birch", schema.Overrides{}))
	ps.settle(t)
	amber.expectWait(t, "amber", "")

	_, err := amber.manager.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { t.Expires = "ends"; return nil })
	noError(t, err)
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Counters: "ends", Revised: true})
	amber.expectWait(t, "amber", "birch has not confirmed cluster version 12")

	birch.setLevel(command.LevelExpiredValues)
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Counters: "ends", Revised: true, ExpiredValues: true})
	err = amber.manager.AddReplica(t.Context(), "orders", "cedar", schema.Overrides{})
	if err == nil || !strings.Contains(err.Error(), "requires cluster version 12. Upgrade all nodes of region cedar") {
		t.Errorf("adding a region at version 11: %v", err)
	}
}
