package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// showPITR prints the archive of each table with point-in-time recovery, and its gaps.
func showPITR(w io.Writer, s status.Status) {
	if len(s.PITR) == 0 {
		return
	}
	fmt.Fprintln(w, "\nPITR OF TABLE\tDAYS\tLAG\tGAPS\tSTATE")
	for _, t := range s.PITR {
		lag, gaps := "-", "-"
		if !t.Archived.IsZero() {
			lag, gaps = t.Lag.Round(time.Second).String(), fmt.Sprint(len(t.Gaps))
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", t.Table, t.Days, lag, gaps, pitrState(t))
	}
	for _, t := range s.PITR {
		for _, gap := range t.Gaps {
			end := "now"
			if !gap.To.IsZero() {
				end = gap.To.UTC().Format(time.RFC3339)
			}
			printable.Fprintf(w, "Table %s cannot be restored to a time between %s and %s: %s\n", t.Table, gap.From.UTC().Format(time.RFC3339), end, gap.Reason)
		}
	}
}

func pitrState(t status.PITRStatus) string {
	switch {
	case t.Error != "":
		return "failing: " + oneLine(t.Error)
	case t.Archived.IsZero():
		return "not yet reported by the catalog leader"
	case slices.ContainsFunc(t.Gaps, func(g status.ArchiveGap) bool { return g.To.IsZero() }):
		return "interrupted"
	case t.Snapshotting:
		return "taking a snapshot"
	}
	return "ok"
}

// showArchiveHealth prints how many backups have been verified.
func showArchiveHealth(w io.Writer, h *status.ArchiveHealth) {
	if h == nil || h.Archives == 0 {
		return
	}
	fmt.Fprintln(w, "\nBACKUPS AND ARCHIVES\tUNUSABLE\tNEVER VERIFIED\tLONGEST UNVERIFIED")
	fmt.Fprintf(w, "%d\t%d\t%d\t%s\n", h.Archives, h.Unusable, h.Unverified, h.Age.Round(time.Second))
}

// showActiveJobs prints how many jobs of each kind are unfinished.
func showActiveJobs(w io.Writer, s status.Status) {
	if len(s.Jobs) == 0 {
		return
	}
	fmt.Fprintln(w, "\nJOBS\tACTIVE\tRETRYING")
	for _, kind := range slices.Sorted(maps.Keys(s.Jobs)) {
		fmt.Fprintf(w, "%s\t%d\t%d\n", kind, s.Jobs[kind].Active, s.Jobs[kind].Retrying)
	}
	fmt.Fprintln(w, "Run roundtable jobs for progress and errors.")
}

// oneLine keeps an error that quotes a server's response from breaking a table.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}

// showDestinations prints the lag of each destination.
func showDestinations(w io.Writer, s status.Status) {
	if len(s.Destinations) == 0 {
		return
	}
	fmt.Fprintln(w, "\nDESTINATION\tTABLE\tLAG\tSTATE")
	for _, d := range s.Destinations {
		printable.Fprintf(w, "%s %s\t%s\t%s\t%s\n", d.Kind, d.Name, d.Table, d.Lag.Round(time.Second), destination.State(d, destinationDrivers))
	}
}
