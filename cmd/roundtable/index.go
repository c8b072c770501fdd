package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func indexCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "index",
		Short: "Manage secondary indexes",
	}
	cmd.AddCommand(indexVerifyCommand())
	return cmd
}

func indexVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify TABLE",
		Short: "Check a table's indexes against its items and repair them",
		Long: `Checks a table's secondary indexes against its items in every partition, and repairs
missing, stale and orphaned entries. It should find nothing. A partitioned index that
differs is rebuilt in the background. The check slows down while clients are active, does
not block reads or writes, and can be interrupted and run again.`,
		Example: `  roundtable index verify orders
  roundtable index verify orders --endpoint http://10.0.1.5:8080`,
		Args: cobra.ExactArgs(1),
	}
	return narratedCommand(cmd, func(endpoint string, args []string, text io.Writer) (any, error) {
		return verifyIndexes(cmd.Context(), endpoint, args[0], text, cmd.ErrOrStderr())
	})
}

// verifyIndexes verifies one range after another, and prints the progress and a final summary.
func verifyIndexes(ctx context.Context, endpoint, table string, out, progress io.Writer) (any, error) {
	var sum router.Verified
	for {
		query := url.Values{"table": {table}, "from": {base64.StdEncoding.EncodeToString(sum.Next)}}
		part, err := operations.Post[router.Verified]("/indexes/verify").WithQuery(query).Do(ctx, endpoint)
		if err != nil {
			return nil, err
		}
		sum.Items += part.Items
		sum.Entries += part.Entries
		sum.Missing += part.Missing
		sum.Stale += part.Stale
		sum.LeftOver += part.LeftOver
		sum.Rebuilding += part.Rebuilding
		if sum.Next = part.Next; len(sum.Next) == 0 {
			if _, err = fmt.Fprintln(out, formatVerified(table, sum)); err == nil && sum.Rebuilding > 0 {
				err = errors.New("an index still differs from its table")
			}
			return sum, err
		}
		fmt.Fprintln(progress, formatVerified(table, sum)+", in progress")
	}
}

// formatVerified formats the result of a verification.
func formatVerified(table string, v router.Verified) string {
	looked := fmt.Sprintf("%s: %d items and %d index entries compared, ", table, v.Items, v.Entries)
	if v.Missing+v.Stale+v.LeftOver == 0 {
		return looked + "no differences"
	}
	found := fmt.Sprintf("%d missing, %d stale and %d orphaned entries", v.Missing, v.Stale, v.LeftOver)
	if v.Rebuilding > 0 {
		return looked + fmt.Sprintf("found %s; %d remain until a partitioned index is rebuilt (see `roundtable status`)", found, v.Rebuilding)
	}
	return looked + "repaired " + found
}
