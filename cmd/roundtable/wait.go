package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

// The requests of a waiter double from waitStep to maxWaitStep. The first causes show soon, and an
// evacuation, which each request verifies from the start, still finishes in a slow region.
const (
	waitStep    = 5 * time.Second
	maxWaitStep = time.Minute
)

var (
	errStillWaiting   = errors.New("gave up waiting")
	errOutcomeUnknown = errors.New("the request did not complete")
)

func replicationWaitCommand() *cobra.Command {
	var w waiter
	cmd := &cobra.Command{
		Use:   "wait TABLE",
		Short: "Wait until all replicas have the writes made so far",
		Long: `Returns once every write that any region acknowledged before the call is in all replicas, so that
consistent reads there see it or a newer state. Later writes do not delay it. For a regional or
strong table it returns at once.`,
		Example: `  roundtable replication wait orders
  roundtable replication wait orders --from eu-west-1 --to us-east-1 --timeout 10s`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			type response struct {
				Replicas  []string `json:"replicas"`
				Unchecked []struct {
					Source string `json:"source"`
					By     string `json:"by"`
				} `json:"unchecked,omitempty"`
			}
			began := time.Now()
			done, err := waitFor(cmd, w, func(query url.Values, first bool) operations.Request[response] {
				if elapsed := time.Since(began); !first {
					query.Set("elapsed", (elapsed - elapsed/1000).String()) // less what clock rates may differ
				}
				return operations.Post[response]("/replication/%s/wait", args[0])
			})
			if err == nil && !cli.WantsJSON(cmd) {
				scope, note := scopeQuery(cmd), ""
				if scope.Has("from") {
					note = " (only those made in " + scope.Get("from") + " were checked)"
				} else if !scope.Has("to") && len(done.Replicas) == 1 {
					note = " only: the table has no other replica"
				}
				writes := "the writes to " + args[0]
				if len(done.Unchecked) > 0 {
					writes += " that their regions still have"
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s are in %s%s\n", writes, strings.Join(done.Replicas, ", "), note)
				for _, u := range done.Unchecked {
					fmt.Fprint(cmd.OutOrStdout(), uncheckedWarning(u.Source, u.By))
				}
			}
			return err
		},
	}
	cmd.Flags().StringSlice("from", nil, "wait only for the writes made in these regions")
	cmd.Flags().StringSlice("to", nil, "wait only for the replicas in these regions")
	w.flags(cmd, time.Minute)
	return cmd
}

func uncheckedWarning(source, by string) string {
	return fmt.Sprintf("Warning: %[2]s could not check %[1]s for lost writes. If %[1]s was restored from old disks, %[2]s may be the only region with some of its writes.\n", source, by)
}

// scopeFlags narrow what a waiter waits for. A variable that is meant for another command must not set them.
var scopeFlags = []string{"table", "from", "to"}

// waiter calls a route that responds with 504 and the causes while it is not done.
type waiter struct {
	endpoint string
	timeout  time.Duration
}

func (w *waiter) flags(cmd *cobra.Command, timeout time.Duration) {
	for _, name := range scopeFlags {
		if cmd.Flag(name) != nil {
			ignoreVariable(cmd, name)
		}
	}
	endpointFlag(cmd, &w.endpoint)
	cmd.Flags().DurationVar(&w.timeout, "timeout", timeout, "fail after this time")
	cli.JSONFlag(cmd)
}

// waitFor repeats the request that next returns, and prints what it waits for. Once a node has accepted
// the first, it also waits for a node that restarts or has no quorum.
func waitFor[T any](cmd *cobra.Command, w waiter, next func(query url.Values, first bool) operations.Request[T]) (result T, err error) {
	if w.timeout <= 0 {
		return result, errors.New("--timeout must be positive")
	}
	query, deadline := scopeQuery(cmd), time.Now().Add(w.timeout)
	ctx, cancel := context.WithDeadline(cmd.Context(), deadline.Add(2*waitStep))
	defer cancel()
	for reported, step := "", waitStep; ; step = min(2*step, maxWaitStep) {
		query.Set("timeout", max(0, min(step, time.Until(deadline))).String())
		request := next(query, reported == "")
		result, err = request.WithQuery(query).Send(ctx, w.endpoint)
		refusal, answered := errors.AsType[*operations.Refusal](err)
		pending := answered && refusal.Code == http.StatusGatewayTimeout
		switch {
		case err == nil && cli.WantsJSON(cmd):
			return result, cli.PrintJSON(cmd.OutOrStdout(), result)
		case err == nil, reported == "" && errors.Is(err, syscall.ECONNREFUSED), answered && refusal.Code < http.StatusInternalServerError:
			return result, operations.Explain(err)
		case reported == "" && !pending:
			return result, fmt.Errorf("%w: %w", errOutcomeUnknown, operations.Explain(err))
		}
		causes := "\n  " + strings.ReplaceAll(operations.Explain(err).Error(), "\n", "\n  ")
		if !time.Now().Before(deadline) || !loop.Sleep(ctx, connectPoll) {
			return result, fmt.Errorf("%w for:%s", errStillWaiting, causes)
		}
		if causes != reported {
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting for:%s\n", causes)
		}
		reported = causes
	}
}

// scopeQuery passes on the flags that were given. The node refuses empty ones.
func scopeQuery(cmd *cobra.Command) url.Values {
	query := url.Values{}
	for _, name := range scopeFlags {
		if !cmd.Flags().Changed(name) {
			continue
		}
		query.Set(name, cmd.Flag(name).Value.String())
		if list, err := cmd.Flags().GetStringSlice(name); err == nil {
			query.Set(name, strings.Join(splitList(list...), ","))
		}
	}
	return query
}
