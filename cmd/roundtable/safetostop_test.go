package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func TestSafeToStop(t *testing.T) {
	ctx, nodes := startTestRegion(t, 3)
	endpoint := nodes[0].Operations
	await := func(id string, wantStatus int, wantText string) {
		t.Helper()
		for {
			var out strings.Builder
			err, got := safeToStop(ctx, &out, endpoint, id, false), 0
			if err != nil {
				got = exitStatus(err)
				out.WriteString(err.Error())
			}
			if got == wantStatus && strings.Contains(out.String(), wantText) {
				return
			}
			if ctx.Err() != nil {
				t.Fatalf("node %s: status %d, %q; want %d, %q", id, got, out.String(), wantStatus, wantText)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	await(nodes[1].ID, 0, "is safe to stop")
	await("nobody", 1, `has no node "nobody"`)
	if err := nodes[2].Process().Kill(); err != nil {
		t.Fatal(err)
	}
	await(nodes[1].ID, exitUnsafe, "g1 of the catalog: voters ")
	await(nodes[2].ID, 0, "is safe to stop")

	// Only the leader of the catalog collects the nodes' reports for metrics.
	critical := regexp.MustCompile(`kind="node",name="` + nodes[1].ID + `"\} [1-9]`)
	for reporters := 0; reporters != 1; time.Sleep(100 * time.Millisecond) {
		reporters = 0
		for _, n := range nodes[:2] {
			metrics, err := operations.Call(ctx, http.MethodGet, n.Operations, "/metrics")
			if err != nil {
				t.Fatalf("no single node reports the critical nodes: %v", err)
			}
			if critical.Match(metrics) {
				reporters++
			}
		}
	}
}

func TestOnlyASafeVerdictExitsWithZero(t *testing.T) {
	for _, verdict := range []hosted.Verdict{hosted.Unknown, "", "of a later release"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(hosted.StopReport{Node: "a", Verdict: verdict})
		}))
		for _, asJSON := range []bool{false, true} {
			if err := safeToStop(t.Context(), io.Discard, server.URL, "a", asJSON); exitStatus(err) != exitSafetyUnknown {
				t.Errorf("verdict %q: %v", verdict, err)
			}
		}
		server.Close()
	}
}

func TestShowRedundancy(t *testing.T) {
	one := status.Partitions{Count: 1, First: []status.Partition{
		{Group: 7, Table: "orders", Voters: []cluster.NodeID{"a", "b", "c"}, Live: []cluster.NodeID{"a", "b"}},
	}}
	unknown := status.Partitions{Count: 3, First: []status.Partition{{Group: 1, Reason: "none of its peers answered"}}}
	for want, r := range map[string]status.Redundancy{
		"unknown, 0 partitions checked\n": {},
		"ok, 1 partition checked\nSurviving the loss of a node takes three nodes. Needed now: a\n": {
			Partitions: 1, CriticalNodes: []status.Critical{{Name: "a", Unavoidable: true, Partitions: one}},
		},
		"unknown, 2 partitions checked\nCould not be checked: 3 partitions\n  g1 of the catalog: none of its peers answered\n  and 2 more\n": {
			Partitions: 5, Unknown: unknown,
		},
		"degraded, 2 partitions checked\nUnder-replicated: 1 partition\n  g7 of orders: voters a, b, c (down or behind)\n" +
			"Losing zone z would stop 1 partition: g7 of orders\n": {
			Partitions: 2, UnderReplicated: one, CriticalZones: []status.Critical{{Name: "z", Partitions: one}},
		},
	} {
		var out strings.Builder
		if showRedundancy(&out, r, "zone"); out.String() != "\nRedundancy: "+want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}
