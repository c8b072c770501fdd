package process_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

func textOf(problems []problem.Problem) (text string) {
	for _, p := range problems {
		text += fmt.Sprintf("%s %v: %s. %s\n", p.Message, p.Tables, p.Detail, p.Remedy) + textOf(p.Effects)
	}
	return text
}

func TestProblemsThatDegradeARegion(t *testing.T) {
	for change, want := range map[string]string{
		`{}`:                                                                                         "",
		`{"waiting": "a quorum"}`:                                                                    "has not joined",
		`{"nodes": [{"reachable": false}]}`:                                                          "node a is unreachable",
		`{"notReady": {"a": "no leader"}}`:                                                           "node a is not ready",
		`{"nodes": [{"disk": {"room": "low"}}]}`:                                                     "short of disk space",
		`{"nodes": [{"peerLimit": {"max": 9, "used": 7}}]}`:                                          "",
		`{"nodes": [{"peerLimit": {"max": 9, "reached": true}}]}`:                                    "its memory allows 9",
		`{"nodes": [{"peerLimitWait": "the new replica waits"}]}`:                                    "the new replica waits",
		`{"blockedIndexTables": ["orders"]}`:                                                         "cannot be partitioned within the nodes' memory [orders]",
		`{"redundancy": {"partitions": 0}}`:                                                          "is unknown",
		`{"redundancy": {"underReplicated": {"count": 1}}}`:                                          "1 under-replicated partition",
		`{"strongClusters": [{"regions": ["eu"]}]}`:                                                  "strong tables of eu is unknown",
		`{"replication": [{"region": "us", "linked": 1, "pending": 9}]}`:                             "",
		`{"replication": [{"region": "us"}]}`:                                                        "region us is unreachable",
		`{"replication": [{"linked": 1, "lagNanos": 61000000000}]}`:                                  "lags by 1m1s",
		`{"watermarks": [{"state": "BACKFILLING"}]}`:                                                 "",
		`{"watermarks": [{"table": "orders", "refilling": "eu"}]}`:                                   "replicas in eu may lack items",
		`{"vectorIndexes": [{"lagNanos": 1000000000, "upgrading": true}]}`:                           "",
		`{"vectorIndexes": [{"lagNanos": 11000000000}]}`:                                             "lags by 11s",
		`{"vectorIndexes": [{"undercached": true}]}`:                                                 "does not fit its cache",
		`{"objectStore": {"b": {}}}`:                                                                 "node a has no object store",
		`{"pitr": [{"table": "orders"}]}`:                                                            "not yet reported",
		`{"pitr": [{"archived": "2026-01-01T00:00:00Z", "gaps": [{}]}]}`:                             "cannot be restored to the present",
		`{"pitr": [{"archived": "2026-01-01T00:00:00Z", "gaps": [{"to": "2026-01-01T00:00:00Z"}]}]}`: "",
		`{"archive": {"unusable": 1}}`:                                                               "backup cannot be restored",
		`{"destinations": [{"kind": "trigger", "name": "mail", "failing": true}]}`:                   "trigger mail is failing",
		`{"jobs": {"export": {"retrying": 2}}}`:                                                      "retrying 2 export jobs",
	} {
		s := regionstatus.Status{Nodes: []status.Node{{ID: "a", Reachable: true}}, Redundancy: status.Redundancy{Partitions: 1}}
		if err := json.Unmarshal([]byte(change), &s); err != nil {
			t.Fatal(err)
		}
		all := process.ProblemsOfReports(s, time.Now(), `{"problems": []}`)
		got := textOf(slices.DeleteFunc(all, func(p problem.Problem) bool { return !p.Degrades() }))
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
}

func TestProblemsExplainTheirCauses(t *testing.T) {
	of := func(s regionstatus.Status) []problem.Problem {
		return process.ProblemsOfReports(s, time.Time{}, `{"problems": []}`)
	}
	for name, tc := range map[string]struct {
		problems []problem.Problem
		mentions map[string]bool
	}{
		"clocks": {
			of(regionstatus.Status{Clocks: status.ClockReport{
				Remotes:       map[string]clock.Remote{"ap": {Ahead: time.Second}, "us": {Ahead: -time.Hour}},
				TTLSuspended:  map[string]string{"a": "the reason"},
				VersionsAhead: map[string]time.Duration{"b": time.Hour},
			}}),
			map[string]bool{"of ap": false, "us is 1h0m0s behind": true, "suspended [a]: the reason": true, "[b]: 1h0m0s ahead": true, "reset-versions": true},
		},
		"archives": {
			of(regionstatus.Status{Archive: &regionstatus.ArchiveHealth{Archives: 2, Age: 200 * time.Hour, Errors: []string{"clean up: denied"}, Findings: []regionstatus.ArchiveFinding{
				{Table: "a", Backup: "1", Unusable: true, Damage: "x"}, {Table: "b", Damage: "y", Error: "z"},
			}}}),
			map[string]bool{
				"backup 1 of table a cannot be restored [a]: x": true, "b has lost data [b]: y": true,
				"cannot be verified [b]: the PITR archive of table b: z": true, "clean up: denied": true, "a week behind": true,
			},
		},
		"splits": {
			of(regionstatus.Status{Splits: []regionstatus.SplitStatus{{Table: "t", Group: 2}}, Oversized: []status.Oversized{
				{Table: "t", Group: 2, Bytes: 11e9, Waiting: "the split is in progress"},
				{Table: "t", Group: 3, Bytes: 12e9, Waiting: "node c is unreachable"},
			}}),
			map[string]bool{"waiting to split [t]: g3 of t has 12 GB: node c is unreachable": true, "g2 of t has": false},
		},
		"integrity": {
			of(regionstatus.Status{Nodes: []status.Node{{ID: "a", Reachable: true, Integrity: status.Integrity{Findings: []finding.Finding{
				{Kind: finding.DamagedFile, State: finding.Blocked, File: "1.sst", Detail: "bad checksum", Remedy: "restore a backup"},
			}}}}}),
			map[string]bool{"damaged file 1.sst on node a (blocked) []: bad checksum. restore a backup": true},
		},
		"overdue comparison": {
			problemsAfter(t, nodeB(`"integrity": {"comparison": {"intervalSeconds": 60, "due": "~00:00:00Z", "incomplete": "g7 has no leader"}}`)),
			map[string]bool{"comparison of node b is overdue []: g7 has no leader": true},
		},
		"slow disk": {
			of(regionstatus.Status{Nodes: []status.Node{{ID: "b", Reachable: true, Disk: status.Disk{Slow: true, SyncMillis: 1200}}}}),
			map[string]bool{"node b has a slow disk []: its latest fsync took 1200 ms": true},
		},
		"moves": {
			of(regionstatus.Status{Nodes: []status.Node{
				{ID: "a", Reachable: true, MoveWaits: []status.MoveWait{{Node: "b", Groups: 2, Reason: "no space"}, {Groups: 1, Reason: "no node"}}},
			}}),
			map[string]bool{"move 2 partitions off node b []: no space": true, "copies or zones of 1 partition []: no node": true},
		},
		"capacity": {
			problemsAfter(t, `"blockedIndexTables": ["orders"], `+nodeB(`"peerLimit": {"max": 384, "used": 400, "reached": true}`)),
			map[string]bool{"b holds 400 partitions": true, "memory [orders]": true},
		},
	} {
		text := textOf(tc.problems)
		for part, want := range tc.mentions {
			if strings.Contains(text, part) != want {
				t.Errorf("%s: mentions %q: want %v in\n%s", name, part, want, text)
			}
		}
	}
}
