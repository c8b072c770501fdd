package globaltable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file implements the auto scaling settings of a replica set:
//
//	writeScaling, indexWriteScaling/NAME                      a catalog.ScalingTarget
//	own/REGION/readScaling, own/REGION/indexReadScaling/NAME  a catalog.ScalingTarget
//	own/REGION/writeUnits, own/REGION/indexWrites/NAME        the capacity that the region requests
//	writeUnits, indexWrites/NAME                              no value; its version ends older requests
//
// Unlike other settings, these are recorded only when a client changes them, and never inferred
// from a record that differs. A region that has not applied them yet therefore cannot erase them.

// settingKind is the name of a setting for the table, and its prefix for a GSI.
type settingKind struct{ table, index string }

var (
	writeScalingKind = settingKind{"writeScaling", "indexWriteScaling/"}
	readScalingKind  = settingKind{"readScaling", "indexReadScaling/"}
	writesKind       = settingKind{"writeUnits", "indexWrites/"}
)

func (k settingKind) name(index string) string {
	if index == "" {
		return k.table
	}
	return k.index + index
}

// parse returns the index that a setting of this kind is about.
func (k settingKind) parse(name string) (index string, ok bool) {
	if name == k.table {
		return "", true
	}
	return strings.CutPrefix(name, k.index)
}

func ownSetting(region, name string) string { return overridePrefix + region + "/" + name }

func targetSetting(region string, d catalog.ScalingDimension) string {
	if d.Write {
		return writeScalingKind.name(d.Index)
	}
	return ownSetting(region, readScalingKind.name(d.Index))
}

// parseTargetSetting is the inverse of targetSetting. The region of a write target is empty.
func parseTargetSetting(name string) (region string, d catalog.ScalingDimension, ok bool) {
	own, isOwn := strings.CutPrefix(name, overridePrefix)
	if !isOwn {
		index, ok := writeScalingKind.parse(name)
		return "", catalog.ScalingDimension{Index: index, Write: true}, ok
	}
	region, name, _ = strings.Cut(own, "/")
	index, ok := readScalingKind.parse(name)
	return region, catalog.ScalingDimension{Index: index}, ok
}

func isTargetSetting(name string) bool {
	_, _, ok := parseTargetSetting(name)
	return ok
}

// usesScaling reports whether a replica set has, or has had, a scalable target.
func usesScaling(g *catalog.Global) bool {
	for name := range g.Each {
		if isTargetSetting(name) {
			return true
		}
	}
	return false
}

// applyTargets gives t the scalable targets that the replica set records for a region.
func applyTargets(t *catalog.Table, region string) {
	for _, name := range slices.Sorted(maps.Keys(t.Global.Each)) {
		owner, d, ok := parseTargetSetting(name)
		if !ok || !d.Write && owner != region {
			continue
		}
		has, exists := t.ScalingTarget(d)
		want := settingValue[catalog.ScalingTarget](t.Global, name)
		want.ScalingDimension = d
		switch wanted := t.Global.Each[name].Value != nil; {
		case !wanted && exists:
			t.RemoveScalingTarget(d)
		case wanted && (!exists || has != want):
			t.SetScalingTarget(want)
		}
	}
}

// recordTargets records how a region's targets changed.
func recordTargets(g *catalog.Global, region string, before, after []catalog.ScalingTarget, v hlc.Version) {
	changed := map[catalog.ScalingDimension]json.RawMessage{}
	for _, s := range before {
		if !slices.Contains(after, s) {
			changed[s.ScalingDimension] = nil
		}
	}
	for _, s := range after {
		if !slices.Contains(before, s) {
			changed[s.ScalingDimension] = encode(s)
		}
	}
	for d, value := range changed {
		name := targetSetting(region, d)
		if !bytes.Equal(value, g.Each[name].Value) {
			putSetting(g, name, value, v)
		}
	}
}

// scalingSync keeps the auto scaling settings of a table and of its replica set in agreement.
type scalingSync struct {
	local *localRegion
}

// readScaling implements Manager.ReadScaling.
func (ss *scalingSync) readScaling(t *catalog.Table, region string) []catalog.ScalingTarget {
	remote := catalog.Table{Global: t.Global}
	applyTargets(&remote, region)
	return readTargets(remote.Scaling)
}

// setReadScaling implements Manager.SetReadScaling.
func (ss *scalingSync) setReadScaling(t *catalog.Table, region string, targets []catalog.ScalingTarget) {
	recordTargets(t.Global, region, ss.readScaling(t, region), targets, ss.local.nextVersion(t))
}

func readTargets(all []catalog.ScalingTarget) []catalog.ScalingTarget {
	return slices.DeleteFunc(slices.Clone(all), func(s catalog.ScalingTarget) bool { return s.Write })
}

// applyScaling updates a table's targets and write capacity from its replica set.
func (ss *scalingSync) applyScaling(t *catalog.Table) {
	if t.Global == nil || !usesScaling(t.Global) {
		return
	}
	applyTargets(t, ss.local.self)
	before := t.Table
	applyWriteRequests(t, ss.local.self)
	t.Billing = catalog.BillingAfter(&before, t.ReadUnits, t.WriteUnits, ss.local.now())
	catalog.RecordIndexHistory(&before, &t.Table, ss.local.now())
}

// scalingApplied reports whether applyScaling has nothing to do.
func (ss *scalingSync) scalingApplied(t *catalog.Table) bool {
	applied := *t
	ss.applyScaling(&applied)
	sameWrites := func(a, b schema.Index) bool { return a.WriteUnits == b.WriteUnits }
	return slices.Equal(applied.Scaling, t.Scaling) && applied.WriteUnits == t.WriteUnits &&
		slices.EqualFunc(applied.Indexes, t.Indexes, sameWrites)
}

// shareScaling gives a region that is being added the table's targets and this region's write requests.
func (ss *scalingSync) shareScaling(t *catalog.Table, region string) {
	// The replica set lacks this region's targets if it is new, or had no other replica.
	recordTargets(t.Global, ss.local.self, nil, t.Scaling, ss.local.nextVersion(t))
	ss.setReadScaling(t, region, readTargets(t.Scaling))
	for _, d := range t.CapacityDimensions() {
		if units, ok := writeRequest(t.Global, ss.local.self, d.Index); ok && d.Write {
			putSetting(t.Global, ownSetting(region, writesKind.name(d.Index)), encode(units), ss.local.nextVersion(t))
		}
	}
}

// checkScalingSetting rejects a malformed target or write request.
func checkScalingSetting(name string, value json.RawMessage) error {
	_, own, _ := strings.Cut(strings.TrimPrefix(name, overridePrefix), "/")
	var into any
	if isTargetSetting(name) {
		into = new(catalog.ScalingTarget)
	} else if _, ok := writesKind.parse(own); ok && strings.HasPrefix(name, overridePrefix) {
		into = new(int64)
	}
	if into == nil || value == nil {
		return nil
	}
	if err := json.Unmarshal(value, into); err != nil {
		return fmt.Errorf("setting %q: %w", name, err)
	}
	return nil
}
