package main

import (
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func backgroundCommand() *cobra.Command {
	cmd := shareCommand(http.MethodGet, func() string { return "/background" }, &cobra.Command{
		Use:   "background",
		Short: "Show or change the share of the CPUs for background work",
		Long: `Backups, restores, index backfills, TTL and integrity checks get a minimum share of each node's
CPUs, and beyond it the CPU time that is idle. Raise the minimum to finish them sooner at the
expense of clients. Set a maximum to slow them down, even while the nodes are idle.

The setting applies to all nodes of the region at once, and survives restarts. It does not
slow down compactions, splits or other work that has become urgent.`,
		Example: `  roundtable background
  roundtable background set --min 25%
  roundtable background set --max 3%
  roundtable background reset`,
	})
	reset := shareCommand(http.MethodPost, func() string { return "/background/reset" }, &cobra.Command{Use: "reset", Short: "Restore the default share"})
	cmd.AddCommand(setShareCommand(), reset)
	return cmd
}

func setShareCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Set the minimum and maximum share",
		Long: `Replaces both bounds, each from 1% to 100%. One that you omit returns to its default. A maximum
below the default minimum lowers the minimum too.`,
		Example: `  roundtable background set --min 10% --max 50%`,
	}
	cmd.Flags().String("min", "", "percentage of each node's CPUs that background work gets however busy the node is (default 6.25%)")
	cmd.Flags().String("max", "", "percentage that it gets at most, idle CPU time included (default 100%)")
	cmd.MarkFlagsOneRequired("min", "max")
	return shareCommand(http.MethodPost, func() string {
		query := url.Values{}
		for _, name := range []string{"min", "max"} {
			if f := cmd.Flag(name); f.Changed {
				query.Set(name, f.Value.String())
			}
		}
		return "/background/set?" + query.Encode()
	}, cmd)
}

// shareCommand makes cmd send a request, and print the share with which the node responds.
func shareCommand(method string, path func() string, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.NoArgs
	return requestCommand(cmd, showShare, func([]string) operations.Request[catalog.BackgroundShare] {
		return operations.Request[catalog.BackgroundShare]{Method: method, Path: path()}
	})
}

func showShare(w io.Writer, s catalog.BackgroundShare) error {
	rest := fmt.Sprintf("at most %v%%", s.Max)
	if s.Max == 100 {
		rest = "the CPU time that is idle"
	}
	text := fmt.Sprintf("Background work gets at least %v%% of each node's CPUs, and %s.", s.Min, rest)
	if s == node.DefaultBackgroundShare() {
		text += " This is the default."
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
