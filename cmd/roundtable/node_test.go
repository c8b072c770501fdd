package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// The quorum is lost between two polls, while the count stays the same and the asked node is ready.
func TestDrainReportsALostStrongQuorum(t *testing.T) {
	var polls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			return
		}
		poll := polls.Add(1)
		s := regionstatus.Status{Region: "us", Node: "b", Nodes: []status.Node{{ID: "a", Leaving: "drained", Assigned: 1}}}
		s.StrongClusters = []status.Cluster{{Regions: []string{"ap", "eu", "us"}, Nodes: []status.Node{
			{ID: "a@ap"},
			{ID: "a@eu", Reachable: poll == 1},
			{ID: "a@us", Reachable: true, Peers: []status.Peer{{Group: cluster.CatalogGroup, Leads: poll == 1}}},
		}}}
		if poll > 2 {
			s.Nodes[0].Assigned = 0
		}
		if err := json.NewEncoder(w).Encode(s); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	var out strings.Builder
	err := awaitNode(t.Context(), &out, server.URL, "a", "drain")
	want := strings.Repeat("node a has 1 partition left\n", 2) + "waiting for a quorum of the strong tables of ap, eu, us; unreachable: a@ap, a@eu\n"
	if err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", out.String(), err, want)
	}
}

func TestNodeRemoveChecksTheRegion(t *testing.T) {
	var changes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			changes.Add(1)
		} else if err := json.NewEncoder(w).Encode(regionstatus.Status{Region: "us", Node: "b"}); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	remove := "node remove a --fewer-peers --endpoint " + server.URL
	if _, _, err := runCommand(t, remove+" --expect-region eu"); err == nil || !strings.Contains(err.Error(), "region us, not eu") || changes.Load() > 0 {
		t.Errorf("got %v after %d changes, want a refusal", err, changes.Load())
	}
	for _, flag := range []string{"", " --expect-region us"} {
		if out, _, err := runCommand(t, remove+flag); err != nil || !strings.Contains(out, "region us") {
			t.Errorf("got %q, %v; want the region's name", out, err)
		}
	}
}
