package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestStatusCheck(t *testing.T) {
	for change, want := range map[string]string{
		`{}`: "",
		`{"problems": [], "archive": {"unusable": 1}}`:                                               "", // the node's list decides
		`{"problems": [{"severity": "notice"}]}`:                                                     "",
		`{"problems": [{"severity": "new", "code": "new", "message": "text"}]}`:                      "text [new]",
		`{"waiting": "a quorum"}`:                                                                    "has not joined",
		`{"nodes": [{"reachable": false}]}`:                                                          "node a is unreachable",
		`{"notReady": {"a": "no leader"}}`:                                                           "node a is not ready",
		`{"nodes": [{"disk": {"room": "low"}}]}`:                                                     "short of disk space",
		`{"nodes": [{"peerLimit": {"max": 9, "used": 7}}]}`:                                          "",
		`{"nodes": [{"peerLimit": {"max": 9, "reached": true}}]}`:                                    "its memory allows 9",
		`{"nodes": [{"peerLimitWait": "the new replica waits"}]}`:                                    "the new replica waits",
		`{"blockedIndexTables": ["orders"]}`:                                                         "cannot be partitioned within the nodes' memory (table orders)",
		`{"redundancy": {"partitions": 0}}`:                                                          "redundancy_unknown",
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
		s := process.Status{Nodes: []node.NodeStatus{{ID: "a", Reachable: true}}, Redundancy: node.Redundancy{Partitions: 1}}
		if err := json.Unmarshal([]byte(change), &s); err != nil {
			t.Fatal(err)
		}
		err := checkRegions([]process.Status{s})
		if (err == nil) != (want == "") || err != nil && (exitStatus(err) != 69 || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", change, err, want)
		}
	}
}

func TestUnknownSubcommandsFail(t *testing.T) {
	groups := []string{"roundtable completion"}
	for queue := root(nil).Commands(); len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		if queue[0].HasSubCommands() {
			groups = append(groups, queue[0].CommandPath())
		}
	}
	for _, group := range groups {
		if err := execute(t.Context(), root(nil), strings.Fields(group+" drian a")); err == nil || !strings.Contains(err.Error(), "drian") {
			t.Errorf("%s drian a: %v", group, err)
		}
	}
}

func TestJoiningNodeDoesNotConfirmARemoval(t *testing.T) {
	joining := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"region": "eu", "waiting": "a quorum"}`)
	}))
	defer joining.Close()
	if awaitNode(t.Context(), io.Discard, joining.URL, "a", "remove") == nil {
		t.Error("an empty list of nodes was taken for a finished removal")
	}
}

func TestInterruptedConflictListFails(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { interrupt() }))
	defer slow.Close()
	if execute(ctx, root(nil), []string{"roundtable", "conflicts", "orders", "--endpoint", slow.URL}) == nil {
		t.Error("an incomplete list ended with status 0")
	}
}
