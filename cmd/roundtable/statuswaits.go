package main

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/region/service/status"
)

// showReplicaWaits prints why links are down and what replicas are waiting for. Each reason appears
// once, with its tables.
func showReplicaWaits(w io.Writer, s status.Status) {
	tables := map[string][]string{}
	for _, r := range s.Replication {
		if r.LinkProblem != "" {
			tables[r.LinkProblem] = nil
		}
	}
	for _, t := range s.Tables {
		for _, reason := range slices.Concat(slices.Collect(maps.Values(t.Waits))...) {
			if names := tables[reason]; len(names) == 0 || names[len(names)-1] != t.Name {
				tables[reason] = append(names, t.Name)
			}
		}
	}
	if len(tables) == 0 {
		return
	}
	fmt.Fprintln(w, "\nTABLES\tREPLICATION WAITS BECAUSE")
	for _, reason := range slices.Sorted(maps.Keys(tables)) {
		fmt.Fprintf(w, "%s\t%s\n", orDash(firstNames(tables[reason], 3)), reason)
	}
}
