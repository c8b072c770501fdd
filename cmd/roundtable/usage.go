package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin/usagereport"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

func usageCommand() *cobra.Command {
	var month, by string
	var asCSV bool
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Report a month's usage by account, table or tag",
		Long: `Reports the capacity units and the stored, backed-up and replicated bytes of one region, including
those of deleted tables. Sizes are averages over the month. Months are in UTC. A warning names
each day of which some usage may be missing.`,
		Example: `  roundtable usage
  roundtable usage --by tag:team --month 2026-12 --csv > usage.csv`,
		Args: cobra.NoArgs,
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if asCSV && cli.WantsJSON(cmd) {
				return errors.New("use either --csv or --json")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&month, "month", "", "the current month (default) or one of the 13 before it, such as 2026-12")
	cmd.Flags().StringVar(&by, "by", usagereport.ByAccount, "one row for each account, table, or value of a tag: account, table or tag:KEY")
	cmd.Flags().BoolVar(&asCSV, "csv", false, "print CSV")
	show := func(out io.Writer, r usagereport.Report) error {
		for _, gap := range r.Gaps {
			days := gap.From
			if gap.To != gap.From {
				days += " to " + gap.To
			}
			printable.Fprintf(cmd.ErrOrStderr(), "warning: usage of %s may be incomplete: %s\n", days, gap.Reason)
		}
		if asCSV {
			return writeUsageCSV(out, r)
		}
		return showUsage(out, r)
	}
	return requestCommand(cmd, show, func([]string) operations.Request[usagereport.Report] {
		return operations.Get[usagereport.Report]("/usage").WithQuery(url.Values{"month": {month}, "by": {by}})
	})
}

// usageLabels returns the titles and the values of the columns that identify a row.
func usageLabels(by string, r usagereport.Row) (titles, values []string) {
	titles, values = []string{"account", "account_name"}, []string{r.Account, r.AccountName}
	switch {
	case by == usagereport.ByAccount:
		return titles, values
	case by == usagereport.ByTable:
		return append(titles, "table", "table_id", "deleted"), append(values, r.Table, r.TableID, strconv.FormatBool(r.Deleted))
	case r.TagValue == nil:
		return append(titles, "tag_value"), append(values, "(untagged)") // no tag can have parentheses
	}
	return append(titles, "tag_value"), append(values, *r.TagValue)
}

var usageTitles = []string{"read_units", "write_units", "replicated_write_units", "stored_bytes", "backup_bytes", "replicated_bytes"}

func showUsage(out io.Writer, r usagereport.Report) error {
	if len(r.Rows) == 0 {
		printable.Fprintf(out, "Region %s has recorded no usage in %s.\n", r.Region, r.Month)
		return nil
	}
	printable.Fprintf(out, "Usage of region %s in %s\n\n", r.Region, r.Month)
	w := cli.NewTable(out)
	line := func(labels []string, u usagereport.Usage) {
		var cells []any
		for _, label := range labels {
			cells = append(cells, label)
		}
		w.Row(append(cells, humanize.Commaf(u.ReadUnits), humanize.Commaf(u.WriteUnits), humanize.Commaf(u.ReplicatedWriteUnits),
			humanize.IBytes(uint64(u.StoredBytes)), humanize.IBytes(uint64(u.BackupBytes)), humanize.IBytes(uint64(u.ReplicatedBytes)))...)
	}
	titles, _ := usageLabels(r.By, usagereport.Row{})
	total := make([]string, len(titles))
	fmt.Fprintln(w, strings.ToUpper(strings.ReplaceAll(strings.Join(append(titles, usageTitles...), "\t"), "_", " ")))
	for _, row := range r.Rows {
		_, labels := usageLabels(r.By, row)
		line(labels, row.Usage)
	}
	total[0] = "(total)"
	line(total, r.Total)
	return w.Flush()
}

// writeUsageCSV repeats in each row whether the month is complete, because a file is passed on without the warnings.
func writeUsageCSV(out io.Writer, r usagereport.Report) error {
	titles, _ := usageLabels(r.By, usagereport.Row{})
	titles = append([]string{"region", "month"}, titles...)
	rows := [][]string{append(append(titles, usageTitles...), "complete")}
	for _, row := range r.Rows {
		cells := []string{r.Region, r.Month}
		_, labels := usageLabels(r.By, row)
		for _, label := range labels {
			cells = append(cells, spreadsheetText(label))
		}
		for _, units := range []float64{row.ReadUnits, row.WriteUnits, row.ReplicatedWriteUnits} {
			cells = append(cells, strconv.FormatFloat(units, 'f', -1, 64))
		}
		for _, bytes := range []int64{row.StoredBytes, row.BackupBytes, row.ReplicatedBytes} {
			cells = append(cells, strconv.FormatInt(bytes, 10))
		}
		rows = append(rows, append(cells, strconv.FormatBool(len(r.Gaps) == 0)))
	}
	return csv.NewWriter(out).WriteAll(rows)
}

// spreadsheetText puts an apostrophe before text that a spreadsheet would take for a formula, or for a number that
// loses its leading zeros. Text that starts with one gets another, so that a script can remove it again.
func spreadsheetText(text string) string {
	text = printable.Line(text)
	trimmed := strings.TrimSpace(text)
	if _, err := strconv.ParseFloat(trimmed, 64); err == nil || strings.IndexAny(trimmed, "=+-@'＝＋－＠") == 0 {
		return "'" + text
	}
	return text
}
