package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// showDiskUsage prints the disk use of the nodes that report it.
func showDiskUsage(w io.Writer, nodes []status.Node) {
	if !slices.ContainsFunc(nodes, func(n status.Node) bool { return n.Disk.Usage != nil }) {
		return
	}
	fmt.Fprint(w, "\nDISK USE\tTOTAL")
	for kind := range new(datadir.Usage).Kinds {
		fmt.Fprint(w, "\t", strings.ToUpper(kind))
	}
	fmt.Fprint(w, "\tCOMPRESSION")
	for _, n := range nodes {
		u := n.Disk.Usage
		if u == nil {
			continue
		}
		fmt.Fprintf(w, "\n%s\t%s", n.ID, humanize.IBytes(uint64(u.Total)))
		for _, bytes := range u.Kinds {
			fmt.Fprint(w, "\t", humanize.IBytes(uint64(bytes)))
		}
		fmt.Fprint(w, "\t", describeCompression(n.Disk))
		if age := time.Duration(u.AgeSeconds) * time.Second; age >= time.Minute {
			fmt.Fprintf(w, "  (%v ago)", age)
		}
	}
	fmt.Fprintln(w, "\nCOMPRESSION and the columns from ITEMS to UNCLASSIFIED are estimates.")
}

// describeCompression returns the ratio of a node's store, and how much of it is still to be compressed.
func describeCompression(d status.Disk) string {
	if d.CompressionRatio == 0 { // a node of 1.0.0
		return "-"
	}
	text := fmt.Sprintf("%.1fx", d.CompressionRatio)
	if d.UncompressedBytes > 0 {
		text += fmt.Sprintf(", %s to rewrite", humanize.IBytes(uint64(d.UncompressedBytes)))
	}
	return text
}
