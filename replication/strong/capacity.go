package strong

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The cluster's catalog holds the scalable targets of all replicas, and every capacity in which
// they differ. Each region derives its own record from them, so that it has the capacity in effect there.

func copyCapacity(to, from *catalog.Strong) {
	to.WriteScaling, to.ReadScaling, to.Units = from.WriteScaling, from.ReadScaling, from.Units
}

// applyCapacity gives t the targets and the capacity of a region's replica.
func applyCapacity(t *catalog.Table, region string) {
	t.Scaling = slices.Concat(t.Strong.WriteScaling, t.Strong.ReadScaling[region])
	applyUnits(t, region)
}

func applyUnits(t *catalog.Table, region string) {
	for _, u := range t.Strong.Units {
		if units, ok := unitsIn(t.Strong, u, region); ok {
			setUnits(t, u, units)
		}
	}
}

// unitsIn returns the value of a setting that is in effect in a region.
func unitsIn(s *catalog.Strong, u catalog.ReplicaUnits, region string) (int64, bool) {
	units, ok := u.Regions[region]
	if u.Write {
		for _, replica := range s.Regions {
			units = max(units, u.Regions[replica])
		}
	}
	return units, ok
}

// unitsOf returns t's value of a setting, and false if its index does not exist.
func unitsOf(t *catalog.Table, u catalog.ReplicaUnits) (int64, bool) {
	units, ok := t.ProvisionedUnits(u.ScalingDimension)
	switch {
	case !ok || !u.OnDemand:
		return units, ok
	case u.Index == "":
		return t.MaxReadUnits, true
	}
	return t.Index(u.Index).MaxReadUnits, true
}

func setUnits(t *catalog.Table, u catalog.ReplicaUnits, units int64) {
	switch {
	case !u.OnDemand:
		t.SetProvisionedUnits(u.ScalingDimension, units)
	case u.Index == "":
		t.MaxReadUnits = units
	case t.Index(u.Index) != nil:
		t.Indexes = slices.Clone(t.Indexes)
		t.Index(u.Index).MaxReadUnits = units
	}
}

// recordCapacity records in t.Strong what a client changed of a region's record.
func recordCapacity(before, t *catalog.Table, region string) {
	if !slices.Equal(before.Scaling, t.Scaling) {
		t.Strong.WriteScaling = targetsFor(t, true)
		setReadScaling(t.Strong, region, targetsFor(t, false))
	}
	// A value that a client sets applies to all regions.
	t.Strong.Units = slices.DeleteFunc(slices.Clone(t.Strong.Units), func(u catalog.ReplicaUnits) bool {
		units, exists := unitsOf(t, u)
		recorded, _ := unitsIn(t.Strong, u, region)
		return !exists || units != recorded
	})
}

func targetsFor(t *catalog.Table, write bool) []catalog.ScalingTarget {
	return slices.DeleteFunc(slices.Clone(t.Scaling), func(s catalog.ScalingTarget) bool { return s.Write != write })
}

func setReadScaling(s *catalog.Strong, region string, targets []catalog.ScalingTarget) {
	byRegion := map[string][]catalog.ScalingTarget{}
	maps.Copy(byRegion, s.ReadScaling)
	byRegion[region] = targets
	if len(targets) == 0 {
		delete(byRegion, region)
	}
	s.ReadScaling = byRegion
}

// editUnits changes the regions' values of a setting. They start at the value that all have.
func editUnits(t *catalog.Table, setting catalog.ReplicaUnits, edit func(byRegion map[string]int64)) {
	current, ok := unitsOf(t, setting)
	if !ok {
		return
	}
	setting.Regions = map[string]int64{}
	for _, region := range t.Strong.Regions {
		setting.Regions[region] = current
	}
	all := slices.Clone(t.Strong.Units)
	at := findUnits(t.Strong, setting)
	if at < 0 {
		all = append(all, setting)
	} else {
		maps.Copy(setting.Regions, all[at].Regions)
		all[at] = setting
	}
	edit(setting.Regions)
	t.Strong.Units = all
}

func findUnits(s *catalog.Strong, setting catalog.ReplicaUnits) int {
	return slices.IndexFunc(s.Units, func(u catalog.ReplicaUnits) bool {
		return u.ScalingDimension == setting.ScalingDimension && u.OnDemand == setting.OnDemand
	})
}

// Elsewhere returns a strong table with the capacity that it has in another region.
func (u *Manager) Elsewhere(t *catalog.Table, region string) *schema.Table {
	shared := *t
	applyUnits(&shared, region)
	return &shared.Table
}

// ReadScaling returns the read targets of another region's replica.
func (u *Manager) ReadScaling(t *catalog.Table, region string) []catalog.ScalingTarget {
	return t.Strong.ReadScaling[region]
}

// SetReadScaling replaces the read targets of another region's replica. Call it within UpdateTable.
func (u *Manager) SetReadScaling(t *catalog.Table, region string, targets []catalog.ScalingTarget) {
	setReadScaling(t.Strong, region, targets)
}

// RequestedWrites returns the write capacity that this region requests for a table or a GSI.
func (u *Manager) RequestedWrites(t *catalog.Table, index string) int64 {
	d := catalog.ScalingDimension{Index: index, Write: true}
	if at := findUnits(t.Strong, catalog.ReplicaUnits{ScalingDimension: d}); at >= 0 {
		if units, ok := t.Strong.Units[at].Regions[u.region]; ok {
			return units
		}
	}
	units, _ := t.ProvisionedUnits(d)
	return units
}

// RequestWrites changes this region's request, and lowers those of the others to limit. Call it
// within UpdateTable.
func (u *Manager) RequestWrites(t *catalog.Table, index string, units, limit int64) {
	setting := catalog.ReplicaUnits{ScalingDimension: catalog.ScalingDimension{Index: index, Write: true}}
	editUnits(t, setting, func(byRegion map[string]int64) {
		for region, requested := range byRegion {
			byRegion[region] = min(requested, limit)
		}
		byRegion[u.region] = units
	})
	applyUnits(t, u.region)
}

// Override sets a replica's read capacity or on-demand maxima. Call it within UpdateTable.
func (u *Manager) Override(t *catalog.Table, region string, o schema.Overrides) {
	override(t, region, o)
	applyUnits(t, u.region)
}

func override(t *catalog.Table, region string, o schema.Overrides) {
	set := func(onDemand bool, table *int64, indexes map[string]int64) {
		values := map[string]int64{}
		maps.Copy(values, indexes)
		if table != nil {
			values[""] = *table
		}
		for _, index := range slices.Sorted(maps.Keys(values)) {
			setting := catalog.ReplicaUnits{ScalingDimension: catalog.ScalingDimension{Index: index}, OnDemand: onDemand}
			editUnits(t, setting, func(byRegion map[string]int64) { byRegion[region] = values[index] })
		}
	}
	if t.BillingMode == schema.Provisioned {
		set(false, o.ReadUnits, o.IndexReadUnits)
	} else {
		set(true, o.MaxReadUnits, o.IndexMaxReadUnits)
	}
}

// initialCapacity returns strong with t's targets for every replica, and with the overrides.
func initialCapacity(t *catalog.Table, strong *catalog.Strong, overrides map[string]schema.Overrides) *catalog.Strong {
	t = t.Clone()
	t.Strong = strong.Clone()
	t.Strong.WriteScaling = targetsFor(t, true)
	for _, region := range strong.Regions {
		setReadScaling(t.Strong, region, targetsFor(t, false))
		override(t, region, overrides[region])
	}
	return t.Strong
}
