package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/router"
)

func indexCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "index",
		Short: "Look after secondary indexes",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(indexVerifyCommand())
	return cmd
}

func indexVerifyCommand() *cobra.Command {
	var endpoint string
	cmd := &cobra.Command{
		Use:   "verify TABLE",
		Short: "Compare a table's indexes with its items, and mend what differs",
		Long: `Compares the secondary indexes of a table with its items, in every partition, and
mends what differs: entries that are missing, those under which an item was once, and
those of items that the index does not have. Indexes are written together with their
items, so it should find nothing. It may run at any time: it works a quarter of the time,
reads and writes go on, and it can be stopped and started anew.`,
		Example: `  roundtable index verify orders
  roundtable index verify orders --endpoint http://10.0.1.5:8080`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return verifyIndexes(cmd.Context(), endpoint, args[0], cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	endpointFlag(cmd, &endpoint)
	return cmd
}

// verifyIndexes asks for one part after the other, tells how far it is, and at the end
// what there was.
func verifyIndexes(ctx context.Context, endpoint, table string, out, progress io.Writer) error {
	var sum router.Verified
	for {
		part, err := verifyPart(ctx, endpoint, table, sum.Next)
		if err != nil {
			return fmt.Errorf("%s: %w", endpoint, err)
		}
		sum.Items += part.Items
		sum.Entries += part.Entries
		sum.Missing += part.Missing
		sum.Stale += part.Stale
		sum.LeftOver += part.LeftOver
		if sum.Next = part.Next; len(sum.Next) == 0 {
			_, err = fmt.Fprintln(out, told(table, sum))
			return err
		}
		fmt.Fprintln(progress, told(table, sum)+", going on")
	}
}

// told is what was found, in words.
func told(table string, v router.Verified) string {
	looked := fmt.Sprintf("%s: %d items and %d index entries compared, ", table, v.Items, v.Entries)
	if v.Missing+v.Stale+v.LeftOver == 0 {
		return looked + "nothing differs"
	}
	return looked + fmt.Sprintf("mended %d missing, %d stale and %d left over", v.Missing, v.Stale, v.LeftOver)
}

func verifyPart(ctx context.Context, endpoint, table string, from []byte) (part router.Verified, err error) {
	query := url.Values{"table": {table}, "from": {base64.StdEncoding.EncodeToString(from)}}
	err = read(ctx, http.MethodPost, endpoint, "/indexes/verify?"+query.Encode(), &part)
	return part, err
}
