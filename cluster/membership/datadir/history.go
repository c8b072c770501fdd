package datadir

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// History is the part of the identity that detects disk rollbacks.
type History struct {
	// Starts are the last few starts from the disk, in order.
	Starts []Start `json:"starts,omitempty"`
	// RolledBack is set while the disk may lack something that the node acknowledged.
	RolledBack bool `json:"doubt,omitempty"`
	// Incarnations is the last saved incarnation of each other node.
	Incarnations map[cluster.NodeID]transport.Incarnation `json:"lives,omitempty"`
}

// Start is one process start. Position is the log position at that time.
type Start struct {
	Boot     uint64 `json:"boot"`
	Process  uint64 `json:"process"`
	Position uint64 `json:"position"`
}

// maxStarts bounds the history. A rollback past it is detected by the boot count alone.
const maxStarts = 20

// AddStart appends a start and drops the oldest beyond the limit.
func (m *History) AddStart(s Start) {
	m.Starts = append(slices.Clone(m.Starts), s)
	m.Starts = m.Starts[max(0, len(m.Starts)-maxStarts):]
}

// Includes reports whether an incarnation that another node saw is part of this disk's history.
// boot and position are the current values.
func (m *History) Includes(l transport.Incarnation, boot, position uint64) bool {
	for i, s := range m.Starts {
		if s.Boot != l.Boot {
			continue
		}
		if i+1 < len(m.Starts) {
			position = m.Starts[i+1].Position
		}
		return (l.Process == s.Process || l.Process == 0) && l.Position <= position
	}
	return l.Boot <= boot
}
