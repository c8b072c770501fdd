package main

import (
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// leavingState describes a node that is being drained or removed.
func leavingState(n status.Node) string {
	left := max(n.Assigned, len(n.Peers))
	switch {
	case n.Leaving == string(catalog.Replaced):
		return "replacing its disk"
	case n.Leaving == string(catalog.Removed):
		return fmt.Sprintf("being removed: %s left to move", plural(left, "peer"))
	case left > 0:
		return fmt.Sprintf("draining: %s left to move", plural(left, "peer"))
	}
	return "drained"
}

// moveWaits has a line for each reason why the peers of one node cannot move.
func moveWaits(nodes []status.Node, only cluster.NodeID) string {
	var lines strings.Builder
	for _, n := range nodes {
		for _, w := range n.MoveWaits {
			if w.Node == only {
				printable.Fprintf(&lines, "Waiting to move %s off node %s: %s\n", plural(w.Groups, "partition"), w.Node, w.Reason)
			}
		}
	}
	return lines.String()
}

// strongMoveWaits is moveWaits for the leaving members that a region has in multi-region clusters.
func strongMoveWaits(clusters []status.Cluster, region string) string {
	var lines strings.Builder
	for _, c := range clusters {
		for _, n := range c.Nodes {
			if n.Leaving != "" && n.Zone == region {
				lines.WriteString(moveWaits(c.Nodes, n.ID))
			}
		}
	}
	return lines.String()
}
