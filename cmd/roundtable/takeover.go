package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
)

func regionTakeoverCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "takeover REGION",
		Short: "Serve the clients of a lost region in this one",
		Long: `Makes this region serve the clients that REGION has served at the global endpoint, and shows which
of REGION's writes may be missing. The endpoint must be a node of the region that takes over.
Only tables with a replica in both regions are served.

REGION gets its clients back a minute after it has returned, once it has caught up, or sooner
with "roundtable region resume". To move the clients of a working region, evacuate it instead.`,
		Example: "  roundtable region takeover eu-west-1",
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&force, "force", false, "take over even if REGION answers")
	ignoreVariable(cmd, "force")
	return requestCommand(cmd, showTakenOver, func(args []string) operations.Request[failover.TakenOver] {
		return operations.Post[failover.TakenOver]("/regions/%s/takeover?force="+fmt.Sprint(force), args[0])
	})
}

func showTakenOver(out io.Writer, result failover.TakenOver) error {
	w := cli.NewTable(out)
	if result.Unchanged {
		fmt.Fprintln(w, "The region serves no clients; nothing changed. If the region that serves its clients is lost, take that one over.")
	} else {
		fmt.Fprintln(w, "Took over. Writes that the lost region accepted after the times below may be missing until it returns.")
		fmt.Fprintln(w, "Its transaction tokens are not known here, so an application that repeats a transaction may run it twice.")
		fmt.Fprintln(w, "Its tables without a replica here stay unavailable.")
	}
	showClients(w, result.Clients)
	showWatermarks(w, result.Watermarks)
	if len(result.ReadOnly) > 0 {
		fmt.Fprintf(w, "\nWarning: this region does not accept writes to %s. Change the tag %s, or resume the table.\n",
			firstNames(result.ReadOnly, 10), catalog.WriteRegionsTag)
	}
	if len(result.Unpublished) > 0 {
		fmt.Fprintf(w, "\nWarning: the lost region has not published the policy and tags of %s, so its clients cannot be authorized.\n", firstNames(result.Unpublished, 10))
	}
	if len(result.Untold) > 0 {
		fmt.Fprintf(w, "\nWarning: %s did not answer, and will learn of this later.\n", strings.Join(result.Untold, ", "))
	}
	return w.Flush()
}
