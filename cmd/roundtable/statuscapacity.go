package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/roundtabledb/roundtable/region/process"
)

// showPeerLimits prints the nodes that have reached their peer limit, and the indexes that wait for room.
func showPeerLimits(w io.Writer, s process.Status) {
	const remedy = "Raise --memory-mb, add nodes or delete tables."
	for _, n := range allNodes(s) {
		if l := n.PeerLimit; l.Reached {
			fmt.Fprintf(w, "Warning: node %s holds %d partitions, and its memory allows %d. Splits, moves and new tables that need more are blocked. %s\n", n.ID, l.Used, l.Max, remedy)
		}
	}
	if len(s.BlockedIndexTables) > 0 {
		fmt.Fprintf(w, "Waiting to partition the indexes of %s: a node's memory allows too few partitions. %s\n", strings.Join(s.BlockedIndexTables, ", "), remedy)
	}
}
