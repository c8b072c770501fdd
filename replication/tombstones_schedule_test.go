package replication

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/layout"
)

type followerCluster struct{ Cluster }

func (followerCluster) Lead(cluster.GroupID) (sender.Partition, uint64, bool) { return nil, 0, false }

// Only a failed scan is repeated before its next scheduled time.
func TestTombstoneScanFailsWithoutLeadership(t *testing.T) {
	r := &Replicator{config: Config{Cluster: followerCluster{}}}
	if r.collectPartition(t.Context(), nil, 1) == nil {
		t.Error("the scan counts as done")
	}
}

// A partition of 1 KB items loses all of them to TTL within their lifetime, and gets as many new ones.
func TestTombstoneScansUnderTTL(t *testing.T) {
	const days = 10
	const day, retention = 24 * 60, 20 // minutes
	for _, test := range []struct{ items, lifetimeDays, minScans, maxScans int64 }{
		{50_000, 1, 100, 300}, {10_000_000, 1, 12, 22}, {10_000_000, 30, 2, 3}, {10_000_000, 365, 1, 1},
	} {
		schedule := gcSchedule{every: time.Minute, at: map[uint64]gcScan{}}
		m := layout.Meta{Items: test.items, Bytes: test.items * 1000}
		perMinute, scans := test.items/test.lifetimeDays/day, int64(0)
		for minute := range int64(days * day) {
			m.Tombstones += perMinute
			m.GCRounds.Threshold = 1 + minute/5
			if schedule.due(m, false, time.Unix(60*minute, 0)) {
				scans, m.Tombstones = scans+1, min(m.Tombstones, retention*perMinute)
			}
			if m.Tombstones > m.Items/itemsPerTombstone+perMinute {
				t.Fatalf("%+v: %d tombstones have accumulated", test, m.Tombstones)
			}
		}
		t.Logf("%+v: %d scans in %d days", test, scans, days)
		if scans < days*test.minScans || scans > days*test.maxScans {
			t.Errorf("%+v: too few or too many scans a day", test)
		}
	}
}
