package globaltable

import (
	"cmp"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Write capacity is the same in all replicas, but each region's auto scaling sees only its own
// traffic. So each region records a request, and the highest is in effect. A region without one
// requests the base capacity, which is what a client last set. Scaling never changes the base, so it
// cannot overwrite a concurrent UpdateTable.

// writeRequest returns the capacity that a region has requested since the base last changed.
func writeRequest(g *catalog.Global, region, index string) (int64, bool) {
	name := writesKind.name(index)
	if _, ok := overrideOf(g, region, name); !ok {
		return 0, false
	}
	return settingValue[int64](g, ownSetting(region, name)), true
}

func baseWrites(g *catalog.Global, index string) int64 {
	if index == "" {
		return g.Settings.WriteUnits
	}
	return cmp.Or(settingValue[[2]int64](g, unitsSetting+index)[1], g.Settings.WriteUnits)
}

func requestedWrites(g *catalog.Global, region, index string) int64 {
	if units, ok := writeRequest(g, region, index); ok {
		return units
	}
	return baseWrites(g, index)
}

// scaledWrites returns the highest request for a write dimension, and false if the base applies.
func scaledWrites(t *catalog.Table, self string, d catalog.ScalingDimension) (units int64, scaled bool) {
	if !d.Write || t.BillingMode != schema.Provisioned {
		return 0, false
	}
	for region, member := range t.Global.Members {
		if member.Present || region == self {
			_, requested := writeRequest(t.Global, region, d.Index)
			scaled = scaled || requested
			units = max(units, requestedWrites(t.Global, region, d.Index))
		}
	}
	return units, scaled
}

func applyWriteRequests(t *catalog.Table, region string) {
	for _, d := range t.CapacityDimensions() {
		if units, ok := scaledWrites(t, region, d); ok {
			t.SetProvisionedUnits(d, units)
		}
	}
}

// withBaseWrites returns t with the base in place of each scaled write capacity.
func withBaseWrites(t *catalog.Table, region string) schema.Table {
	out := catalog.Table{Table: t.Table}
	for _, d := range t.CapacityDimensions() {
		if _, ok := scaledWrites(t, region, d); ok {
			out.SetProvisionedUnits(d, baseWrites(t.Global, d.Index))
		}
	}
	return out.Table
}

// RequestedWrites returns the write capacity that this region requests for a table or a GSI.
func (m *Manager) RequestedWrites(t *catalog.Table, index string) int64 {
	d := catalog.ScalingDimension{Index: index, Write: true}
	if _, ok := scaledWrites(t, m.options.Self, d); ok {
		return requestedWrites(t.Global, m.options.Self, index)
	}
	units, _ := t.ProvisionedUnits(d)
	return units
}

// RequestWrites changes this region's request, and lowers those of the others to limit. Call it
// within UpdateTable.
func (m *Manager) RequestWrites(t *catalog.Table, index string, units, limit int64) {
	name, v := writesKind.name(index), m.local.nextVersion(t)
	putSetting(t.Global, ownSetting(m.options.Self, name), encode(units), v)
	for _, region := range t.Global.Others(m.options.Self) {
		if requestedWrites(t.Global, region, index) > limit {
			putSetting(t.Global, ownSetting(region, name), encode(limit), v)
		}
	}
	applyWriteRequests(t, m.options.Self)
}

// Override sets a replica's overrides. Call it within UpdateTable.
func (m *Manager) Override(t *catalog.Table, region string, o schema.Overrides) {
	override(t, region, o, m.local.nextVersion(t))
	applySettings(t, m.options.Self, m.options.Now().UnixMilli())
}

// endScaledCapacity ends the write requests and read overrides that a client's change replaces.
func endScaledCapacity(before, t *catalog.Table, region string, v hlc.Version) {
	switched, scaling := before.BillingMode != t.BillingMode, usesScaling(t.Global)
	for _, d := range t.CapacityDimensions() {
		old, existed := before.ProvisionedUnits(d)
		units, _ := t.ProvisionedUnits(d)
		highest, scaled := scaledWrites(t, region, d)
		setByClient := units != old && (!scaled || units != highest)
		switch {
		case d.Write && scaling && (switched || !existed || setByClient):
			putSetting(t.Global, writesKind.name(d.Index), nil, v)
		case !d.Write && d.Index != "" && switched:
			putSetting(t.Global, indexReadsSetting+d.Index, nil, v)
			if x := t.Index(d.Index); t.BillingMode == schema.Provisioned {
				// recordSettings would not tell the table's capacity from the default of fitIndexUnits.
				putSetting(t.Global, unitsSetting+x.Name, encode([2]int64{x.ReadUnits, x.WriteUnits}), v)
			}
		}
	}
}

// fitIndexUnits makes the capacity of the GSIs agree with the billing mode. They are separate
// settings, so one region may add an index while another changes the mode.
func fitIndexUnits(t *schema.Table) {
	t.Indexes = slices.Clone(t.Indexes)
	for i := range t.Indexes {
		switch x := &t.Indexes[i]; {
		case x.Local:
		case t.BillingMode == schema.PayPerRequest:
			x.ReadUnits, x.WriteUnits = 0, 0
		case t.BillingMode == schema.Provisioned:
			x.ReadUnits, x.WriteUnits = cmp.Or(x.ReadUnits, t.ReadUnits), cmp.Or(x.WriteUnits, t.WriteUnits)
		}
	}
}
