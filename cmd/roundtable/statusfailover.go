package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/service/status"
)

func showEvacuations(w io.Writer, all []status.Evacuation) {
	for _, e := range all {
		fmt.Fprintf(w, "Warning: %s\n", describeEvacuation(e))
	}
	if len(all) > 0 {
		fmt.Fprint(w, "Only roundtable region evacuate confirms that the other regions have the earlier writes.\n\n")
	}
}

func describeEvacuation(e status.Evacuation) string {
	what := "the region"
	if e.Table != "" {
		what = "table " + e.Table
	}
	return fmt.Sprintf("%s is evacuated, and has refused writes since %s", what, e.Since.Format(time.RFC3339))
}

// showClients prints who serves whose clients at the global endpoint.
func showClients(out io.Writer, all []status.Assignment) {
	if len(all) > 0 {
		fmt.Fprintln(out, "\nCLIENTS OF\tSERVED BY\tSINCE\tNOTES")
	}
	for _, a := range all {
		note := "-"
		if a.MovingTo != "" {
			note = "requests wait for the handover to " + a.MovingTo
		} else if a.TakenFrom != "" {
			note = "taken over from " + a.TakenFrom
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\n", a.Region, a.ServedBy, a.Since.Format(time.RFC3339), note)
	}
}

// showWatermarks prints how complete the region's replicas are.
func showWatermarks(out io.Writer, all []status.Watermark) {
	if len(all) > 0 {
		fmt.Fprintln(out, "\nTABLE\tFROM REGION\tCOMPLETE THROUGH\tSTALENESS\tNOTES")
	}
	for _, w := range all {
		through, staleness, note := strings.ToLower(w.State), "-", w.Reason
		if !w.CompleteThrough.IsZero() {
			through, staleness = w.CompleteThrough.Format(time.RFC3339), w.Staleness.Round(100*time.Millisecond).String()
		}
		if w.Stored {
			through, staleness = through+" (stored)", "at least "+staleness
		}
		if w.Refilling != "" {
			note = strings.TrimSuffix(w.Refilling+" is being backfilled again: "+note, ": ")
		}
		if w.State == "STALE" {
			note = strings.TrimSuffix("writes since then may be missing: "+note, ": ")
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\n", w.Table, w.Source, through, staleness, orDash(oneLine(note)))
	}
}
