package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func upgradeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Keep an upgrade reversible, then finalize it",
		Long: `A region raises its cluster version when its last node is upgraded, and older releases cannot
run it afterwards. A hold delays that until you finalize the upgrade. Each region has its own hold.`,
		Example: `  roundtable upgrade hold
  roundtable upgrade status
  roundtable upgrade finalize`,
	}
	cmd.AddCommand(
		upgradeStep("hold", http.MethodPost, "/upgrade/hold", "Keep the cluster version, so that nodes can be rolled back"),
		upgradeStep("finalize", http.MethodPost, "/upgrade/finalize", "End the hold and raise the cluster version; this cannot be undone"),
		upgradeStep("status", http.MethodGet, "/upgrade", "Show the cluster version, the hold and each node's release"),
	)
	return cmd
}

func upgradeStep(name, method, path, short string) *cobra.Command {
	return requestCommand(&cobra.Command{Use: name, Short: short, Args: cobra.NoArgs}, showUpgrade, func([]string) operations.Request[hosted.Upgrade] {
		return operations.Request[hosted.Upgrade]{Method: method, Path: path, OmitEndpoint: true}
	})
}

func showUpgrade(out io.Writer, u hosted.Upgrade) error {
	w := cli.NewTable(out)
	held := "not held"
	if u.Held {
		held = "held"
	}
	fmt.Fprintf(w, "Region %s is at cluster version %d, %s.\n\nNODE\tSTATE\tRELEASE\tSUPPORTS\n", u.Region, u.ClusterVersion, held)
	for _, n := range u.Nodes {
		state := "down"
		if n.Reachable {
			state = "up"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\n", n.ID, state, orDash(n.Version), n.MaxClusterVersion)
	}
	fmt.Fprintf(w, "\n%s\n", nextUpgradeStep(u))
	for _, c := range u.StrongClusters {
		switch regions := strings.Join(c.Regions, ", "); {
		case c.ClusterVersion == 0:
			fmt.Fprintf(w, "The version of the strong tables of %s is unknown: this node has not joined their cluster.\n", regions)
		case c.ClusterVersion < u.ClusterVersion:
			fmt.Fprintf(w, "The strong tables of %s stay at version %d until all their regions have a higher one.\n", regions, c.ClusterVersion)
		}
	}
	return w.Flush()
}

func nextUpgradeStep(u hosted.Upgrade) string {
	newest := u.ClusterVersion
	for _, n := range u.Nodes {
		newest = max(newest, n.MaxClusterVersion)
	}
	var outdated []string
	for _, n := range u.Nodes {
		if n.MaxClusterVersion < newest {
			outdated = append(outdated, string(n.ID))
		}
	}
	rollback := fmt.Sprintf("Nodes can be rolled back to a release that supports version %d.", u.ClusterVersion)
	switch {
	case len(outdated) > 0 && u.Held:
		return fmt.Sprintf("%s To reach version %d, upgrade %s and run roundtable upgrade finalize.", rollback, newest, strings.Join(outdated, ", "))
	case len(outdated) > 0:
		return fmt.Sprintf("The version rises to %d once these nodes are upgraded: %s. To be able to roll back after that, run roundtable upgrade hold now.",
			newest, strings.Join(outdated, ", "))
	case newest > u.ClusterVersion && u.Held:
		return fmt.Sprintf("%s To reach version %d, run roundtable upgrade finalize.", rollback, newest)
	case newest > u.ClusterVersion:
		return fmt.Sprintf("The version is about to rise to %d.", newest)
	case u.Held:
		return fmt.Sprintf("No node supports a higher version yet. Releases that support only versions below %d cannot run this region.", newest)
	}
	return fmt.Sprintf("No upgrade is in progress. Releases that support only versions below %d cannot run this region.", newest)
}
