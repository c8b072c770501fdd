package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// showRedundancy prints what is wrong with a cluster's replication, and which failures it would not
// survive. zone is what the cluster calls its zones.
func showRedundancy(w io.Writer, r status.Redundancy, zone string) {
	switch {
	case r.Unchecked != "":
		fmt.Fprintf(w, "\nRedundancy: unknown, because %s\n", r.Unchecked)
	case r.Healthy():
		fmt.Fprintf(w, "\nRedundancy: ok, %s checked\n", plural(r.Partitions, "partition"))
	default:
		fmt.Fprintf(w, "\nRedundancy: %s, %s checked\n", redundancyState(r), plural(r.Partitions-r.Unknown.Count, "partition"))
	}
	showPartitions(w, "Without a leader", r.Leaderless)
	showPartitions(w, "Under-replicated", r.UnderReplicated)
	showPartitions(w, "Misplaced, in too few "+zone+"s", r.Misplaced)
	showPartitions(w, "Could not be checked", r.Unknown)
	showCritical(w, "node", r.CriticalNodes)
	showCritical(w, zone, r.CriticalZones)
}

// redundancyState tells a cluster with known problems from one that could not be checked completely.
func redundancyState(r status.Redundancy) string {
	if r.Unknown = (status.Partitions{}); r.Partitions == 0 || r.Healthy() {
		return "unknown"
	}
	return "degraded"
}

func showCritical(w io.Writer, kind string, all []status.Critical) {
	if len(all) > 0 && all[0].Unavoidable {
		var names []string
		for _, c := range all {
			names = append(names, c.Name)
		}
		fmt.Fprintf(w, "Surviving the loss of a %s takes three %ss. Needed now: %s\n", kind, kind, strings.Join(names, ", "))
		return
	}
	const shown = 10
	for _, c := range all[:min(len(all), shown)] {
		var names []string
		for _, p := range c.Partitions.First[:min(len(c.Partitions.First), 3)] {
			names = append(names, partitionName(p))
		}
		if more := c.Partitions.Count - len(names); more > 0 {
			names = append(names, fmt.Sprintf("and %d more", more))
		}
		fmt.Fprintf(w, "Losing %s %s would stop %s: %s\n", kind, c.Name, plural(c.Partitions.Count, "partition"), strings.Join(names, ", "))
	}
	if more := len(all) - shown; more > 0 {
		fmt.Fprintf(w, "So would losing %s; see --json\n", plural(more, "other "+kind))
	}
}

// showPartitions prints a list under a title, unless it is empty.
func showPartitions(w io.Writer, title string, l status.Partitions) {
	if l.Count == 0 {
		return
	}
	fmt.Fprintf(w, "%s: %s\n", title, plural(l.Count, "partition"))
	for _, p := range l.First {
		var voters []string
		for _, id := range p.Voters {
			if slices.Contains(p.Live, id) {
				voters = append(voters, string(id))
			} else {
				voters = append(voters, string(id)+" (down or behind)")
			}
		}
		printable.Fprintf(w, "  %s: %s\n", partitionName(p), cmp.Or(p.Reason, "voters "+strings.Join(voters, ", ")))
	}
	if more := l.Count - len(l.First); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}

func partitionName(p status.Partition) string {
	return fmt.Sprintf("%s of %s", p.Group, cmp.Or(p.Table, "the catalog"))
}

// plural counts a noun whose plural ends in s.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
