package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

var (
	errUnsafeToStop  = errors.New("the node is not safe to stop")
	errSafetyUnknown = errors.New("cannot tell whether the node is safe to stop")
)

func safeToStopCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "safe-to-stop NODE",
		Short: "Check that all partitions keep a quorum without a node",
		Long: `Checks that every partition with a voter on a node, including those of strong tables, has a
quorum of running, up-to-date voters without it. It reserves nothing: stop one node at a time.
A node is also unsafe to stop if it could not start again with its current settings and files,
or if a certificate problem would keep it from rejoining.

The exit status is 0 if the node is safe to stop, 69 if it is not, 75 if some partitions could
not be checked, and 1 for other errors, such as an unknown node or an unreachable endpoint.`,
		Example: `  roundtable node safe-to-stop d && systemctl restart roundtable`,
		Args:    cobra.ExactArgs(1),
	}
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		return safeToStop(cmd.Context(), cmd.OutOrStdout(), endpoint, args[0], cli.WantsJSON(cmd))
	})
}

func safeToStop(ctx context.Context, out io.Writer, endpoint, id string, asJSON bool) error {
	report, err := operations.Get[hosted.StopReport]("/nodes/%s/safe-to-stop", id).WithoutEndpoint().Do(ctx, endpoint)
	if err != nil {
		return err
	}
	if asJSON {
		if err := cli.PrintJSON(out, report); err != nil {
			return err
		}
	} else {
		showStopReport(out, id, report)
	}
	switch report.Verdict {
	case hosted.Safe:
		return nil
	case hosted.Unsafe:
		return errors.Join(errUnsafeToStop, errReported)
	default:
		return errors.Join(errSafetyUnknown, errReported)
	}
}

func showStopReport(w io.Writer, id string, report hosted.StopReport) {
	switch report.Verdict {
	case hosted.Safe:
		partitions := 0
		for _, c := range report.Clusters {
			partitions += c.Partitions
		}
		fmt.Fprintf(w, "node %s is safe to stop: it votes in %s, and no quorum depends on it\n", id, plural(partitions, "partition"))
	case hosted.Unsafe:
		fmt.Fprintf(w, "node %s is not safe to stop\n", id)
	default:
		fmt.Fprintf(w, "cannot tell whether node %s is safe to stop\n", id)
	}
	if report.NextStart != "" {
		fmt.Fprintf(w, "At its next start: %s\n", oneLine(report.NextStart))
	}
	for _, problem := range report.Certificates {
		fmt.Fprintf(w, "It could not rejoin: %s\n", oneLine(problem))
	}
	for i, c := range report.Clusters {
		where := "region " + c.Name
		if i > 0 {
			where = "the strong tables of " + strings.Join(c.Regions, ", ")
		}
		showPartitions(w, "No quorum without it in "+where, c.Unsafe)
		showPartitions(w, "Could not be checked in "+where, c.Unknown)
		if c.Unchecked != "" {
			fmt.Fprintf(w, "Incomplete check of %s: %s\n", where, c.Unchecked)
		}
	}
}
