package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
)

func functionName(d trigger.Description) string {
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

func showTriggers(out io.Writer, list []trigger.Description) error {
	return cli.PrintList(out, list, "No triggers.", "ID\tTABLE\tFUNCTION\tSTATE\tLAST RESULT", func(d trigger.Description) []any {
		return []any{d.UUID, d.Table, functionName(d), d.State, escapeControls(d.LastProcessingResult)}
	})
}

func showTrigger(out io.Writer, d trigger.Description) error {
	w := cli.NewTable(out)
	limit := func(n *int32, unit string) string {
		if *n < 0 {
			return "unlimited"
		}
		return fmt.Sprint(*n, unit)
	}
	w.Row("ID", d.UUID)
	w.Row("Stream", d.EventSourceArn)
	w.Row("Function", functionName(d))
	w.Row("State", fmt.Sprintf("%s (%s)", d.State, orDash(d.StateTransitionReason)))
	w.Row("Last result", escapeControls(d.LastProcessingResult))
	if s := d.Status; s == nil {
		w.Row("Progress", "unknown: "+escapeControls(d.StatusError))
	} else {
		w.Row("Lag", time.Duration(s.LagSeconds*float64(time.Second)).Round(time.Millisecond))
		w.Row("Backlog", fmt.Sprintf("%d records, %s", s.BacklogRecords, humanize.IBytes(uint64(s.BacklogBytes))))
		w.Row("Discarded", fmt.Sprintf("%d records", s.DiscardedRecords))
		w.Row("Lost", fmt.Sprintf("%d records", s.LostRecords))
		if !s.LastErrorTime.IsZero() { // the end of the stream has no time, and is the last result
			w.Row("Last error", fmt.Sprintf("%s at %s", escapeControls(s.LastError), s.LastErrorTime.UTC().Format(time.RFC3339)))
		}
		w.Row("Shards", s.Shards)
	}
	w.Row("Starting position", d.StartingPosition)
	w.Row("Batch size", *d.BatchSize)
	w.Row("Batching window", fmt.Sprintf("%ds", *d.MaximumBatchingWindowInSeconds))
	w.Row("Parallelization factor", *d.ParallelizationFactor)
	w.Row("Maximum retries", limit(d.MaximumRetryAttempts, ""))
	w.Row("Maximum record age", limit(d.MaximumRecordAgeInSeconds, "s"))
	w.Row("Bisect on error", *d.BisectBatchOnFunctionError)
	w.Row("Batch item failures", len(d.FunctionResponseTypes) > 0)
	w.Row("Local writes only", d.LocalWritesOnly)
	if d.FilterCriteria != nil {
		for _, f := range d.FilterCriteria.Filters {
			w.Row("Filter", escapeControls(f.Pattern))
		}
	}
	if d.DestinationConfig != nil {
		w.Row("On failure", escapeControls(d.DestinationConfig.OnFailure.Destination))
	}
	return w.Flush()
}
