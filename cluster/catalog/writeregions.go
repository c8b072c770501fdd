package catalog

import (
	"slices"
	"strings"
)

// WriteRegionsTag lists, separated by spaces, the regions of a global table that accept client writes.
// All replicas share it.
const WriteRegionsTag = "roundtable:write-regions"

// WriteRegions returns the regions that accept client writes, or nil if all do. The tag has no effect
// on a table with a single replica, or before the first of its regions is added. It stays in effect
// when they are removed, because the remaining replicas could otherwise conflict.
func (t *Table) WriteRegions() []string {
	if t.Global == nil || t.Tags[WriteRegionsTag] == "" || !t.Global.HasSeveralReplicas() {
		return nil
	}
	regions := strings.Fields(t.Tags[WriteRegionsTag])
	if !slices.ContainsFunc(regions, func(region string) bool { _, added := t.Global.Members[region]; return added }) {
		return nil
	}
	return regions
}

// Serving reports whether a replica is complete and is not being deleted.
func (m Member) Serving() bool { return m.Present && m.Status == ReplicaActive && !m.Draining() }
