package process_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// codesOf formats problems as "cause(effect effect) other".
func codesOf(problems []problem.Problem) string {
	var all []string
	for _, p := range problems {
		all = append(all, strings.TrimSuffix(p.Code+"("+codesOf(p.Effects)+")", "()"))
	}
	return strings.Join(all, " ")
}

// problemsAfter applies the rules at noon to a healthy region with some fields changed.
func problemsAfter(t *testing.T, change string) []problem.Problem {
	t.Helper()
	const healthy = `"region": "eu", "node": "a", "redundancy": {"partitions": 1}, "replication": [{"region": "us", "linked": 2}],
		"nodes": [{"id": "a", "reachable": true}, {"id": "b", "reachable": true}],
		"strongClusters": [{"name": "s", "regions": ["ap", "eu", "us"], "redundancy": {"partitions": 1}}]`
	var s regionstatus.Status
	for _, fields := range []string{healthy, strings.NewReplacer("~", "2025-03-01T", "e9", "000000000").Replace(change)} {
		if err := json.Unmarshal([]byte("{"+fields+"}"), &s); err != nil {
			t.Fatalf("%s: %v", change, err)
		}
	}
	return process.ProblemsOfReports(s, time.Date(2025, 3, 1, 12, 0, 0, 0, time.UTC), `{"problems": []}`)
}

func nodeB(fields string) string { return `"nodes": [{}, {` + fields + `}]` }

// withStore gives the region an object store and a system table.
const withStore = `"objectStore": {"a": {}, "b": {}}, "system": [{}]`

var problemCases = [][2]string{
	{``, ""},
	{`"waiting": "a seed", "notReady": {"a": "a seed"}, "redundancy": {"partitions": 0}`, "node_not_joined(redundancy_unknown)"},
	{`"notReady": {"b": "behind"}, "exhausted": {"a": ["cpu"]}`, "node_overloaded node_not_ready"},
	{nodeB(`"reachable": false, "leaving": "drained", "assigned": 1`), "node_unreachable"},
	{nodeB(`"reachable": false, "leaving": "drained"`), "node_unreachable"},
	{nodeB(`"reachable": false`) + `, "replication": [{"linked": 1}], "strongClusters": [{"nodes": [{"id": "b@eu"}]}]`, "node_unreachable"},
	{nodeB(`"reachable": false`) + `, "redundancy": {"underReplicated": {"count": 1, "first": [{"voters": ["a", "b"]}]}}`, "node_unreachable(under_replicated)"},
	{nodeB(`"reachable": false`) + `, "redundancy": {"underReplicated": {"count": 1, "first": [{"voters": ["a"]}]}}`, "node_unreachable under_replicated"},
	{nodeB(`"disk": {"room": "roomy", "freeBytes": 15, "totalBytes": 100}`), ""},
	{nodeB(`"disk": {"room": "roomy", "freeBytes": 9, "totalBytes": 100}`), "disk_filling"},
	{nodeB(`"disk": {"room": "low"}`) + `, "strongClusters": [{"nodes": [{"id": "b@eu", "reachable": true, "disk": {"room": "low"}}]}]`, "disk_low"},
	{nodeB(`"disk": {"room": "tight", "slow": true}`), "disk_full disk_slow"},
	{nodeB(`"clock": {"known": true, "offNanos": 250000000}`), ""},
	{nodeB(`"clock": {"offNanos": 9e9}`), ""},
	{nodeB(`"clock": {"known": true, "offNanos": -300000000}`), "clock_wrong"},
	{nodeB(`"maxClusterVersion": 9`), "upgrade_incomplete"},
	{nodeB(`"maxClusterVersion": 9`) + `, "versionHeld": true`, "upgrade_not_finalized(upgrade_incomplete)"},
	{`"versionHeld": true, "plain": ["api"]`, "version_held tls_disabled"},
	{`"certificateProblems": [{"warning": true}, {}]`, "certificate_invalid certificate_warning"},
	{nodeB(`"integrity": {"findings": [{"state": "repairing"}, {"state": "repairing", "group": 9}, {"state": "blocked"}]}`), "repair_blocked data_damaged"},
	{nodeB(`"integrity": {"findings": [{"state": "repaired", "time": "~00:00:00Z"}]}`), "data_repaired"},
	{nodeB(`"integrity": {"findings": [{"state": "repaired", "time": "2025-02-28T11:00:00Z"}]}`), ""},
	{nodeB(`"integrity": {"scrub": {"intervalSeconds": 7200, "due": "~10:01:00Z"}}`), ""},
	{nodeB(`"integrity": {"scrub": {"intervalSeconds": 7200, "due": "~09:59:00Z"}, "comparison": {"incomplete": "x"}}`), "integrity_check_overdue integrity_check_incomplete"},

	{nodeB(`"peers": [{"group": 1}]`), "no_leader"},
	{nodeB(`"peers": [{"group": 1, "leader": "a"}]`), ""},
	{nodeB(`"peers": [{"group": 9}]`) + `, "partitionedIndexes": [{"partitions": [{"group": 9, "peers": ["b"]}]}]`, "no_leader"},
	{nodeB(`"peers": [{"group": 9}]`) + `, "redundancy": {"leaderless": {"count": 1}},
		"tables": [{"status": "CREATING", "partitions": [{"group": 9, "peers": ["b"]}]}]`, "redundancy_unknown"},
	{nodeB(`"reachable": false`) + `, "tables": [{"partitions": [{"group": 9, "peers": ["b"]}]}]`, "node_unreachable no_leader"},
	{`"redundancy": {"leaderless": {"count": 1}}`, "no_leader redundancy_unknown"},
	{`"redundancy": {"criticalNodes": [{"unavoidable": true}]}`, ""},
	{`"redundancy": {"criticalZones": [{}, {}], "misplaced": {"count": 20}}`, "single_point_of_failure misplaced"},
	{`"strongClusters": [{"misplaced": [9], "nodes": [{"id": "x@us"}]}]`, "node_unreachable strong_table_misplaced"},
	{nodeB(`"moveWaits": [{"groups": 2}], "peerLimit": {"reached": true}`), "partition_limit peer_move_waiting"},
	{`"oversized": [{}], "hotKeys": [{}], "fanOutTables": ["t"]`, "partition_oversized hot_key index_fan_out"},
	{`"oversized": [{}], "splits": [{"began": "~11:31:00Z"}]`, ""},
	{`"splits": [{"began": "~11:29:00Z"}]`, "split_stuck"},
	{`"partitionedIndexes": [{"lagNanos": 60e9}, {"phase": "backfilling", "lagNanos": 61e9}]`, ""},
	{`"partitionedIndexes": [{"lagNanos": 61e9}, {"damage": "a gap"}]`, "index_behind index_rebuilding"},

	{`"nodes": [{"brokenLinks": [{"from": "a", "to": "b"}]}, {"reachable": false}]`, "node_unreachable"},
	{`"nodes": [{"brokenLinks": [{"from": "a", "to": "b", "partial": true}]}, {"reachable": false}]`, "link_down(status_incomplete)"},
	{`"replication": [{"linked": 1, "unlinked": ["b"], "lagNanos": 60e9}]`, "link_down"},
	{`"replication": [{"linked": 0, "lagNanos": 61e9}], "watermarks": [{"source": "us", "staleness": 61e9}],
		"strongClusters": [{"nodes": [{"id": "x@us"}, {"id": "y@us"}]}]`, "region_unreachable(replication_lag replica_stale)"},
	{`"replication": [{"paused": ["t", "u"], "claimants": [{}], "repaired": 3}]`, "replication_paused claimant_refused items_restored"},
	{`"watermarks": [{"state": "CURRENT", "staleness": 5e9}, {"state": "BACKFILLING"}, {"unknownFor": 60e9}]`, ""},
	{`"watermarks": [{"state": "STALE", "staleness": 30e9}, {"unknownFor": 61e9}, {"refilling": "eu"}]`, "replica_stale replica_backfilling replica_delayed"},
	{`"tables": [{"divergence": "x", "replicas": {"us": "REGION_DISABLED"}}], "evacuations": [{}]`, "table_diverged replica_disabled evacuated"},
	{`"tables": [{"move": {"stalled": "x"}, "conversionError": "x"}]`, "table_move_stalled conversion_rolled_back"},

	{`"objectStore": {"a": {"state": "failing"}, "b": {"state": "failing"}}`, "object_store_failing"},
	{`"objectStore": {"a": {}, "b": {}}`, ""},
	{withStore, "backups_unreported"},
	{withStore + `, "archive": {}`, ""},
	{`"archive": {"unusable": 1, "findings": [{"unusable": true}, {"damage": "x"}]}`, "backup_unusable archive_incomplete"},
	{`"archive": {"unconfirmed": "x", "errors": ["x", "y"]}`, "move_unconfirmed backup_maintenance_failing"},
	{`"archive": {"failing": 1}`, "backup_maintenance_failing"},
	{`"pitr": [{"archived": "~11:55:00Z", "lagNanos": 300e9, "gaps": [{"to": "~11:00:00Z"}]}]`, "pitr_gap"},
	{`"pitr": [{"archived": "~11:54:00Z", "lagNanos": 360e9, "gaps": [{}]}]`, "pitr_behind pitr_interrupted"},
	{`"pitr": [{"table": "t", "error": "x"}, {"table": "u", "error": "y"}]`, "pitr_behind"},
	{`"destinations": [{"kind": "trigger", "lag": 900e9}, {"kind": "kinesis", "lag": 300e9}, {"kind": "integration", "lag": 120e9}]`, ""},
	{`"destinations": [{"kind": "integration", "lag": 1020e9, "expectedLag": 900e9}]`, ""},
	{`"destinations": [{"kind": "integration", "lag": 1021e9, "expectedLag": 900e9}]`, "destination_behind"},
	{`"destinations": [{"kind": "kinesis", "lag": 301e9}, {"kind": "integration", "lag": 121e9}]`, "destination_behind destination_behind"},
	{`"destinations": [{"kind": "trigger", "lag": 901e9, "failing": true}]`, "destination_failing(destination_behind)"},
	{`"destinations": [{"kind": "integration", "loading": true, "lag": 900e9}, {"kind": "integration", "loading": true, "lag": 901e9}]`, "integration_loading"},
}

func TestBrokenLinksHaveTwoEnds(t *testing.T) {
	strong := func(links string) string {
		return `"strongClusters": [{"nodes": [{"id": "a@eu", "reachable": true, "brokenLinks": [` + links + `]}]}]`
	}
	const first = `{"from": "a@eu", "to": "x@us", "partial": true}`
	for change, want := range map[string]string{
		`"replication": [{"linked": 1, "unlinked": ["b"]}]`:      "link_down b/us",
		`"replication": [{"linked": 0, "unlinked": ["a", "b"]}]`: "region_unreachable /us",
		strong(first): "link_down a/x@us",
		strong(first + `, {"from": "y@us", "to": "a@eu", "partial": true}`): "link_down a/us",
		strong(first + `, {"from": "b@eu", "to": "x@us", "partial": true}`): "link_down /us",
	} {
		problems := problemsAfter(t, change)
		at := problems[0].Subject
		if got := fmt.Sprintf("%s %s/%s%s", codesOf(problems), at.Node, at.RemoteNode, at.RemoteRegion); got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
}

func TestListIsNotEmptyIfReportsAreLacking(t *testing.T) {
	s := regionstatus.Status{Node: "a", Nodes: []status.Node{{ID: "a", Reachable: true}}, Redundancy: status.Redundancy{Partitions: 1}}
	for report, want := range map[string]string{
		`{"problems": []}`:                     "",
		`{"problems": [], "incomplete": true}`: "status_incomplete",
		`unreadable`:                           "status_incomplete",
	} {
		if got := codesOf(process.ProblemsOfReports(s, time.Time{}, report)); got != want {
			t.Errorf("%s: got %q, want %q", report, got, want)
		}
	}
}

// A destroyed backup must not pass the check while a new catalog leader lists the backups.
func TestUnreportedBackupsDegradeARegion(t *testing.T) {
	problems := problemsAfter(t, withStore)
	if len(problems) != 1 || !problems[0].Degrades() {
		t.Errorf("got %+v", problems)
	}
}

func TestProblemRules(t *testing.T) {
	for _, c := range problemCases {
		if got := codesOf(problemsAfter(t, c[0])); got != c[1] {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
}
