package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/roundtabledb/roundtable/region/lambda"
	"github.com/roundtabledb/roundtable/region/printable"
)

func functionName(d lambda.Description) string {
	_, name, _ := strings.Cut(d.FunctionArn, ":function:")
	return name
}

// escapeControls makes text from a function or a caller safe for a terminal.
func escapeControls(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return orDash(text)
}

func showTriggers(out io.Writer, list []lambda.Description) error {
	if len(list) == 0 {
		_, err := fmt.Fprintln(out, "No triggers.")
		return err
	}
	w := tabwriter.NewWriter(out, 2, 4, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tTABLE\tFUNCTION\tSTATE\tLAST RESULT")
	for _, d := range list {
		printable.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", d.UUID, d.Table, functionName(d), d.State, escapeControls(d.LastProcessingResult))
	}
	return w.Flush()
}

func showTrigger(out io.Writer, d lambda.Description) error {
	w := tabwriter.NewWriter(out, 2, 4, 2, ' ', 0)
	row := func(name, format string, args ...any) { printable.Fprintf(w, name+"\t"+format+"\n", args...) }
	limit := func(n *int32, unit string) string {
		if *n < 0 {
			return "unlimited"
		}
		return fmt.Sprint(*n, unit)
	}
	row("ID", "%s", d.UUID)
	row("Stream", "%s", d.EventSourceArn)
	row("Function", "%s", functionName(d))
	row("State", "%s (%s)", d.State, orDash(d.StateTransitionReason))
	row("Last result", "%s", escapeControls(d.LastProcessingResult))
	if s := d.Status; s == nil {
		row("Progress", "unknown: %s", escapeControls(d.StatusError))
	} else {
		row("Lag", "%s", time.Duration(s.LagSeconds*float64(time.Second)).Round(time.Millisecond))
		row("Backlog", "%d records, %s", s.BacklogRecords, humanize.IBytes(uint64(s.BacklogBytes)))
		row("Discarded", "%d records", s.DiscardedRecords)
		row("Lost", "%d records", s.LostRecords)
		if !s.LastErrorTime.IsZero() { // the end of the stream has no time, and is the last result
			row("Last error", "%s at %s", escapeControls(s.LastError), s.LastErrorTime.UTC().Format(time.RFC3339))
		}
		row("Shards", "%d", s.Shards)
	}
	row("Starting position", "%s", d.StartingPosition)
	row("Batch size", "%d", *d.BatchSize)
	row("Batching window", "%ds", *d.MaximumBatchingWindowInSeconds)
	row("Parallelization factor", "%d", *d.ParallelizationFactor)
	row("Maximum retries", "%s", limit(d.MaximumRetryAttempts, ""))
	row("Maximum record age", "%s", limit(d.MaximumRecordAgeInSeconds, "s"))
	row("Bisect on error", "%t", *d.BisectBatchOnFunctionError)
	row("Batch item failures", "%t", len(d.FunctionResponseTypes) > 0)
	row("Local writes only", "%t", d.LocalWritesOnly)
	if d.FilterCriteria != nil {
		for _, f := range d.FilterCriteria.Filters {
			row("Filter", "%s", escapeControls(f.Pattern))
		}
	}
	if d.DestinationConfig != nil {
		row("On failure", "%s", escapeControls(d.DestinationConfig.OnFailure.Destination))
	}
	return w.Flush()
}
