package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

func nodeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Check, drain and decommission nodes",
		Long: `Checks whether nodes are safe to stop, drains them, and removes them from a region.
Run it with sudo on any running node's machine, or with authorized AWS credentials.`,
	}
	for _, verb := range []struct{ name, short, long, done string }{
		{"drain", "Move a node's data to other nodes",
			"Moves a node's data to other nodes, a few partitions at a time, and waits for completion. The node stays in the region and keeps serving clients.",
			"holds no data"},
		{"remove", "Permanently remove a node from the region",
			"Drains a node and then removes it from the region. The node may be down or lost. If it is running, it exits with status 78. It can rejoin only with an empty data directory.",
			"has left the region"},
		{"keep", "Cancel a drain or a pending removal",
			"Cancels a drain or a pending removal. Partitions are rebalanced back onto the node.",
			"stays in the region"},
	} {
		var region string
		var fewer bool
		sub := &cobra.Command{
			Use: verb.name + " NODE", Short: verb.short, Long: verb.long, Args: cobra.ExactArgs(1),
			Example: "  roundtable node " + verb.name + " d",
		}
		sub.Flags().StringVar(&region, "expect-region", "", "refuse unless the endpoint belongs to this region")
		if verb.name != "keep" {
			sub.Flags().BoolVar(&fewer, "fewer-peers", false, "proceed even if partitions are left with fewer than three peers")
		}
		cmd.AddCommand(narratedCommand(sub, func(endpoint string, args []string, text io.Writer) (any, error) {
			return runNodeChange(sub.Context(), text, endpoint, region, args[0], verb.name, verb.done, fewer)
		}))
	}
	cmd.AddCommand(safeToStopCommand(), checkScaleDownCommand())
	return cmd
}

// runNodeChange requests a change, waits for it and prints the outcome.
func runNodeChange(ctx context.Context, out io.Writer, endpoint, region, id, verb, done string, fewer bool) (any, error) {
	s, err := ask(ctx, endpoint) // asked first, because a drained node exits at once
	switch {
	case err != nil && region != "":
		return nil, fmt.Errorf("cannot check the region of %s, so nothing was changed: %w", endpoint, err)
	case region != "" && s.Region != region:
		return nil, fmt.Errorf("%s belongs to region %s, not %s: nothing was changed", endpoint, s.Region, region)
	case err == nil: // the caller may lack only the permission to read the status
		fmt.Fprintf(out, "asking region %s to %s node %s\n", s.Region, verb, id)
	}
	removesItself, confirmed := verb == "remove" && string(s.Node) == id, true
	if err := changeNode(ctx, endpoint, id, verb, fewer); err != nil {
		return nil, err
	}
	if err := awaitNode(ctx, out, endpoint, cluster.NodeID(id), verb); removesItself && disconnected(err) {
		confirmed = false
		done = "accepted its removal and stopped answering, as a node does when it has left the region.\n" +
			"It cannot confirm that itself: before you delete its data, check that \"roundtable status\" at another node no longer lists it."
	} else if err != nil {
		return nil, err
	}
	fmt.Fprintf(out, "node %s %s\n", id, done)
	return cli.Object{"node": id, "action": verb, "confirmed": confirmed}, nil
}

func disconnected(err error) bool {
	return errors.Is(err, operations.ErrNothingRuns) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// changeNode asks a node to change another node's membership in the region.
func changeNode(ctx context.Context, endpoint, id, what string, fewer bool) error {
	path := operations.Path("/nodes/%s/%s", id, what)
	if fewer {
		path += "?fewer-peers"
	}
	return operations.Change(ctx, endpoint, path)
}

// awaitNode waits until a node holds no data or has left, and prints the progress.
func awaitNode(ctx context.Context, out io.Writer, endpoint string, id cluster.NodeID, what string) error {
	if what == "keep" {
		return nil
	}
	for reported := ""; ; {
		s, err := ask(ctx, endpoint)
		if err != nil {
			return fmt.Errorf("%s: %w; the operation continues, run roundtable status against another node to follow it", endpoint, err)
		}
		var found *status.Node
		for i := range s.Nodes {
			if s.Nodes[i].ID == id {
				found = &s.Nodes[i]
			}
		}
		switch {
		case s.Waiting != "":
			return fmt.Errorf("%s has restarted and does not know its region yet; the operation continues, run roundtable status to follow it", endpoint)
		case found == nil:
			return nil
		case found.Leaving == "":
			return fmt.Errorf("the drain or removal of node %s was canceled", id)
		}
		left := max(found.Assigned, len(found.Peers))
		if left == 0 && what == "drain" {
			return nil
		}
		blockers := moveWaits(s.Nodes, id) + strongMoveWaits(s.StrongClusters, s.Region) + strongBlockers(s.StrongClusters)
		if progress := fmt.Sprintf("node %s has %s left\n%s", id, plural(left, "partition"), blockers); progress != reported {
			fmt.Fprint(out, progress)
			reported = progress
		}
		if !loop.Sleep(ctx, time.Second) {
			return errors.New("stopped waiting; the operation continues, run roundtable status to follow it")
		}
	}
}

// strongBlockers has a line for each multi-region cluster that cannot move peers. It does not go
// by readiness: a node without a peer stays ready when the cluster loses its quorum.
func strongBlockers(clusters []status.Cluster) string {
	var lines strings.Builder
	for _, c := range clusters {
		var down []string
		led := map[cluster.GroupID]bool{cluster.CatalogGroup: false}
		for _, n := range c.Nodes {
			if !n.Reachable {
				down = append(down, string(n.ID))
			}
			for _, p := range n.Peers {
				led[p.Group] = led[p.Group] || p.Leads
			}
		}
		switch {
		case len(c.Nodes) == 0 && c.NotReady != "":
			fmt.Fprintf(&lines, "waiting for %s\n", c.NotReady)
		case len(down) > 0 && slices.Contains(slices.Collect(maps.Values(led)), false):
			fmt.Fprintf(&lines, "waiting for a quorum of the strong tables of %s; unreachable: %s\n", strings.Join(c.Regions, ", "), strings.Join(down, ", "))
		}
	}
	return lines.String()
}
