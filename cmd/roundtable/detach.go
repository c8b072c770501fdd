package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/internal/detach"
)

func detachCommand() *cobra.Command {
	var o detach.Options
	var encryption encryptionSettings
	var yes bool
	cmd := &cobra.Command{
		Use:   "detach",
		Short: "Turn a copy of a data directory into an independent deployment",
		Long: `Turns a copy of one node's data directory into a deployment of its own, for example for
staging. Run it before the copy's first start, as the node's user. It contacts no other node.

The copy gets a new identity and deployment name, and forgets the original's nodes, links,
backups and jobs. Global and strong tables become regional. Point-in-time recovery, triggers,
Kinesis and Kafka destinations and zero-ETL integrations are disabled.

It cannot tell a copy from the original, so it shows its plan and asks for confirmation.
If it is interrupted, the node does not start until you have run it again.`,
		Example: `  roundtable detach --data-dir /mnt/copy --cluster staging`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := settle(cmd)
			if err != nil {
				return err
			}
			if o.Node.Dir == "" {
				return errors.New("specify the copy's directory with --data-dir")
			}
			if o.Node.Keys, err = encryption.keys(cmd.Context()); err != nil {
				return err
			}
			return cli.Narrate(cmd, func(text io.Writer) (any, error) { return detachCopy(cmd.Context(), o, yes, cmd.InOrStdin(), text) })
		},
	}
	cmd.Flags().StringVar(&o.Node.Dir, "data-dir", "", "data directory of the copy")
	cmd.Flags().StringVar(&o.Node.Cluster, "cluster", "", "new deployment name (default: generated)")
	cmd.Flags().BoolVar(&o.AcceptMissing, "accept-missing", false, "continue even if tables are incomplete on this disk")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	// On a node's machine, the environment describes the original.
	for _, name := range []string{"data-dir", "cluster", "accept-missing", "yes"} {
		ignoreVariable(cmd, name)
	}
	encryption.flags(cmd.Flags())
	cli.JSONFlag(cmd)
	return cmd
}

const detachConsequences = `
This directory will become the only node of deployment %s. This cannot be undone.

  - It forgets the other nodes (%s) and regions (%s), and can never rejoin them.
  - Global and strong tables become regional, without the writes that had not reached this disk.
  - It forgets all backups, exports, imports and running jobs. Their objects stay in the store.
  - Point-in-time recovery, triggers, Kinesis and Kafka destinations and integrations are disabled.

Make sure that %s is a COPY: this command cannot tell it from the original.
`

const detachedStart = `
Start node %s of region %s with --cluster %s. With TLS, it needs a certificate for that name.
Further nodes join it with empty data directories.
`

func detachCopy(ctx context.Context, o detach.Options, yes bool, in io.Reader, out io.Writer) (any, error) {
	dir, err := filepath.Abs(o.Node.Dir)
	if err != nil {
		return nil, err
	}
	if err := checkOwner(dir); err != nil {
		return nil, err
	}
	if o.Node.Logger, err = newLogger("error", "text"); err != nil {
		return nil, err
	}
	stored := node.Config{Dir: dir}
	if err := stored.Identify(); err != nil {
		return nil, err
	}
	o.Confirm = func(r *detach.Report) error {
		fmt.Fprintf(out, "Node %s of region %s in deployment %q. Disk contents at the last checkpoint:\n\n", r.Node, r.Region, stored.Cluster)
		if err := showDetached(out, r); err != nil {
			return err
		}
		nodes := nodeNames(&recovery.Assessment{Others: r.Nodes})
		fmt.Fprintf(out, detachConsequences, r.Deployment, strings.Join(nodes, ", "), cmp.Or(strings.Join(r.Regions, ", "), "none"), dir)
		return confirmRegion(r.Region, yes, in, out)
	}
	keepPrivate()
	r, err := detach.Run(ctx, o)
	switch {
	case errors.Is(err, node.ErrDetached):
		r, err = &detach.Report{Deployment: stored.Cluster, Region: stored.Region, Node: stored.ID}, nil
		fmt.Fprintf(out, "%s is detached already, and nothing was changed.\n", dir)
	case err != nil:
		return nil, err
	default:
		fmt.Fprintf(out, "\nThe copy is now deployment %s, with these tables:\n\n", r.Deployment)
		err = showDetached(out, r)
		for _, what := range r.Disabled {
			fmt.Fprintln(out, "Disabled:", what)
		}
	}
	fmt.Fprintf(out, detachedStart, r.Node, r.Region, r.Deployment)
	return r, err
}

func showDetached(out io.Writer, r *detach.Report) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "TABLE\tORIGINAL\tITEMS")
	for _, t := range r.Tables {
		note := ""
		if t.Kind == "strong" {
			note = " at the last checkpoint"
		}
		fmt.Fprintf(w, "%s\t%s\t%d%s\n", t.Name, t.Kind, t.Items, note)
	}
	for _, what := range r.Missing {
		fmt.Fprintln(w, "INCOMPLETE:", what)
	}
	return w.Flush()
}
