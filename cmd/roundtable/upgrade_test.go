package main

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestUpgradeStatusNamesTheNextStep(t *testing.T) {
	for _, test := range []struct {
		held     bool
		supports []command.ClusterVersion
		want     string
	}{
		{false, []command.ClusterVersion{8, 8}, "No upgrade is in progress"},
		{true, []command.ClusterVersion{8, 8}, "No node supports a higher version yet"},
		{false, []command.ClusterVersion{9, 8}, "once these nodes are upgraded: b. To be able to roll back after that, run roundtable upgrade hold now"},
		{true, []command.ClusterVersion{9, 8}, "To reach version 9, upgrade b and run roundtable upgrade finalize"},
		{true, []command.ClusterVersion{9, 9}, "rolled back to a release that supports version 8. To reach version 9, run roundtable upgrade finalize"},
		{false, []command.ClusterVersion{9, 9}, "about to rise to 9"},
	} {
		u := hosted.Upgrade{Region: "eu", ClusterVersion: 8, Held: test.held,
			StrongClusters: []hosted.ClusterVersion{{Regions: []string{"ap", "eu", "us"}, ClusterVersion: 7}}}
		for i, clusterVersion := range test.supports {
			u.Nodes = append(u.Nodes, hosted.NodeRelease{ID: cluster.NodeID(rune('a' + i)), MaxClusterVersion: clusterVersion, Reachable: true})
		}
		var out strings.Builder
		if err := showUpgrade(&out, u); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{test.want, "ap, eu, us stay at version 7"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("held %v with nodes at %v: got\n%s\nwant %q", test.held, test.supports, &out, want)
			}
		}
	}
}
