package node

import (
	"cmp"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// embeddedWALShare divides the budget of an embedded node, which shares its host's disk.
const embeddedWALShare = 4

// walSize returns the budget of the WAL and the size of its segments.
func (c *Config) walSize(existing wal.Bounds) (budget, segment int64, err error) {
	var disk engine.Space
	if c.LogBudgetBytes == 0 && !c.InMemory {
		measure := c.FreeSpace
		if measure == nil {
			measure = engine.FreeSpace
		}
		if disk, err = measure(c.Dir); err != nil {
			return 0, 0, fmt.Errorf("measure the disk: %w", err)
		}
	}
	budget = cmp.Or(c.LogBudgetBytes, wal.DefaultBudget(disk.Total))
	if c.Lent {
		budget /= embeddedWALShare
	}
	return budget, cmp.Or(c.LogSegmentBytes, wal.SegmentBytesFor(budget, existing)), nil
}
