package store

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Target is a scalable target with the version of its table's record that it was found in.
type Target struct {
	Table *catalog.Table
	catalog.ScalingTarget
}

// TargetsOf returns the targets of a table. A table that is nil or being deleted has none.
func TargetsOf(t *catalog.Table) []Target {
	if t == nil || t.Status == catalog.Deleting {
		return nil
	}
	var targets []Target
	for _, s := range t.Scaling {
		targets = append(targets, Target{t, s})
	}
	return targets
}

// Targets returns the targets of all tables by their keys.
func Targets(s *catalog.State) map[string]Target {
	targets := map[string]Target{}
	for _, table := range s.Tables {
		for _, t := range TargetsOf(table) {
			targets[t.Key()] = t
		}
	}
	return targets
}

// In returns the same target in another version of its table's record, which may be nil.
func (t Target) In(table *catalog.Table) (Target, bool) {
	for _, other := range TargetsOf(table) {
		if table.ID == t.Table.ID && other.ScalingDimension == t.ScalingDimension && other.CreatedMillis == t.CreatedMillis {
			return other, true
		}
	}
	return Target{}, false
}

// ID differs from that of an earlier target or table of the same name.
func (t Target) ID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%t/%d", t.Table.ID, t.Index, t.Write, t.CreatedMillis))
	return hex.EncodeToString(sum[:18])
}

// Key is the key of the target's record. It begins with the table's ID.
func (t Target) Key() string { return t.Table.ID + "/" + t.ID() }

// ResourceID is the API's name of the table or index, within its account.
func (t Target) ResourceID() string {
	if t.Index == "" {
		return "table/" + t.Table.ShortName()
	}
	return "table/" + t.Table.ShortName() + "/index/" + t.Index
}

// Bounds identifies one setting of a target's minimum and maximum.
type Bounds struct {
	Min int64  `json:"min"`
	Max int64  `json:"max"`
	Run string `json:"run,omitempty"`
}

// Bounds returns the current setting.
func (t Target) Bounds() Bounds { return Bounds{t.MinUnits, t.MaxUnits, t.LastRun} }
