package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

const healthName = "health"

func healthCommand() *cobra.Command {
	var endpoint, strong string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   healthName,
		Short: "Exit 0 if a node is ready for requests",
		Long: `Exits 0 if a node is ready for requests. Use it for health checks in container images
that have no other tools.

Strong tables depend on other regions. Use --strong ignore where a failed check restarts
the container. Load balancers should ask /readyz?strong=ignore instead.`,
		Example: `  roundtable health
  roundtable health --endpoint http://10.0.1.5:8080 --timeout 30s`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			if !slices.Contains([]string{"require", "startup", "ignore"}, strong) {
				return fmt.Errorf("--strong must be require, startup or ignore, not %q", strong)
			}
			deadline := time.Now().Add(wait)
			chooseSchemes(cmd, deadline)
			applyTrust(cmd)
			return cli.Narrate(cmd, func(io.Writer) (any, error) {
				if err := health(cmd.Context(), endpoint, strong, time.Until(deadline)); err != nil {
					return cli.Object{"ready": false, "reason": err.Error()}, err
				}
				return cli.Object{"ready": true}, nil
			})
		},
	}
	operationsFlags(cmd, &endpoint)
	cli.JSONFlag(cmd)
	cmd.Flags().DurationVar(&wait, "timeout", 0, "how long to wait for the node to become ready (default: check once)")
	ignoreVariable(cmd, "timeout") // a variable for other commands must not delay a container's health check
	cmd.Flags().Duration("wait", 0, "how long to wait for the node to become ready")
	aliasFlag(cmd, "wait", "timeout") // the chart of release 1.0.0 uses it
	cmd.Flags().StringVar(&strong, "strong", "require", "whether strong tables count: require, startup (until the check has passed once) or ignore")
	return cmd
}

func health(ctx context.Context, endpoint, strong string, wait time.Duration) error {
	giveUp := time.Now().Add(wait)
	for {
		err := ready(ctx, endpoint, strong)
		if err == nil || time.Now().After(giveUp) || !loop.Sleep(ctx, 200*time.Millisecond) {
			return err
		}
	}
}

func ready(ctx context.Context, endpoint, strong string) error {
	if endpoint == "" { // on every attempt, because the node may not listen yet
		var err error
		if endpoint, err = defaultPorts.Discover(ctx, operations.PreferServe); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_, err := operations.Call(ctx, http.MethodGet, endpoint, "/readyz?check=restart&strong="+strong)
	var refused *operations.Refusal
	if errors.As(err, &refused) && refused.Code != http.StatusNotFound {
		return fmt.Errorf("%s is not ready: %s", endpoint, refused.Text)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", endpoint, operations.Explain(err))
	}
	return nil
}
