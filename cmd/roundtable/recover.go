package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/process"
)

func recoverCommand() *cobra.Command {
	var dir, name string
	var encryption encryptionSettings
	var yes bool
	var tls tlsSettings
	var strong strongRecovery
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a region from one disk, or strong tables from one region",
		Long: `Rebuilds a region from one node's disk after a permanent loss of quorum. If two of three
nodes can still start with their disks, start them instead: that loses no data.

It reports the disk's contents and the possible data loss, and asks for confirmation.
Stop the node, run this command as the node's user, and then start the node normally.
New nodes join it with empty data directories. Strong tables are listed but not changed:
they remain available while their other two regions are up. All files are verified first,
and a disk that has damaged files or is being rebuilt is refused. Partitions that the node
has quarantined are returned to service as they are, except those of global tables.

Use --lost-regions if those two regions are permanently lost. It converts the strong tables
to regional tables, using the copies on all nodes of this region. Run it once, on any node's
machine, while the nodes are running. It also asks for confirmation, and refuses if either
region is reachable. If this region has lost its quorum too, recover it first.`,
		Example: `  systemctl stop roundtable
  sudo -u roundtable roundtable recover --data-dir /var/lib/roundtable
  systemctl start roundtable

  roundtable recover --lost-regions eu-west-1,ap-south-1`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The environment must not turn a regional recovery into one that forks tables.
			online, offline := cmd.Flags().Changed("lost-regions"), cmd.Flags().Changed("data-dir") || cmd.Flags().Changed("cluster")
			if err := settle(cmd); err != nil {
				return err
			}
			if online && offline {
				return errors.New("--lost-regions works on a running region, without --data-dir or --cluster. If this region has lost its quorum too, recover it first, and start the node")
			}
			if online {
				if err := connect(cmd, operations.Unambiguous); err != nil {
					return err
				}
				return cli.Narrate(cmd, func(text io.Writer) (any, error) { return strong.run(cmd.Context(), yes, cmd.InOrStdin(), text) })
			}
			if dir == "" {
				return errors.New("specify --data-dir or --lost-regions")
			}
			keys, err := encryption.keys(cmd.Context())
			if err != nil {
				return err
			}
			return cli.Narrate(cmd, func(text io.Writer) (any, error) {
				return recoverRegion(cmd.Context(), node.Config{Dir: dir, Keys: keys, Cluster: name}, &tls, yes, cmd.InOrStdin(), text)
			})
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "data directory of the node")
	encryption.flags(cmd.Flags())
	cmd.Flags().StringVar(&name, "cluster", "", "new deployment name for the region (default: unchanged)")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	tls.peerFlags(cmd.Flags())
	cmd.Flags().StringSliceVar(&strong.lost, "lost-regions", nil, "two permanently lost regions; strong tables shared with them become regional")
	cmd.Flags().BoolVar(&strong.acceptMissing, "accept-missing", false, "with --lost-regions: continue even if partitions have no intact copy in this region")
	allowFailover(cmd)
	operationsFlags(cmd, &strong.endpoint)
	cmd.Flag("endpoint").Usage = "with --lost-regions: " + endpointUsage
	cli.JSONFlag(cmd)
	return cmd
}

var errDeclined = errors.New("nothing was changed")

func recoverRegion(ctx context.Context, c node.Config, tls *tlsSettings, yes bool, in io.Reader, out io.Writer) (any, error) {
	err := checkOwner(c.Dir)
	if err != nil {
		return nil, err
	}
	if c.Logger, err = newLogger("error", "text"); err != nil {
		return nil, err
	}
	stored := node.Config{Dir: c.Dir}
	if err := stored.Identify(); err != nil {
		return nil, err
	}
	secured := process.Config{Node: stored, Cluster: cmp.Or(c.Cluster, stored.Cluster), Logger: c.Logger}
	if err := tls.apply(&secured); err != nil {
		return nil, err
	}
	c.Region, c.Peers = stored.Region, secured.Node.Peers
	renamed := stored.Cluster != "" && secured.Cluster != stored.Cluster
	keepPrivate()
	done, err := node.Recover(ctx, c, func(r *recovery.Assessment) error {
		fmt.Fprintf(out, "Node %s of region %s. Disk contents at the last checkpoint:\n\n", r.Node, r.Region)
		if err := showRemains(out, r); err != nil {
			return err
		}
		fmt.Fprintf(out, consequences, r.Region, strings.Join(nodeNames(r), ", "))
		for _, name := range r.Catalog.TableNames() {
			warnOfDamagedReplica(out, r, name)
		}
		if len(r.Unverified) > 0 {
			fmt.Fprintf(out, unverified, r.Unverified)
		}
		if err := showStrong(out, c, r, renamed); err != nil {
			return err
		}
		return confirmRegion(r.Region, yes, in, out)
	})
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(out, "\nRegion %s now consists of node %s, with these tables:\n\n", done.Region, done.Node)
	if err := showRemains(out, done); err != nil {
		return nil, err
	}
	// The log tail may have named more strong tables than the checkpoint did.
	if err := showStrong(out, c, done, renamed); err != nil {
		return nil, err
	}
	fmt.Fprintf(out, "\nStart this node normally, and the other nodes with empty data directories. After they join,\npartitions are replicated to three peers again.\n")
	partitions := []cli.Object{}
	for _, p := range done.Partitions {
		partitions = append(partitions, cli.Object{"table": p.Table, "group": p.Group, "items": p.Items, "missing": p.Missing, "behind": p.Behind, "damaged": p.Damaged})
	}
	return cli.Object{"region": done.Region, "node": done.Node, "partitions": partitions}, nil
}

// confirmRegion asks for the operator's agreement.
func confirmRegion(region string, yes bool, in io.Reader, out io.Writer) error {
	if yes {
		return nil
	}
	fmt.Fprintf(out, "\nType the name of the region to confirm: ")
	response, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if strings.TrimSpace(response) != region {
		return errDeclined
	}
	return nil
}

const unverified = `
Warning: nodes %v accept connections but do not answer, so this command cannot tell whether
they have a quorum. If they use TLS, give it --tls-ca, --tls-cert and --tls-key.
`

const consequences = `
Region %s will be rebuilt from this disk alone:

  - Writes made while this node was stopped, partitioned or lagging are lost, unless
    another region has them.
  - The other nodes (%s) can never rejoin with their current disks.
  - Global tables are CREATING until they are backfilled from the other regions.
  - Partitioned indexes are rebuilt from their tables, and cannot be queried at first.
`

// warnOfDamagedReplica says what the operator must check, because the disk's view of other regions may be stale.
func warnOfDamagedReplica(out io.Writer, r *recovery.Assessment, table string) {
	g := r.Catalog.Tables[table].Global
	if g == nil || !g.Shared(r.Region) {
		return
	}
	has := func(discarded bool) bool {
		return slices.ContainsFunc(r.Partitions, func(p recovery.PartitionAssessment) bool {
			return p.Table == table && p.Damaged && p.Missing == discarded
		})
	}
	others := strings.Join(g.Others(r.Region), " or ")
	if has(true) {
		fmt.Fprintf(out, "  - The damaged partitions of %s are DELETED. Check that its replica in %s is\n    ACTIVE, and copy this data directory first.\n", table, others)
	}
	if has(false) {
		fmt.Fprintf(out, "  - The damaged partitions of %s may bring deleted items back in %s too.\n", table, others)
	}
}

func nodeNames(r *recovery.Assessment) []string {
	names := []string{}
	for _, id := range r.Others {
		names = append(names, string(id))
	}
	if len(names) == 0 {
		return []string{"none"}
	}
	return names
}

// showRemains prints the surviving state of each partition.
func showRemains(out io.Writer, r *recovery.Assessment) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "TABLE\tGROUP\tITEMS\tLAST ENTRY\tNEWEST WRITE\tNOTE")
	for _, p := range r.Partitions {
		note, written := "-", "-"
		switch {
		case p.Missing && p.Damaged:
			note = "damaged: discarded with its unreplicated writes, and backfilled from another region"
		case p.Missing:
			note = "no copy on this disk: the partition will be empty"
		case p.Damaged:
			note = "damaged: items may be missing, outdated or updated twice, and deleted ones may return"
		case p.Behind:
			note = "was still catching up: other peers had newer data"
		}
		if !p.Written.IsZero() {
			written = p.Written.UTC().Format(time.RFC3339)
		}
		w.Row(p.Table, p.Group, p.Items, p.Last, written, note)
	}
	return w.Flush()
}

// checkOwner refuses a directory of another user: the node could not write what this
// command leaves there.
func checkOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is owned by user ID %d: run as that user, for example sudo -u '#%d' roundtable …", dir, stat.Uid, stat.Uid)
	}
	return nil
}
