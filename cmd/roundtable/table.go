package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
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
	return requestCommand(&cobra.Command{
		Use:   "partitions TABLE",
		Short: "List a table's partitions",
		Long: `Lists a table's partitions in key order, with their Raft groups, ranges of partition key
hashes, sizes and nodes. Retired partitions follow: they have split, and are kept for their
stream and conflict records.`,
		Example: `  roundtable table partitions orders
  roundtable table partitions orders --json`,
		Args: cobra.ExactArgs(1),
	}, showPartitionList, func(args []string) operations.Request[admin.PartitionList] { return getPartitions(args[0]) })
}

func getPartitions(table string) operations.Request[admin.PartitionList] {
	return operations.Get[admin.PartitionList]("/partitions/%s", table)
}

func showPartitionList(out io.Writer, list admin.PartitionList) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "GROUP\tSTATE\tHASHES\tITEMS\tBYTES\tLEADER\tNODES")
	row := func(p admin.Partition, state string) {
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
