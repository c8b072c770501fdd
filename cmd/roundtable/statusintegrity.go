package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// allNodes lists the nodes of a region, followed by those of its strong tables' clusters.
func allNodes(s regionstatus.Status) []status.Node {
	nodes := slices.Clone(s.Nodes)
	for _, c := range s.StrongClusters {
		nodes = append(nodes, c.Nodes...)
	}
	return nodes
}

// showIntegrity prints when each node last checked its data, and its latest repair.
func showIntegrity(w io.Writer, s regionstatus.Status, now time.Time) {
	fmt.Fprintln(w, "\nINTEGRITY\tLAST SCRUB\tLAST COMPARISON\tFINDINGS")
	for _, n := range allNodes(s) {
		if i := n.Integrity; i.Scrub == (status.Check{}) && i.Comparison == (status.Check{}) && len(i.Findings) == 0 {
			fmt.Fprintf(w, "%s\tnot reported\tnot reported\tnot reported\n", n.ID)
		} else {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", n.ID, checkState(i.Scrub, now), checkState(i.Comparison, now), countFindings(i.Findings))
		}
	}
	for _, n := range allNodes(s) {
		var repaired finding.Finding
		for _, f := range n.Integrity.Findings {
			if f.State == finding.Repaired {
				repaired = f
			}
		}
		if repaired.State != "" {
			fmt.Fprintf(w, "Latest repair, found at %s: %s\n", repaired.Time.UTC().Format(time.RFC3339), describeFinding(repaired))
		}
	}
}

func checkState(c status.Check, now time.Time) string {
	state := "never"
	if !c.Completed.IsZero() {
		state = c.Completed.UTC().Format(time.RFC3339)
	}
	if c.Overdue(now) {
		state += ", overdue"
	}
	switch {
	case c.Running && c.Peers > 0:
		state += fmt.Sprintf(", running, counted %d of %d peers", c.PeersCounted, c.Peers)
	case c.Running && c.Total == 0: // a comparison that another node has asked for
		state += ", running"
	case c.Running:
		state += fmt.Sprintf(", running %d%%", min(99, 100*c.Done/c.Total))
	case c.IntervalSeconds == 0:
		state += ", not scheduled"
	case !c.Began.IsZero():
		state += fmt.Sprintf(", will resume at %d%%", min(99, 100*c.Done/max(1, c.Total)))
	}
	return state
}

func countFindings(findings []finding.Finding) string {
	counts := map[string]int{}
	for _, f := range findings {
		counts[string(f.State)]++
	}
	var parts []string
	for _, state := range []string{string(finding.Blocked), string(finding.Repairing), string(finding.Repaired)} {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[state], state))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// describeFinding says what was found, where, and what becomes of it.
func describeFinding(f finding.Finding) string {
	var text string
	switch f.Kind {
	case finding.DamagedFile:
		text = "damaged file " + f.File
	case finding.DivergentPeer:
		text = fmt.Sprintf("divergent peer of partition %s", f.Group)
	case finding.CountMismatch:
		text = fmt.Sprintf("count mismatch in partition %s", f.Group)
	case finding.NoMajority:
		text = fmt.Sprintf("no majority among the peers of partition %s", f.Group)
	default:
		text = string(f.Kind)
	}
	if f.Node != "" {
		text += " on node " + string(f.Node)
	}
	if f.State != "" {
		text += fmt.Sprintf(" (%s)", f.State)
	}
	text += ": " + oneLine(f.Detail)
	if f.Remedy != "" {
		text += "\n  " + oneLine(f.Remedy)
	}
	return text
}
