package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/internal/top"
	"github.com/roundtabledb/roundtable/region/dynamodb/insights"
)

func topCommand() *cobra.Command {
	var endpoint string
	var query insights.Query
	var view top.View
	cmd := &cobra.Command{
		Use:   "top TABLE",
		Short: "Show a table's most accessed and most throttled keys, live",
		Long: `Shows the keys that consume the most capacity, and those that are throttled most, over all
nodes of a region. It does not need Contributor Insights: nodes count keys only while it
runs. If the output is not a terminal, it prints one report after another. --json prints
one line per report.

Run it with sudo on any node's machine, or with authorized AWS credentials.`,
		Example: `  roundtable top orders
  roundtable top orders --index by-status --interval 10s --once --json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case view.Interval < time.Second || view.Interval > insights.MaxSample:
				return fmt.Errorf("--interval must be between 1s and %v", insights.MaxSample)
			case query.Limit < 1 || query.Limit > insights.MaxKeys:
				return fmt.Errorf("--limit must be between 1 and %d", insights.MaxKeys)
			}
			query.Sample, query.TableOnly = view.Interval, query.Index == ""
			view.JSON, view.Out, view.Warnings = cli.WantsJSON(cmd), cmd.OutOrStdout(), cmd.ErrOrStderr()
			view.Fetch = func(ctx context.Context) (*insights.Report, error) {
				return operations.HotKeys(ctx, endpoint, args[0], query)
			}
			return operations.Explain(view.Run(cmd.Context()))
		},
	}
	f := cmd.Flags()
	f.StringVar(&query.Index, "index", "", "show this global secondary index instead of the table")
	f.DurationVar(&view.Interval, "interval", 2*time.Second, "time that each report covers")
	f.IntVar(&query.Limit, "limit", 10, "number of keys in each list")
	f.BoolVar(&view.Once, "once", false, "print one report and exit")
	readEndpointFlag(cmd, &endpoint)
	cli.JSONFlag(cmd)
	return cmd
}
