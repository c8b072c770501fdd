package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/internal/drill"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

func backupDrillCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "drill TABLE",
		Short: "Restore a table to a temporary one, and compare the two",
		Long: `Restores a table with point-in-time recovery to the present time, compares every item with the
live table as it was at that time, and deletes the temporary table. The table may take writes
meanwhile. The region needs space for a second copy of it.

It exits with status 1 if an item differs, or if the restore or the cleanup fails.`,
		Example: `  roundtable backup drill Orders
  roundtable backup drill Orders --timeout 30m --json`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 12*time.Hour, "clean up and fail after this time")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		ctx, cancel := context.WithTimeoutCause(cmd.Context(), timeout, fmt.Errorf("not finished within --timeout %v", timeout))
		defer cancel()
		post := func(ctx context.Context, path string, cursor restore.DrillCursor) (restore.DrillReply, error) {
			return postStep[restore.DrillReply](ctx, endpoint, path, cursor)
		}
		r, err := drill.Drill{Table: args[0], Post: post, Progress: cmd.ErrOrStderr()}.Run(ctx)
		if r == nil {
			return err
		}
		return cmp.Or(err, cli.PrintResult(cmd, r, showDrill))
	})
}

func showDrill(out io.Writer, r *drill.Report) error {
	w := cli.NewTable(out)
	fmt.Fprintf(w, "Restored:\t%s as of %s, %d items\n", r.Table, showArchiveTime(r.Time), r.TargetItems)
	fmt.Fprintf(w, "Duration:\t%.1f s for the restore, %.1f s in all\n", r.RestoreSeconds, r.TotalSeconds)
	fmt.Fprintf(w, "Compared:\tall attributes of the %d items that the live table had then\n", r.SourceItems)
	fmt.Fprintf(w, "Written meanwhile:\t%d keys, compared by their old images\n", r.Written)
	fmt.Fprintln(w, "Not compared:\tindexes, settings, earlier times and on-demand backups")
	fmt.Fprintf(w, "Differences:\t%d missing, %d extra, %d changed\n", r.Missing, r.Extra, r.Changed)
	for _, d := range r.Examples {
		printable.Fprintf(w, "\t%s %s\n", d.Kind, d.Key)
	}
	if more := r.Differences() - int64(len(r.Examples)); more > 0 {
		fmt.Fprintf(w, "\tand %d more\n", more)
	}
	if r.CleanedUp {
		fmt.Fprintf(w, "Deleted:\t%s\n", r.TemporaryTable)
	}
	return w.Flush()
}
