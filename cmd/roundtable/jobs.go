package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func jobsCommand() *cobra.Command {
	var active bool
	cmd := &cobra.Command{
		Use:   "jobs",
		Short: "List or cancel backups, restores, exports and imports in progress",
		Long: `Lists the region's background jobs with their progress and errors: first the active ones,
then those that ended recently. Jobs resume by themselves after a node fails.

A running job shows its recent rate, and when it will end at that rate. Both are
omitted while they are unknown. "roundtable background" changes how fast jobs may run.`,
		Example: `  roundtable jobs
  roundtable jobs --active --json`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&active, "active", false, "omit jobs that have ended")
	cmd.AddCommand(cancelJobCommand())
	return operatorCommand(cmd, func(endpoint string, _ []string) error {
		jobs, err := operations.Get[[]job.Job]("/jobs").Do(cmd.Context(), endpoint)
		if err != nil {
			return err
		}
		jobs = slices.DeleteFunc(jobs, func(j job.Job) bool { return active && !j.Active() })
		return cli.PrintResult(cmd, jobs, showJobs)
	})
}

func cancelJobCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cancel ID",
		Short:   "Cancel a job",
		Long:    `Stops a job and starts its cleanup. A job that is already finishing cannot be canceled.`,
		Example: `  roundtable jobs cancel ID`,
		Args:    cobra.ExactArgs(1),
	}
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		if err := operations.Change(cmd.Context(), endpoint, operations.Path("/jobs/%s/cancel", args[0])); err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"canceled": args[0]}, "Canceled job %s. Its cleanup runs in the background.", args[0])
	})
}

func showJobs(out io.Writer, jobs []job.Job) error {
	const header = "ID\tKIND\tSUBJECT\tSTATE\tPROGRESS\tTASKS\tITEMS\tRATE\tCREATED\tEXPECTED END\tERROR"
	return cli.PrintList(out, jobs, "No jobs.", header, func(j job.Job) []any {
		state, problem := string(j.State), "-"
		if j.State == job.Succeeded && j.Progress.Skipped > 0 {
			state = "COMPLETED_WITH_ERRORS"
		}
		if j.State.Terminal() && j.Active() {
			state += ", cleaning up"
		}
		if j.Retrying != "" {
			state += ", retrying"
		} else if j.Waiting != "" {
			state += ", waiting"
		}
		if text := cmp.Or(j.Retrying, j.Waiting, j.Error); text != "" {
			problem = fmt.Sprintf("%q", text) // it may quote an imported file
		} else if j.Progress.Skipped > 0 {
			problem = fmt.Sprintf("items skipped: %d", j.Progress.Skipped)
		}
		end := "-"
		if !j.Rate.ExpectedEnd.IsZero() {
			end = j.Rate.ExpectedEnd.Format(time.RFC3339)
		}
		return []any{
			j.ID, j.Kind, orDash(j.Subject), state, fmt.Sprintf("%d%%", int(100*j.Fraction())), fmt.Sprintf("%d/%d", j.TasksDone, j.Tasks),
			j.Progress.Items, jobRate(j.Rate), j.Created.Format(time.RFC3339), end, problem,
		}
	})
}

func jobRate(r job.Rate) string {
	var parts []string
	if r.ItemsPerSecond >= 10 {
		parts = append(parts, fmt.Sprintf("%.0f items/s", r.ItemsPerSecond))
	} else if r.ItemsPerSecond > 0 {
		parts = append(parts, fmt.Sprintf("%.2g items/s", r.ItemsPerSecond))
	}
	if r.BytesPerSecond >= 1 {
		parts = append(parts, humanize.Bytes(uint64(r.BytesPerSecond))+"/s")
	}
	return orDash(strings.Join(parts, ", "))
}
