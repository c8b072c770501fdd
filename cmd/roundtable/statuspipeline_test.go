package main

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

func TestStatusShowsBackups(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	var out strings.Builder
	err := new(statusFilter).show(&out, regionstatus.Status{
		Nodes: []status.Node{{ID: "a", Reachable: true}, {ID: "b", Reachable: true}, {ID: "c", Reachable: true}},
		ObjectStore: map[cluster.NodeID]objstore.Health{
			"a": {URL: "s3://b", State: objstore.OK},
			"b": {URL: "s3://b", State: objstore.Failing, Since: at, Error: "bad\r\ngateway"},
		},
		PITR: []regionstatus.PITRStatus{
			{Table: "fine", Days: 35, Archived: at, Lag: 12 * time.Second},
			{Table: "late", Days: 7, Archived: at, Lag: time.Hour, Error: "disk full", Gaps: []regionstatus.ArchiveGap{{From: at, Reason: "overflow"}}},
			{Table: "new", Days: 1},
		},
		Jobs: map[string]regionstatus.JobCount{"backup": {Active: 2, Retrying: 1}},
		Destinations: []regionstatus.Destination{
			{Kind: "integration", Name: "sales", Table: "fine", Lag: 20 * time.Second},
			{Kind: "trigger", Name: "id", Table: "late", Lag: time.Minute, Failing: true},
			{Kind: "integration", Name: "hourly", Table: "fine", RefreshInterval: time.Hour},
			{Kind: "integration", Name: "down", Table: "fine", RefreshInterval: time.Hour, Failing: true},
			{Kind: "kafka", Name: "loading", Table: "fine", Loading: true, Progress: 0.25},
			{Kind: "kafka", Name: "down", Table: "fine", Loading: true, Failing: true},
			{Kind: "kinesis", Name: "down", Table: "fine", Failing: true},
			{Kind: "unknown", Name: "up", Table: "fine"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	lines := map[string]bool{}
	for line := range strings.Lines(out.String()) {
		lines[strings.Join(strings.Fields(line), " ")] = true
	}
	for _, want := range []string{
		"s3://b a ok",
		"s3://b b failing since 2026-01-02T03:00:00Z: bad gateway",
		"- c not configured: set --object-store on every node",
		"fine 35 12s 0 ok",
		"late 7 1h0m0s 1 failing: disk full",
		"new 1 - - not yet reported by the catalog leader",
		"Table late cannot be restored to a time between 2026-01-02T03:00:00Z and now: overflow",
		"backup 2 1",
		"integration sales fine 20s ok",
		"trigger id late 1m0s failing: run roundtable trigger describe id",
		"integration hourly fine 0s ok, refreshed every 60 min",
		"integration down fine 0s failing: run roundtable integration describe down",
		"kafka loading fine 0s sending existing items: 25%",
		"kafka down fine 0s failing: see the logs of the nodes",
		"kinesis down fine 0s failing: see the logs of the nodes",
		"unknown up fine 0s ok",
	} {
		if !lines[want] {
			t.Errorf("no line %q in:\n%s", want, &out)
		}
	}
}
