package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// strongRecovery is "recover --lost-regions".
type strongRecovery struct {
	endpoint      string
	lost          []string
	acceptMissing bool
}

const strongConsequences = `
These tables will become regional tables of %s. This cannot be undone.

  - Writes that only %s acknowledged are lost. If that leaves a part of a transaction,
    this command lists it at the end.
  - This command cannot tell a lost region from one that is cut off. If both still run,
    they keep accepting writes, and the tables fork.
  - If they come back, their copies are refused and their replicas are deleted.
`

func (o *strongRecovery) call(ctx context.Context, what string) (*strong.RecoveryReport, error) {
	report, err := operations.Post[strong.RecoveryReport]("/recover/%s/%s", strings.Join(o.lost, ","), what).Do(ctx, o.endpoint)
	return &report, err
}

func (o *strongRecovery) run(ctx context.Context, yes bool, in io.Reader, out io.Writer) (any, error) {
	if len(o.lost) != 2 {
		return nil, errors.New("--lost-regions takes the two other regions of a strong table. With one region lost, the table normally needs no recovery")
	}
	report, err := o.call(ctx, "report")
	if err == nil && !report.Started {
		report, err = o.start(ctx, report, yes, in, out)
	}
	if err != nil {
		return nil, err
	}
	for shown := ""; report.Waiting != ""; {
		if shown != report.Waiting {
			shown = report.Waiting
			fmt.Fprintln(out, "Waiting:", shown)
		}
		loop.Sleep(ctx, 200*time.Millisecond)
		if report, err = o.call(ctx, "report"); err != nil {
			return nil, fmt.Errorf("the recovery continues; run the command again to follow it: %w", err)
		}
	}
	if !report.Started {
		return nil, errors.New("a disk was lost during the recovery: run the command again")
	}
	_, err = fmt.Fprintf(out, "\nRegion %s has recovered the strong tables. Each is UPDATING until its data has moved into\nthe region's own partitions, and has a single copy until then.\n", report.Region)
	return report, cmp.Or(err, showTransactions(out, report.Transactions))
}

// showTransactions lists the transactions that the recovery has kept only in part.
func showTransactions(out io.Writer, found *strong.TransactionFindings) error {
	if found == nil {
		return nil
	}
	w := cli.NewTable(out)
	if n := len(found.Partial) + found.Omitted; n > 0 {
		fmt.Fprintf(w, "\nWarning: %s took effect only in part. Repair these items:\n\nTRANSACTION\tCOMMITTED\tWRITE\tTABLE\tKEY\n", plural(n, "transaction"))
	}
	for i, x := range found.Partial {
		for j, it := range slices.Concat(x.Kept, x.Lost) {
			write := "kept"
			if j >= len(x.Kept) {
				write = "LOST"
			}
			key, err := json.Marshal(it.Key)
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", i+1, x.Committed.Format("2006-01-02T15:04:05.000Z07:00"), write, it.Table, key)
		}
	}
	if found.Omitted > 0 {
		fmt.Fprintf(w, "\nThe list is too long, and leaves out %s. Consider a point-in-time restore.\n", plural(found.Omitted, "transaction"))
	}
	for _, note := range found.Unchecked {
		printable.Fprintf(w, "\nWarning: %s\n", note)
	}
	return w.Flush()
}

// start shows the report, and starts the recovery if the operator agrees.
func (o *strongRecovery) start(ctx context.Context, r *strong.RecoveryReport, yes bool, in io.Reader, out io.Writer) (*strong.RecoveryReport, error) {
	for _, region := range slices.Sorted(maps.Keys(r.Lost)) {
		fmt.Fprintf(out, "Region %s %s\n", region, r.Lost[region])
	}
	fmt.Fprintf(out, "\nRegion %s has these copies. Log tails are recovered too, but ITEMS does not count them.\n\n", r.Region)
	if err := showCopies(out, r); err != nil {
		return nil, err
	}
	fmt.Fprintf(out, strongConsequences, r.Region, strings.Join(o.lost, " and "))
	what := "confirm"
	if r.Incomplete() {
		if what = "accept-missing"; !o.acceptMissing {
			return nil, strong.ErrIncomplete
		}
	}
	if err := confirmRegion(r.Region, yes, in, out); err != nil {
		return nil, err
	}
	return o.call(ctx, what)
}

func showCopies(out io.Writer, r *strong.RecoveryReport) error {
	w := cli.NewTable(out)
	fmt.Fprintln(w, "TABLE\tGROUP\tNODE\tITEMS\tLAST ENTRY\tNEWEST WRITE\tNOTE")
	for _, t := range r.Tables {
		name := cmp.Or(t.Name, "id "+t.ID)
		for _, c := range t.Copies {
			if c == nil {
				fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\tMISSING: this key range has no copy, and will be empty\n", name)
				continue
			}
			note, written := "-", "-"
			switch {
			case t.Name == "":
				note = "MISSING definition: dropped, unless the catalog's log tail has it"
			case c.Damaged:
				note = "DAMAGED: items may be missing or outdated, and deleted ones may return"
			case c.Outdated:
				note = "OUTDATED: a damaged copy has later writes, which are lost"
			case t.NameTaken:
				note = "appears once this region's other table of that name is deleted"
			case c.Behind:
				note = "was still catching up: other peers had newer data"
			}
			if c.Written.UnixMilli() > 0 {
				written = c.Written.UTC().Format(time.RFC3339)
			}
			w.Row(name, c.Group, c.Peer.Node, c.Items, c.Last, written, note)
		}
	}
	if r.CatalogDamaged {
		fmt.Fprintln(w, "The copy of the catalog is DAMAGED: table definitions may be missing or outdated.")
	}
	return w.Flush()
}

const strongUntouched = `
Their data is left as it is. They are intact if the other two regions are alive, which this
command cannot tell. If both are lost for good, keep unions/ when you empty the data
directories of other nodes, start the nodes, and then run:
`

// showStrong is the part of a regional recovery's report that covers the multi-region clusters.
func showStrong(out io.Writer, c node.Config, r *recovery.Assessment, renamed bool) error {
	clusters, err := strong.Inspect(c, r.Catalog)
	for _, s := range clusters {
		others := cmp.Or(strings.Join(s.Others, ","), "REGION,REGION")
		fmt.Fprintf(out, "\nStrong tables of multi-region cluster %s:\n\n", s.Cluster)
		for _, t := range s.Tables {
			held := slices.DeleteFunc(t.Copies, func(c *recovery.Copy) bool { return c == nil })
			fmt.Fprintf(out, "  %s (partitions on this disk: %d)\n", cmp.Or(t.Name, "id "+t.ID), len(held))
		}
		if len(s.Tables) == 0 {
			fmt.Fprintln(out, "  none known to this disk")
		}
		if s.Err != nil {
			fmt.Fprintf(out, "\nWarning: this disk's copies cannot be read: %v\n", s.Err)
		}
		switch {
		case s.Started:
			fmt.Fprint(out, "\nTheir recovery has begun. To finish it, start this node and then run:\n")
		case renamed:
			fmt.Fprint(out, "\nA renamed deployment cannot share them. To make them regional, start this node and then run:\n")
		case s.Misplaced:
			fmt.Fprint(out, "\nWarning: some of their groups had a majority on this region's other nodes. Without those disks,\n"+
				"choose the region to keep the tables, and stop the other two. For this region, then run:\n")
		default:
			fmt.Fprint(out, strongUntouched)
		}
		fmt.Fprintf(out, "\n  roundtable recover --lost-regions %s\n", others)
	}
	return err
}
