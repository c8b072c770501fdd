package main

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

// The --resume flag of "verify" and "replication verify".

const (
	// maxRunAge keeps old checks from passing for new ones.
	maxRunAge = 7 * 24 * time.Hour
	// A run that is shorter than resumeHintAfter is simply repeated.
	resumeHintAfter = 15 * time.Second
)

// runName encodes when a run began. Nodes name their comparisons of replicas in the same way.
func runName(began time.Time) string { return strconv.FormatInt(began.UnixNano(), 36) }

func resumeFlag(cmd *cobra.Command, run *string) {
	cmd.Flags().StringVar(run, "resume", "", "name of an interrupted run to continue")
	ignoreVariable(cmd, "resume")
}

// announceResume validates the flag, and says how old the results may be.
func announceResume(run string, w io.Writer) error {
	if run == "" {
		return nil
	}
	nanos, err := strconv.ParseUint(run, 36, 63)
	began := time.Unix(0, int64(nanos))
	if err != nil || time.Since(began).Abs() > maxRunAge {
		return fmt.Errorf("--resume %q is not the name of a run from the last 7 days", run)
	}
	fmt.Fprintf(w, "continuing the run of %s, if its position is still stored; results may be that old\n", began.UTC().Format(time.RFC3339))
	return nil
}

// resumeHint returns a function to call at each progress report. It names a long run once.
func resumeHint(w io.Writer) func(run string) {
	began, printed := time.Now(), false
	return func(run string) {
		if !printed && time.Since(began) >= resumeHintAfter {
			printed = true
			fmt.Fprintf(w, "if this run is interrupted, continue it with --resume %s\n", run)
		}
	}
}
