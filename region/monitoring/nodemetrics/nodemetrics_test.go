package nodemetrics

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
)

// TestNodeIsMeasured reads what Prometheus would.
func TestNodeIsMeasured(t *testing.T) {
	measured, err := telemetry.New(telemetry.Options{Region: "eu", Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	facts := nodeFacts{version: "v1", clusterVersion: 1}
	if err := observeNode(measured.Meters(), func() nodeFacts { return facts }).Err(); err != nil {
		t.Fatal(err)
	}
	page := func() string {
		w := httptest.NewRecorder()
		measured.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		var lines []string
		for line := range strings.Lines(w.Body.String()) {
			if strings.HasPrefix(line, "roundtable_") {
				lines = append(lines, line)
			}
		}
		return strings.Join(lines, "")
	}
	const unchecked = `roundtable_disk_slow 0
roundtable_disk_sync_seconds 0
roundtable_integrity_checked_timestamp_seconds{check="comparison"} 0
roundtable_integrity_checked_timestamp_seconds{check="scrub"} 0
roundtable_integrity_findings{kind="count-mismatch",state="blocked"} 0
roundtable_integrity_findings{kind="count-mismatch",state="repaired"} 0
roundtable_integrity_findings{kind="count-mismatch",state="repairing"} 0
roundtable_integrity_findings{kind="damaged-file",state="blocked"} 0
roundtable_integrity_findings{kind="damaged-file",state="repaired"} 0
roundtable_integrity_findings{kind="damaged-file",state="repairing"} 0
roundtable_integrity_findings{kind="divergent-peer",state="blocked"} 0
roundtable_integrity_findings{kind="divergent-peer",state="repaired"} 0
roundtable_integrity_findings{kind="divergent-peer",state="repairing"} 0
roundtable_integrity_findings{kind="no-majority",state="blocked"} 0
roundtable_integrity_findings{kind="no-majority",state="repaired"} 0
roundtable_integrity_findings{kind="no-majority",state="repairing"} 0
roundtable_integrity_found_timestamp_seconds 0
roundtable_integrity_overdue{check="comparison"} 0
roundtable_integrity_overdue{check="scrub"} 0
`
	// Neither the time nor a disk is known, as in memory.
	want := `roundtable_build_info{version="v1"} 1
roundtable_cluster_version 1
roundtable_cluster_version_supported 13
roundtable_disk_free_bytes 0
roundtable_disk_size_bytes 0
` + unchecked + `roundtable_node_plain 0
roundtable_node_ready 0
roundtable_partitions_hibernating 0
roundtable_partitions_leaderless 0
roundtable_partitions_misplaced 0
roundtable_partitions_short 0
roundtable_partitions_wakeups_total 0
roundtable_snapshot_installed_total 0
roundtable_snapshot_received_bytes_total 0
roundtable_snapshot_resumed_total 0
roundtable_snapshot_sent_bytes_total 0
roundtable_wal_budget_bytes 0
roundtable_wal_size_bytes 0
roundtable_wal_slowed_partitions 0
`
	if diff := cmp.Diff(want, page()); diff != "" {
		t.Errorf("before the start (-want +got):\n%s", diff)
	}
	facts = nodeFacts{
		version: "v1", clusterVersion: 6,
		ready: true, clock: clock.Status{Known: true, Offset: -90 * time.Minute}, freeBytes: 3, totalBytes: 10,
		leaderless: 1, short: 2, misplaced: 3, tables: map[string]tableSize{"orders": {items: 5, bytes: 70, behind: 2}}, plain: 2, expires: time.Unix(1_800_000_000, 0),
	}
	facts.hibernating, facts.wakeups = 4, 9
	facts.snapshots = snapshotFacts{installed: 1, received: 20, resumed: 3, sent: 40}
	facts.wal = walFacts{size: 96, budget: 128, slowed: 1}
	want = `roundtable_build_info{version="v1"} 1
roundtable_certificate_expires_seconds 1.8e+09
roundtable_clock_ahead_seconds -5400
roundtable_cluster_version 6
roundtable_cluster_version_supported 13
roundtable_disk_free_bytes 3
roundtable_disk_size_bytes 10
` + unchecked + `roundtable_node_plain 2
roundtable_node_ready 1
roundtable_partitions_hibernating 4
roundtable_partitions_leaderless 1
roundtable_partitions_misplaced 3
roundtable_partitions_short 2
roundtable_partitions_wakeups_total 9
roundtable_snapshot_installed_total 1
roundtable_snapshot_received_bytes_total 20
roundtable_snapshot_resumed_total 3
roundtable_snapshot_sent_bytes_total 40
roundtable_table_items{table="orders"} 5
roundtable_table_size_bytes{table="orders"} 70
roundtable_table_unindexed{table="orders"} 2
roundtable_wal_budget_bytes 128
roundtable_wal_size_bytes 96
roundtable_wal_slowed_partitions 1
`
	if diff := cmp.Diff(want, page()); diff != "" {
		t.Errorf("later (-want +got):\n%s", diff)
	}
}
