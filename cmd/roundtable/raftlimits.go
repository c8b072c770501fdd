package main

import (
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
)

const (
	minWALMB = wal.MinBudgetBytes >> 20
	maxWALMB = 1 << 20
)

// applyRaftLimits checks and sets --wal-mb and --snapshot-bandwidth.
func (s *serveSettings) applyRaftLimits(c *node.Config) error {
	if s.walMB != 0 && (s.walMB < minWALMB || s.walMB > maxWALMB) {
		return fmt.Errorf("--wal-mb must be between %d and %d, not %d", minWALMB, maxWALMB, s.walMB)
	}
	bandwidth, err := parseBandwidth("snapshot-bandwidth", s.snapshotBandwidth)
	if err != nil {
		return err
	}
	c.LogBudgetBytes, c.SnapshotBandwidth = s.walMB<<20, host.NewBandwidth(bandwidth)
	return nil
}
