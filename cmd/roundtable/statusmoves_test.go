package main

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

func TestStatusShowsWhyADrainWaits(t *testing.T) {
	nodes := []status.Node{
		{ID: "a", Reachable: true, MoveWaits: []status.MoveWait{{Node: "b", Groups: 2, Reason: "no space"}, {Groups: 1, Reason: "no node"}}},
		{ID: "b", Reachable: true, Leaving: "drained", Peers: make([]status.Peer, 2)},
	}
	var out strings.Builder
	if err := new(statusFilter).show(&out, regionstatus.Status{Nodes: nodes}); err != nil {
		t.Fatal(err)
	}
	const drain = "Waiting to move 2 partitions off node b: no space\n"
	if want := "draining: 2 peers left to move"; !strings.Contains(out.String(), want) {
		t.Errorf("status lacks %q:\n%s", want, &out)
	}
	if got := moveWaits(nodes, "b"); got != drain {
		t.Errorf("waits of node b = %q, want %q", got, drain)
	}
}
