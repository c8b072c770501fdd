package journal

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// conflictLimit returns how many conflicts a partition keeps.
func conflictLimit(m *layout.Meta) uint64 {
	if m.Settings != nil && m.Settings.ConflictLimit != 0 {
		return m.Settings.ConflictLimit
	}
	return schema.DefaultConflictLimit
}

// Dropped is how many records are missing from a conflict log because it was full. The zero value
// means that this is unknown.
type Dropped struct {
	Count uint64
	// Exact is false if Count is only a lower bound, because an earlier release did not count.
	Exact bool
}

// Plus returns the total of two logs.
func (d Dropped) Plus(other Dropped) Dropped {
	return Dropped{Count: d.Count + other.Count, Exact: d.Exact && other.Exact}
}

// DroppedConflicts returns how many records a partition has dropped. The count returns to 0 once the
// newest of them would have expired.
func DroppedConflicts(m *layout.Meta) Dropped {
	if m.ClusterVersion < command.VersionConflictLimit {
		// Dropped records are older than all others. A log that is not full has lost a record to its
		// age since it last dropped one, so those have expired too.
		return Dropped{Exact: m.FirstConflict <= 1 || m.NextConflict-m.FirstConflict < schema.DefaultConflictLimit}
	}
	return Dropped{Count: m.Dropped.Count, Exact: !m.Dropped.Uncounted}
}

// BeginCountingDropped must be called before m.ClusterVersion rises to command.VersionConflictLimit.
func BeginCountingDropped(m *layout.Meta) {
	if !DroppedConflicts(m).Exact {
		m.Dropped = layout.DroppedConflicts{Millis: m.WallMillis, Uncounted: true}
	}
}
