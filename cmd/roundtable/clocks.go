package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/repair/versionreset"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

// maxResetPasses is when a reset gives up. The second pass normally finds nothing.
const maxResetPasses = 5

func resetVersionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reset-versions TABLE",
		Short: "Recover a table from item versions that are far in the future",
		Long: `Recovers a table after this region's clocks were ahead. Items and deletions whose versions
are more than a minute in the future get present versions, and then replicate. Their contents
do not change. They win against writes that other regions made to the same items meanwhile;
"roundtable conflicts" lists those.

Correct the clocks first, then run it in each region that was ahead. The table stays available.
If several regions were ahead, write to only one of them until all are reset, and reset it last.
The command can be interrupted and repeated, and succeeds only after a scan of the whole table
has found no such version.`,
		Example: `  roundtable replication reset-versions orders`,
		Args:    cobra.ExactArgs(1),
	}
	return narratedCommand(cmd, func(endpoint string, args []string, text io.Writer) (any, error) {
		return resetVersions(cmd.Context(), endpoint, args[0], text, cmd.ErrOrStderr())
	})
}

// resetVersions makes passes over a table until one changes nothing.
func resetVersions(ctx context.Context, endpoint, table string, out, progress io.Writer) (any, error) {
	total := versionreset.Progress{Yielded: map[string]int64{}}
	for pass := 1; pass <= maxResetPasses; pass++ {
		changed := false
		total.Scanned = 0
		for from, more := []byte(nil), true; more; {
			query := url.Values{"from": {base64.StdEncoding.EncodeToString(from)}}
			part, err := operations.Post[versionreset.Progress]("/replication/%s/reset-versions", table).WithQuery(query).Do(ctx, endpoint)
			if err != nil {
				return nil, err
			}
			changed = changed || part.Partitions+part.Renewed > 0 || len(part.Yielded) > 0
			total.Scanned += part.Scanned
			total.Renewed += part.Renewed
			for region, n := range part.Yielded {
				total.Yielded[region] += n
			}
			if from, more = part.Next, len(part.Next) > 0; more {
				fmt.Fprintf(progress, "%s: pass %d has scanned %d items\n", table, pass, total.Scanned)
			}
		}
		if changed {
			continue
		}
		for _, region := range slices.Sorted(maps.Keys(total.Yielded)) {
			fmt.Fprintf(out, "%s: %d future versions came from %s: run this command there too, unless you have\n", table, total.Yielded[region], region)
		}
		if pass == 1 {
			fmt.Fprintf(out, "%s: nothing to reset in this region; other regions were not checked\n", table)
		}
		_, err := fmt.Fprintf(out, "%s: reset %d versions; checked %d items, and none is in the future\n", table, total.Renewed, total.Scanned)
		return cli.Object{"table": table, "scanned": total.Scanned, "renewed": total.Renewed, "yielded": total.Yielded}, err
	}
	return nil, fmt.Errorf("table %s still gets future versions after %d passes: check the clocks in roundtable status, and repeat", table, maxResetPasses)
}
