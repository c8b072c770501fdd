package main

import (
	"context"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/replication/antientropy"
)

func replicationCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replication",
		Short: "Wait for, pause, resume and verify replication between regions",
		Long: `Pauses and resumes a table's replication between this region and another, for maintenance
or to test an application under a network partition. Also runs anti-entropy repair, and
ends the drain or the backfill of a replica that cannot finish.

Run it with sudo on any running node's machine, or with authorized AWS credentials.
The verify command can be run from anywhere.`,
	}
	for _, verb := range []struct{ name, short, long, done string }{
		{"pause", "Pause a table's replication with a region",
			"Pauses a table's replication with another region, in both directions. Both regions keep serving reads and writes. Pending changes and tombstones are retained.", ""},
		{"resume", "Resume paused replication", "Resumes replication and delivers all changes made during the pause. " +
			"It ends only this region's pause, and warns if REGION has one of its own.", ""},
		{"force-delete", "Remove a replica without waiting for its drain or backfill",
			"Removes the replica in REGION, which must be CREATING or DELETING. Run in REGION, it deletes the replica and DISCARDS its unsent writes. " +
				"Run in another region, it removes the replica from the global table; if REGION returns, it keeps its items in a table of its own, " +
				"unless the replica has never been ACTIVE.",
			"the replica of %s in %s is removed without its unsent writes"},
		{"cancel-delete", "Keep a deleted replica that is still handing over its writes",
			"Cancels the deletion of the replica in REGION, which accepts writes again. Run it in REGION.",
			"the replica of %s in %s is kept"},
		{"accept-incomplete", "Activate a replica whose backfill has lost all its sources",
			"Makes the replica in REGION ACTIVE although it LACKS ITEMS. It is refused while another replica can finish the backfill. Run it in REGION.",
			"the replica of %s in %s becomes ACTIVE with the items that it has"},
	} {
		sub := &cobra.Command{
			Use: verb.name + " TABLE REGION", Short: verb.short, Long: verb.long, Args: cobra.ExactArgs(2),
			Example: "  roundtable replication " + verb.name + " orders us-east-1",
		}
		cmd.AddCommand(operatorCommand(sub, func(endpoint string, args []string) error {
			if verb.name == "pause" || verb.name == "resume" {
				return setPause(sub, endpoint, args[0], args[1], verb.name)
			}
			if err := changeReplication(sub.Context(), endpoint, args[0], args[1], verb.name); err != nil {
				return err
			}
			return cli.PrintOutcome(sub, cli.Object{"table": args[0], "region": args[1], "action": verb.name}, verb.done, args[0], args[1])
		}))
	}
	cmd.AddCommand(replicationWaitCommand(), replicationVerifyCommand(), resetVersionsCommand(), outageCommand())
	return cmd
}

// changeReplication asks a node to pause or resume a table's replication with another region.
func changeReplication(ctx context.Context, endpoint, table, region, verb string) error {
	return operations.Change(ctx, endpoint, operations.Path(replicationRoute, table, region, verb))
}

// replicationRoute takes a table, a region and a verb.
const replicationRoute = "/replication/%s/%s/%s"

func replicationVerifyCommand() *cobra.Command {
	var resume string
	cmd := &cobra.Command{
		Use:   "verify TABLE",
		Short: "Compare a table with other regions and repair differences",
		Long: `Runs anti-entropy repair: compares a table's items between regions, and restores those
that a region lost after they were replicated. Nodes also do this periodically (serve
--compare-every), and it should find nothing. Writes from the last ten seconds are skipped.
The repair slows down while clients are active, does not block reads or writes, and continues
if this command is interrupted. If its node stops or it fails halfway, pass --resume with the
name that it has printed.`,
		Example: `  roundtable replication verify orders
  roundtable replication verify orders --endpoint http://10.0.1.5:8080`,
		Args: cobra.ExactArgs(1),
	}
	resumeFlag(cmd, &resume)
	return narratedCommand(cmd, func(endpoint string, args []string, text io.Writer) (any, error) {
		return verifyReplicas(cmd.Context(), endpoint, args[0], resume, text, cmd.ErrOrStderr())
	})
}

// verifyReplicas starts or resumes a comparison, and prints its progress and its result.
func verifyReplicas(ctx context.Context, endpoint, table, resume string, out, progress io.Writer) (any, error) {
	if err := announceResume(resume, progress); err != nil {
		return nil, err
	}
	var v antientropy.Verified
	if resume != "" {
		v.Run = antientropy.ResumePrefix + resume
	}
	hint := resumeHint(progress)
	for reported := v; !v.Done; {
		var err error
		if v, err = operations.Post[antientropy.Verified]("/replication/%s/verify", table).WithQuery(url.Values{"run": {v.Run}}).Do(ctx, endpoint); err != nil {
			return nil, err
		}
		hint(v.Run)
		if !v.Done && (v.Items > reported.Items || v.Percent > reported.Percent) {
			reported = v
			fmt.Fprintf(progress, "%s: %d items hashed, in progress (%d%%)\n", table, v.Items, v.Percent)
		}
	}
	incomplete := 0
	for _, r := range v.Results {
		if r.Failure != "" {
			incomplete++
		}
		if _, err := fmt.Fprintf(out, "%s, %s: %s\n", table, r.Region, outcome(r)); err != nil {
			return nil, err
		}
	}
	if incomplete > 0 {
		return v, fmt.Errorf("%d of %d regions were not compared", incomplete, len(v.Results))
	}
	return v, nil
}

// outcome formats the result of a comparison with a region.
func outcome(r antientropy.Result) string {
	mended := fmt.Sprintf("%d repaired in this region and %d in the other", r.Local, r.Remote)
	switch {
	case r.Failure != "" && r.Local+r.Remote > 0:
		return "comparison incomplete: " + r.Failure + "; " + mended
	case r.Failure != "":
		return "not compared: " + r.Failure
	case r.Local+r.Remote > 0:
		return fmt.Sprintf("%d items compared, %s", r.Items, mended)
	}
	return fmt.Sprintf("%d items compared, nothing is missing", r.Items)
}
