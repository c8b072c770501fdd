package catalog

import "strings"

// The tags of attribute-level merge. All replicas share them, and they require command.TenthLevel in
// all regions of the table.
const (
	// ConflictResolutionTag is ResolveByAttribute or ResolveByItem, which is the default.
	ConflictResolutionTag = "roundtable:conflict-resolution"
	// CountersTag lists, separated by spaces, the attributes whose increments are summed.
	CountersTag = "roundtable:counters"
)

// The values of ConflictResolutionTag.
const (
	ResolveByItem      = "item"
	ResolveByAttribute = "attribute"
)

// AttributeMerge is the effect of those tags on a table's partitions. It is stored beside them,
// because an earlier release accepts the tags without checking them, or the other regions.
type AttributeMerge struct {
	Enabled bool `json:"enabled"`
	// Counters has the syntax of CountersTag.
	Counters string `json:"counters,omitempty"`
}

// CounterNames lists the counters.
func (m AttributeMerge) CounterNames() []string {
	if !m.Enabled || m.Counters == "" {
		return nil
	}
	return strings.Fields(m.Counters)
}
