package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/printable"
)

func jobsCommand() *cobra.Command {
	var endpoint string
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
		RunE: func(cmd *cobra.Command, _ []string) error {
			var jobs []job.Job
			if err := read(cmd.Context(), http.MethodGet, endpoint, "/jobs", &jobs); err != nil {
				return fmt.Errorf("%s: %w", endpoint, err)
			}
			jobs = slices.DeleteFunc(jobs, func(j job.Job) bool { return active && !j.Active() })
			return printResult(cmd, jobs, showJobs)
		},
	}
	endpointFlag(cmd, &endpoint)
	jsonFlag(cmd)
	cmd.Flags().BoolVar(&active, "active", false, "omit jobs that have ended")
	cmd.AddCommand(cancelJobCommand())
	return cmd
}

func cancelJobCommand() *cobra.Command {
	var endpoint string
	cmd := &cobra.Command{
		Use:     "cancel ID",
		Short:   "Cancel a job",
		Long:    `Stops a job and starts its cleanup. A job that is already finishing cannot be canceled.`,
		Example: `  roundtable jobs cancel ID`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := change(cmd.Context(), endpoint, "/jobs/"+url.PathEscape(args[0])+"/cancel"); err != nil {
				return err
			}
			return printOutcome(cmd, object{"canceled": args[0]}, "Canceled job %s. Its cleanup runs in the background.", args[0])
		},
	}
	endpointFlag(cmd, &endpoint)
	jsonFlag(cmd)
	return cmd
}

func showJobs(out io.Writer, jobs []job.Job) error {
	if len(jobs) == 0 {
		_, err := fmt.Fprintln(out, "No jobs.")
		return err
	}
	w := tabwriter.NewWriter(out, 2, 4, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tKIND\tSUBJECT\tSTATE\tPROGRESS\tTASKS\tITEMS\tRATE\tCREATED\tEXPECTED END\tERROR")
	for _, j := range jobs {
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
		printable.Fprintf(w, "%s\t%s\t%s\t%s\t%d%%\t%d/%d\t%d\t%s\t%s\t%s\t%s\n", j.ID, j.Kind, orDash(j.Subject), state,
			int(100*j.Fraction()), j.TasksDone, j.Tasks, j.Progress.Items, jobRate(j.Rate), j.Created.Format(time.RFC3339), end, problem)
	}
	return w.Flush()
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
