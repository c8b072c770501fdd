package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/process"
)

// showReplicaWaits prints why links are down and what replicas are waiting for. Each reason appears
// once, with its tables.
func showReplicaWaits(w io.Writer, s process.Status) {
	tables := map[string][]string{}
	for _, r := range s.Replication {
		for _, c := range r.Claimants {
			fmt.Fprintln(w, "Warning:", describeClaimant(r.Region, c))
		}
		if r.LinkProblem != "" {
			tables[r.LinkProblem] = nil
		}
	}
	for _, t := range s.Tables {
		if t.Divergence != "" {
			fmt.Fprintln(w, "Warning:", t.Divergence)
		}
		for _, reason := range slices.Concat(slices.Collect(maps.Values(t.Waits))...) {
			if names := tables[reason]; len(names) == 0 || names[len(names)-1] != t.Name {
				tables[reason] = append(names, t.Name)
			}
		}
	}
	if len(tables) == 0 {
		return
	}
	const shown = 3
	fmt.Fprintln(w, "\nTABLES\tREPLICATION WAITS BECAUSE")
	for _, reason := range slices.Sorted(maps.Keys(tables)) {
		names := tables[reason]
		list := strings.Join(names[:min(len(names), shown)], ", ")
		if len(names) > shown {
			list += fmt.Sprintf(" and %d more", len(names)-shown)
		}
		fmt.Fprintf(w, "%s\t%s\n", orDash(list), reason)
	}
}
