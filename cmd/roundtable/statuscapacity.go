package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/process"
)

// showPeerLimits prints the nodes that have reached their peer limit, and the work that waits for room.
func showPeerLimits(w io.Writer, s process.Status) {
	const remedy = "Raise --memory-mb, add nodes or delete tables."
	for _, n := range allNodes(s) {
		if l := n.PeerLimit; l.Reached {
			fmt.Fprintf(w, "Warning: node %s holds %d partitions, and its memory allows %d. Splits, moves and new tables that need more are blocked. %s\n", n.ID, l.Used, l.Max, remedy)
		}
		if n.PeerLimitWait != "" {
			fmt.Fprintf(w, "Warning: %s.\n", n.PeerLimitWait)
		}
	}
	if len(s.BlockedIndexTables) > 0 {
		fmt.Fprintf(w, "Waiting to partition the indexes of %s: a node's memory allows too few partitions. %s\n", strings.Join(s.BlockedIndexTables, ", "), remedy)
	}
}

// showDiskUsage prints the disk use of the nodes that report it.
func showDiskUsage(w io.Writer, nodes []node.NodeStatus) {
	if !slices.ContainsFunc(nodes, func(n node.NodeStatus) bool { return n.Disk.Usage != nil }) {
		return
	}
	fmt.Fprint(w, "\nDISK USE\tTOTAL")
	for kind := range new(node.DiskUsage).Kinds {
		fmt.Fprint(w, "\t", strings.ToUpper(kind))
	}
	for _, n := range nodes {
		u := n.Disk.Usage
		if u == nil {
			continue
		}
		fmt.Fprintf(w, "\n%s\t%s", n.ID, humanize.IBytes(uint64(u.Total)))
		for _, bytes := range u.Kinds {
			fmt.Fprint(w, "\t", humanize.IBytes(uint64(bytes)))
		}
		if age := time.Duration(u.AgeSeconds) * time.Second; age >= time.Minute {
			fmt.Fprintf(w, "  (%v ago)", age)
		}
	}
	fmt.Fprintln(w, "\nThe columns from ITEMS to UNCLASSIFIED are estimates.")
}
