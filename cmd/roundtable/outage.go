package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/internal/days"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/multiregion"
)

const outageCaveat = "Not listed: a region's earlier writes of the same item, TTL deletions of older items, " +
	"and conflict records that were purged or that another region keeps for less time."

func outageCommand() *cobra.Command {
	var r outageReport
	var source, since, until string
	cmd := &cobra.Command{
		Use:   "outage TABLE",
		Short: "List the writes that arrived late or lost a conflict in an outage",
		Long: `Lists the writes that another region acknowledged during an outage, and whether each is still
current, followed by the writes that lost a conflict. It scans this region's replica once per
source. Without --since, the period is the latest outage that this region has recorded.

It exits with 1 if the report is known to be incomplete, and says why on standard error.
Run it soon after replication has caught up, because deleted items are forgotten.
--json prints one line per write, and one with a summary.

Run it with sudo on any node's machine, or with authorized AWS credentials.`,
		Example: `  roundtable replication outage orders
  roundtable replication outage orders --source us-east-1 --since 2h --until 30m --json`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&source, "source", "", "region whose writes were delayed (default: any other replica)")
	cmd.Flags().StringVar(&since, "since", "", "start of the period: an RFC 3339 time, or an age such as 90m or 2d (default: that of the latest outage)")
	cmd.Flags().StringVar(&until, "until", "", "end of the period, in the same form (default: that of the outage, or now with --since)")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		r.endpoint, r.table, r.asJSON, r.out, r.notes = endpoint, args[0], cli.WantsJSON(cmd), cmd.OutOrStdout(), cmd.ErrOrStderr()
		return r.run(cmd.Context(), url.Values{"source": {source}, "since": {days.Expand(since)}, "until": {days.Expand(until)}})
	})
}

// outageReport prints late writes page by page, so its memory does not grow with the table.
type outageReport struct {
	endpoint, table string
	asJSON          bool
	out, notes      io.Writer
	summary         outageSummary
}

type outageSummary struct {
	Region    string         `json:"region"`
	Periods   []outagePeriod `json:"periods"`
	Late      int            `json:"late"`
	Lost      int            `json:"lost"`
	Rewritten int            `json:"rewritten"`
	// Gaps says why the report is known to be incomplete.
	Gaps []string `json:"gaps"`
}

type outagePeriod struct {
	Source string    `json:"source"`
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
}

// covers reports whether the source took part in a conflict of which either write falls within the period.
func (p outagePeriod) covers(c admin.Conflict) bool {
	within := func(w multiregion.Write) bool { return !w.At.Before(p.Since) && !w.At.After(p.Until) }
	return (c.Lost.Region == p.Source || c.Won.Region == p.Source) && (within(c.Lost) || within(c.Won))
}

type lateWrite struct {
	Key           json.RawMessage    `json:"key"`
	Written       multiregion.Write  `json:"written"`
	OverwrittenBy *multiregion.Write `json:"overwrittenBy,omitempty"`
	Merged        []string           `json:"merged,omitempty"`
	Current       json.RawMessage    `json:"current"`
}

func (r *outageReport) run(ctx context.Context, query url.Values) (err error) {
	s := &r.summary
	if *s, err = operations.Get[outageSummary]("/outage/%s", r.table).WithQuery(query).WithoutEndpoint().Do(ctx, r.endpoint); err != nil {
		return err
	}
	for _, p := range s.Periods {
		fmt.Fprintf(r.notes, "Writes of %s from %s to %s, as seen in %s\n", p.Source, p.Since.Format(time.RFC3339Nano), p.Until.Format(time.RFC3339Nano), s.Region)
		if err := r.listLate(ctx, p); err != nil {
			r.addGaps(fmt.Sprintf("the scan for writes of %s stopped early: %v", p.Source, err))
		}
	}
	if err := cmp.Or(r.listLost(ctx), context.Cause(ctx)); err != nil {
		r.addGaps(fmt.Sprintf("the list of conflicts stopped early: %v", err))
	}
	if r.asJSON {
		if err := cli.PrintJSONLines(r.out, "summary", s); err != nil {
			return err
		}
	}
	fmt.Fprintf(r.notes, "%d arrived late, %d lost a conflict. %s\n", s.Late, s.Lost, outageCaveat)
	if s.Rewritten > 0 {
		fmt.Fprintf(r.notes, "Items that the source wrote after the period, which hides any late write of them: %d\n", s.Rewritten)
	}
	if len(s.Gaps) > 0 {
		return fmt.Errorf("the report is incomplete:\n  %s", strings.Join(s.Gaps, "\n  "))
	}
	return nil
}

func (r *outageReport) addGaps(gaps ...string) {
	for _, gap := range gaps {
		if gap != "" && !slices.Contains(r.summary.Gaps, gap) {
			r.summary.Gaps = append(r.summary.Gaps, gap)
		}
	}
}

func (r *outageReport) listLate(ctx context.Context, p outagePeriod) error {
	query := url.Values{"source": {p.Source}, "since": {p.Since.Format(time.RFC3339Nano)}, "until": {p.Until.Format(time.RFC3339Nano)}}
	type response struct {
		Writes    []lateWrite
		Rewritten int
		Gaps      []string
		Next      string
	}
	for {
		page, err := operations.Get[response]("/outage/%s/writes", r.table).WithQuery(query).WithoutEndpoint().Do(ctx, r.endpoint)
		if err != nil {
			return err
		}
		err = r.printLate(page.Writes)
		r.summary.Late += len(page.Writes)
		r.summary.Rewritten += page.Rewritten
		r.addGaps(page.Gaps...)
		if err != nil || page.Next == "" {
			return err
		}
		query.Set("from", page.Next)
	}
}

func (r *outageReport) printLate(writes []lateWrite) error {
	if r.asJSON {
		return cli.PrintJSONLines(r.out, "late", writes...)
	}
	table := cli.NewPagedTable(r.out, 25)
	if r.summary.Late == 0 && len(writes) > 0 {
		fmt.Fprintln(table, "WRITTEN (UTC)\tREGION\tLATE WRITE\tKEY")
	}
	for _, w := range writes {
		state, kept := "current", ""
		if len(w.Merged) > 0 {
			state, kept = "merged", fmt.Sprintf(" (still in %q)", w.Merged)
		}
		if w.OverwrittenBy != nil {
			state = "overwritten"
		}
		if string(w.Current) == "null" {
			state += " (deleted)"
		}
		table.Row(w.Written.At.Format(writeTimeLayout), w.Written.Region, state, string(w.Key)+kept)
	}
	return table.Flush()
}

func (r *outageReport) listLost(ctx context.Context) error {
	var unreachable strings.Builder
	l := newListing()
	l.endpoints, l.table, l.out, l.warnings = []string{r.endpoint}, r.table, r.out, &unreachable
	l.skip = func(c admin.Conflict) bool {
		return !slices.ContainsFunc(r.summary.Periods, func(p outagePeriod) bool { return p.covers(c) })
	}
	err := l.collect(ctx)
	r.addGaps(strings.Split(unreachable.String(), "\n")...)
	r.addGaps(slices.Sorted(maps.Values(l.notices))...)
	r.summary.Lost = len(l.rows)
	if r.asJSON {
		return cmp.Or(err, cli.PrintJSONLines(r.out, "lost", l.rows...))
	}
	if r.summary.Late > 0 && r.summary.Lost > 0 {
		fmt.Fprintln(r.out)
	}
	return cmp.Or(err, l.showRows())
}
