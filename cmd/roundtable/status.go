package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/command"
)

func statusCommand() *cobra.Command {
	var endpoints []string
	var check, production bool
	var filter statusFilter
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of regions",
		Long: `Shows a region's problems, nodes, tables, partitions, leaders, redundancy, integrity checks
and replication lag. One node collects the status from the others. The endpoint is the operations
port for serve, and the API port for dev and demo.

Each list starts with what needs attention. Long lists are cut short, unless you pass --table,
--all or --json. Problems and --check always cover the whole region.`,
		Example: `  roundtable status
  roundtable status --endpoint http://10.0.1.5:8080 --check
  roundtable status --table orders --table 'test-*'
  roundtable status --production
  roundtable status --endpoint http://127.0.0.1:8001 --endpoint http://127.0.0.1:8002 --json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(filter.tables) > 0 && (production || cli.WantsJSON(cmd)) {
				return errors.New("--table cannot be used with --json or --production, which always cover all tables")
			}
			var all []regionstatus.Status
			for _, e := range endpoints {
				s, err := ask(cmd.Context(), e)
				if err != nil {
					return fmt.Errorf("%s: %w", e, err)
				}
				if s.Problems == nil { // which must not read as "no problems"
					return fmt.Errorf("%s reports no list of problems: if it runs a release before 1.0.0, use that release's command", e)
				}
				all = append(all, s)
			}
			if production {
				return checkProduction(cmd, endpoints, all)
			}
			if err := filter.check(all); err != nil {
				return err
			}
			if err := cli.PrintResult(cmd, all, filter.showRegions); err != nil || !check {
				return err
			}
			return checkRegions(all)
		},
	}
	readEndpointFlag(cmd, &endpoints)
	cli.JSONFlag(cmd)
	cmd.Flags().StringSliceVar(&filter.tables, "table", nil, "show only these tables, in full; * matches any text (repeatable)")
	ignoreVariable(cmd, "table")
	cmd.Flags().BoolVar(&filter.all, "all", false, "do not cut long lists short")
	ignoreVariable(cmd, "all")
	cmd.Flags().BoolVar(&check, "check", false, "exit with status 69 and list the causes if a region is degraded")
	cmd.Flags().BoolVar(&production, "production", false, "check the production checklist instead; exit with status 69 on a finding, and 75 if something could not be checked")
	return cmd
}

func (f statusFilter) showRegions(out io.Writer, all []regionstatus.Status) error {
	for i, s := range all {
		if i > 0 {
			fmt.Fprintln(out)
		}
		if err := f.show(out, s); err != nil {
			return err
		}
	}
	return nil
}

func ask(ctx context.Context, endpoint string) (regionstatus.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := operations.Status(ctx, endpoint)
	return s, operations.Explain(err)
}

// show prints a region as tables for people.
func (f statusFilter) show(out io.Writer, status regionstatus.Status) error {
	w, v := cli.NewTable(out), f.view(status)
	s := v.Status
	fmt.Fprintf(w, "REGION %s\treported by node %s\n\n", s.Region, s.Node)
	if s.Restricted {
		fmt.Fprint(w, "Only the tables that you may describe are shown. To see all, use keys that allow roundtable:GetStatus.\n\n")
	}
	showProblems(w, s.Problems)
	if s.Waiting != "" {
		return w.Flush()
	}
	fmt.Fprintln(w, "\nNODE\tZONE\tADDRESS\tSTATE\tPEERS\tLEADS\tDISK\tCLOCK\tVERSION")
	for _, n := range s.Nodes {
		state, leads := "up", 0
		if why, not := s.NotReady[n.ID]; not {
			state = "not ready: " + why
		}
		if !n.Reachable {
			state = "unreachable"
		}
		if short := s.Exhausted[n.ID]; len(short) > 0 {
			state += ", overloaded (" + strings.Join(short, ", ") + ")"
		}
		if n.Disk.Slow {
			state += ", slow disk"
		}
		if n.Leaving != "" {
			state += ", " + leavingState(n)
		}
		for _, p := range n.Peers {
			if p.Leads {
				leads++
			}
		}
		peers, led := fmt.Sprint(len(n.Peers)), fmt.Sprint(leads)
		if s.Restricted && n.Peers == nil { // they are hidden where there are several accounts
			peers, led = "-", "-"
		}
		printable.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", n.ID, orDash(n.Zone), n.Address, state, peers, led, disk(n.Disk), timeOf(n.Clock), orDash(n.Version))
	}
	showClusterVersion(w, s.ClusterVersion, s.VersionHeld, s.Nodes)
	showRedundancy(w, s.Redundancy, "zone")
	showTables(w, v.partitions)
	showConversions(w, s)
	showDiskUsage(w, s.Nodes)
	showIntegrity(w, s, time.Now())
	showSplits(w, s, time.Now())
	showIndexes(w, s)
	showVectorIndexes(w, s)
	showRetained(w, v.retaining)
	showObjectStore(w, s)
	showPITR(w, s)
	showArchiveHealth(w, s.Archive)
	showDestinations(w, s)
	showActiveJobs(w, s)
	for _, c := range s.StrongClusters {
		showStrongCluster(w, c)
	}
	showRemotes(w, s)
	showClients(w, s.Clients)
	showWatermarks(w, s.Watermarks)
	showReplicaWaits(w, s)
	v.showOmitted(w)
	return w.Flush()
}

func showTables(w io.Writer, partitions []partitionRow) {
	fmt.Fprintln(w, "\nTABLE\tSTATUS\tGROUP\tLEADER\tPEERS\tITEMS\tBYTES")
	for _, p := range partitions {
		var peers []string
		for _, id := range p.Peers {
			peers = append(peers, string(id))
		}
		state := string(p.table.Status)
		if p.Behind > 0 {
			state += fmt.Sprintf(", indexes %d%%", 100*max(0, p.Items-p.Behind)/max(1, p.Items))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", p.table.Name, state, p.Group, orDash(string(p.Leader)), strings.Join(peers, " "), sizeColumns(p.Leader, p.Items, p.Bytes))
	}
}

func showConversions(w io.Writer, s regionstatus.Status) {
	for _, t := range s.Tables {
		if m := t.Move; m != nil {
			fmt.Fprintf(w, "\nTable %s is moving into this region and still needs the others: %d%% copied\n", t.Name, m.Percent)
		}
	}
}

// sizeColumns formats a partition's items and bytes. They are unknown unless its leader has answered.
func sizeColumns(leader cluster.NodeID, items, bytes int64) string {
	if leader == "" {
		return "-\t-"
	}
	return fmt.Sprintf("%d\t%d", items, bytes)
}

// showRemotes prints how far each other region is.
func showRemotes(w io.Writer, s regionstatus.Status) {
	if len(s.Replication) > 0 {
		fmt.Fprintln(w, "\nTO REGION\tLINKED NODES\tPENDING CHANGES\tLAG\tNOTES")
		for _, r := range s.Replication {
			printable.Fprintf(w, "%s\t%d of %d\t%d\t%s\t%s\n", r.Region, r.Linked, len(s.Nodes), r.Pending, r.Lag.Round(time.Millisecond), news(r))
		}
		var uncounted []string
		for _, t := range s.Tables {
			if len(t.Replicas) > 0 && slices.ContainsFunc(t.Partitions, func(p regionstatus.PartitionStatus) bool { return p.Leader == "" }) {
				uncounted = append(uncounted, t.Name)
			}
		}
		if len(uncounted) > 0 {
			fmt.Fprintf(w, "Warning: a partition of %s has no leader, so its pending changes are not counted.\n", firstNames(uncounted, shownRows))
		}
	}
}

// showStrongCluster prints the members of a cluster that stores strong tables.
func showStrongCluster(w io.Writer, c status.Cluster) {
	fmt.Fprintf(w, "\nSTRONG TABLES OF %s\n\nNODE\tSTATE\tPEERS\tVERSION\n", strings.Join(c.Regions, ", "))
	for _, n := range c.Nodes {
		state := "up"
		if !n.Reachable {
			state = "unreachable"
		}
		if n.Leaving != "" {
			state += ", " + leavingState(n)
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", n.ID, state, n.Assigned, orDash(n.Version))
	}
	showClusterVersion(w, c.ClusterVersion, false, c.Nodes)
	showRedundancy(w, c.Redundancy, "region")
}

// showClusterVersion prints the cluster version, and what keeps it from rising.
func showClusterVersion(w io.Writer, version command.ClusterVersion, held bool, nodes []status.Node) {
	if version == 0 { // the node has not joined
		return
	}
	newest := version
	for _, n := range nodes {
		newest = max(newest, n.MaxClusterVersion)
	}
	var outdated []string
	for _, n := range nodes {
		if n.MaxClusterVersion < newest {
			outdated = append(outdated, string(n.ID))
		}
	}
	fmt.Fprintf(w, "\nCluster version %d", version)
	if held {
		fmt.Fprint(w, ", held")
	}
	if len(outdated) > 0 {
		fmt.Fprintf(w, "; to reach version %d, upgrade these nodes: %s", newest, strings.Join(outdated, ", "))
	} else if held && newest > version {
		fmt.Fprintf(w, "; to reach version %d, run roundtable upgrade finalize", newest)
	}
	fmt.Fprintln(w)
}

// news is what has happened to another region.
func news(r regionstatus.RemoteStatus) string {
	var all []string
	if !r.Rebootstrapped.IsZero() {
		all = append(all, "bootstrapped again, first seen at "+r.Rebootstrapped.Format(time.RFC3339))
	}
	if r.Backfilling > 0 {
		all = append(all, "backfilling "+plural(r.Backfilling, "table"))
		for _, table := range slices.Sorted(maps.Keys(r.Copied)) {
			all = append(all, fmt.Sprintf("copied %.0f%% of %s", 100*r.Copied[table], table))
		}
	}
	if r.Repaired > 0 {
		all = append(all, fmt.Sprintf("anti-entropy restored %d items from it", r.Repaired))
	}
	if r.Bandwidth > 0 {
		all = append(all, "capped at "+formatBandwidth(r.Bandwidth))
	}
	if len(r.Paused) > 0 {
		all = append(all, "paused for "+strings.Join(r.Paused, ", "))
	}
	return orDash(strings.Join(all, "; "))
}

// disk is how much of a disk is free, whether that is too little, and which key encrypts it.
func disk(d status.Disk) string {
	if d.TotalBytes == 0 {
		return "-"
	}
	state := d.SpaceState
	if state == "roomy" { // the JSON value is a stable interface
		state = "ok"
	}
	text := fmt.Sprintf("%s, %.1f GiB free", state, float64(d.FreeBytes)/(1<<30))
	if d.Key != "" {
		text += ", encrypted with " + d.Key
	}
	return text
}

// timeOf is how a machine's clock is beside the time that its region goes by.
func timeOf(c clock.Status) string {
	off := c.Offset.Round(time.Millisecond)
	switch {
	case !c.Known:
		return "-"
	case off > clockTolerance:
		return off.String() + " ahead"
	case off < -clockTolerance:
		return (-off).String() + " behind"
	}
	return "ok"
}

// clockTolerance is how far off a clock may be that its node still follows.
const clockTolerance = 250 * time.Millisecond

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
