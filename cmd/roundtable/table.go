package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/server"
)

func tableCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "table",
		Short: "List and split the partitions of a table",
	}
	cmd.AddCommand(tablePartitionsCommand(), tableSplitCommand())
	return cmd
}

func tablePartitionsCommand() *cobra.Command {
	var endpoint string
	cmd := &cobra.Command{
		Use:   "partitions TABLE",
		Short: "List a table's partitions",
		Long: `Lists a table's partitions in key order, with their Raft groups, ranges of partition key
hashes, sizes and nodes. Retired partitions follow: they have split, and are kept for their
stream and conflict records.`,
		Example: `  roundtable table partitions orders
  roundtable table partitions orders --json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := listPartitions(cmd.Context(), endpoint, args[0])
			if err != nil {
				return err
			}
			return printResult(cmd, list, showPartitionList)
		},
	}
	endpointFlag(cmd, &endpoint)
	jsonFlag(cmd)
	return cmd
}

func listPartitions(ctx context.Context, endpoint, table string) (list server.PartitionList, _ error) {
	if err := read(ctx, http.MethodGet, endpoint, "/partitions/"+url.PathEscape(table), &list); err != nil {
		return list, fmt.Errorf("%s: %w", endpoint, err)
	}
	return list, nil
}

func showPartitionList(out io.Writer, list server.PartitionList) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "GROUP\tSTATE\tHASHES\tITEMS\tBYTES\tLEADER\tNODES")
	row := func(p server.Partition, state string) {
		nodes := make([]string, len(p.Nodes))
		for i, id := range p.Nodes {
			nodes[i] = string(id)
		}
		fmt.Fprintf(w, "%v\t%s\t%s-%s\t%s\t%s\t%s\n",
			p.Group, state, p.FirstHash, p.LastHash, sizeColumns(p.Leader, p.Items, p.Bytes), orDash(string(p.Leader)), strings.Join(nodes, ","))
	}
	for _, p := range list.Partitions {
		if p.Splitting {
			row(p, "splitting")
		} else {
			row(p, "active")
		}
	}
	for _, p := range list.Retired {
		row(p, "retired")
	}
	return w.Flush()
}
