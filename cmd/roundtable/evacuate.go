package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/region/service/status"
)

func regionEvacuateCommand() *cobra.Command {
	var w waiter
	var force bool
	cmd := &cobra.Command{
		Use:   "evacuate REGION",
		Short: "Stop client writes in a region, and wait until the others have everything",
		Long: `Makes REGION refuse client writes with ReadOnlyRegionException, waits until the other replicas
have every write that it has, and moves the leaders of strong tables away. If a third region
cannot deliver its own writes, REGION relays those that it has. It still serves reads
and receives changes. The endpoint must be a node of REGION.

Its clients of the global endpoint wait briefly, and continue in another region. They do not move
with --table.

It refuses to evacuate the last region that accepts writes to a table, unless you pass --force.
The region stays evacuated until "roundtable region resume", even if this command fails or the
nodes restart. Run the command again to go on waiting.`,
		Example: `  roundtable region evacuate eu-west-1
  roundtable region evacuate eu-west-1 --table orders --to us-east-1`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			type response struct {
				Tables        []failover.EvacuatedTable `json:"tables"`
				Clients       []status.Assignment       `json:"clients,omitempty"`
				ClientsRemain string                    `json:"clientsRemain,omitempty"`
			}
			report, err := waitFor(cmd, w, func(query url.Values, first bool) operations.Request[response] {
				if query.Del("force"); first {
					if force {
						query.Set("force", "true")
					}
					return operations.Post[response]("/regions/%s/evacuate", args[0])
				}
				return operations.Get[response]("/regions/%s/evacuation", args[0]) // which cannot undo a resume
			})
			if errors.Is(err, errStillWaiting) || errors.Is(err, errOutcomeUnknown) {
				scope, refuses := args[0], "still refuses"
				if errors.Is(err, errOutcomeUnknown) {
					refuses = "may already refuse"
				}
				if table := cmd.Flag("table").Value.String(); table != "" {
					scope += " --table " + table
				}
				return fmt.Errorf("%w\nregion %s %s writes: run the command again, or roundtable region resume %s", err, args[0], refuses, scope)
			}
			if err == nil && !cli.WantsJSON(cmd) {
				err = errors.Join(showEvacuated(cmd.OutOrStdout(), args[0], report.Tables), showMoved(cmd.OutOrStdout(), report.Clients, report.ClientsRemain))
			}
			// Another region may have been evacuated at the same time.
			if names := unwritable(report.Tables); err == nil && !force && len(names) > 0 {
				return fmt.Errorf("region %s is evacuated, but no region has taken over the writes to %s: make one writable, or pass --force to accept that",
					args[0], firstNames(names, 10))
			}
			return err
		},
	}
	cmd.Flags().String("table", "", "evacuate only this table")
	cmd.Flags().StringSlice("to", nil, "wait only for these regions, and move the clients to one of them (default: all replicas)")
	cmd.Flags().BoolVar(&force, "force", false, "evacuate even if no other region accepts writes, as when a standby is resumed afterwards")
	ignoreVariable(cmd, "force")
	w.flags(cmd, 10*time.Minute)
	return cmd
}

// unwritable names the replicated tables that none of the regions which have their writes can take over.
func unwritable(tables []failover.EvacuatedTable) (names []string) {
	for _, t := range tables {
		if t.ReadOnly || t.Evacuated {
			names = append(names, t.Name)
		}
	}
	return names
}

func showEvacuated(out io.Writer, region string, tables []failover.EvacuatedTable) error {
	w, local := cli.NewTable(out), 0
	heading, verdict := "ALL WRITES ARE IN", "no write was lost"
	if slices.ContainsFunc(tables, func(t failover.EvacuatedTable) bool { return len(t.Relayed)+len(t.Unchecked) > 0 }) {
		heading, verdict = "ITS WRITES ARE IN", "the regions above have all the writes that it has"
	}
	fmt.Fprintf(w, "TABLE\t%s\tNOTES\n", heading)
	warnings := ""
	for _, t := range tables {
		for _, r := range t.Relayed {
			warnings += fmt.Sprintf("Warning: %s did not confirm its writes to %s. %s has those that had reached %s by %s, and may lack others.\n",
				r.From, t.Name, r.To, region, r.AsOf.Format(time.RFC3339))
		}
		for _, u := range t.Unchecked {
			if line := uncheckedWarning(u.Source, u.By); !strings.Contains(warnings, line) {
				warnings += line
			}
		}
		if t.Unserved {
			warnings += fmt.Sprintf("Warning: the clients of the global endpoint cannot write to %s, because the region that serves them has no replica.\n", t.Name)
		}
		note := "-"
		switch {
		case len(t.Replicas) == 0:
			local++
			note = "no other replica"
		case t.Evacuated:
			note = "evacuated there too: resume a region"
		case t.Strong:
			note = "strong; led from other regions"
		case t.ReadOnly:
			note = "read-only there: change the tag " + catalog.WriteRegionsTag
		}
		w.Row(t.Name, cmp.Or(strings.Join(t.Replicas, ", "), region+" only"), note)
	}
	fmt.Fprintf(w, "\nEvacuated %s from %s; %s.\n%s", plural(len(tables)-local, "replicated table"), region, verdict, warnings)
	if names := unwritable(tables); len(names) > 0 {
		printable.Fprintf(w, "Warning: none of these regions accepts writes to %s.\n", firstNames(names, 10))
	}
	if local > 0 {
		fmt.Fprintf(w, "Warning: the data of %s is only in %s, and cannot be written until it resumes.\n", plural(local, "table"), region)
	}
	return w.Flush()
}

func showMoved(out io.Writer, clients []status.Assignment, remain string) error {
	w := cli.NewTable(out)
	if showClients(w, clients); len(clients) > 0 {
		fmt.Fprintln(w, "Keep the region running for ten minutes if applications repeat transactions: only it knows their tokens.")
	}
	if remain != "" {
		printable.Fprintf(w, "Warning: the clients of the global endpoint have not moved, and cannot write: %s.\n", strings.ReplaceAll(remain, "\n", "; "))
	}
	return w.Flush()
}

func regionResumeCommand() *cobra.Command {
	var w waiter
	var force bool
	cmd := &cobra.Command{
		Use:   "resume REGION",
		Short: "Accept client writes in an evacuated region again",
		Long: `Reverses "roundtable region evacuate", and returns once all partitions accept writes and REGION has
its clients of the global endpoint back. It also ends a takeover. A table that was evacuated with
--table is resumed with --table. The endpoint must be a node of REGION.`,
		Example: "  roundtable region resume eu-west-1",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			type response struct {
				Evacuations   []status.Evacuation `json:"evacuations"`
				Unchanged     bool                `json:"unchanged,omitempty"`
				ClientsFrom   string              `json:"clientsFrom,omitempty"`
				ClientsRemain string              `json:"clientsRemain,omitempty"`
			}
			repeated := false // an earlier request may have made the change
			left, err := waitFor(cmd, w, func(query url.Values, first bool) operations.Request[response] {
				if repeated = !first; force {
					query.Set("force", "true")
				}
				return operations.Post[response]("/regions/%s/resume", args[0])
			})
			if err != nil || cli.WantsJSON(cmd) {
				return err
			}
			if table := cmd.Flag("table").Value.String(); table != "" {
				fmt.Fprintf(cmd.OutOrStdout(), "table %s in ", table)
			}
			outcome := "is resumed"
			if left.ClientsFrom != "" {
				outcome += ", and has its clients back from " + left.ClientsFrom
			} else if left.Unchanged && !repeated {
				outcome = "was not evacuated; nothing changed"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "region %s %s\n", args[0], outcome)
			if left.ClientsRemain != "" {
				printable.Fprintf(cmd.OutOrStdout(), "Warning: its clients of the global endpoint have not returned: %s.\n", left.ClientsRemain)
			}
			showEvacuations(cmd.OutOrStdout(), left.Evacuations)
			return nil
		},
	}
	cmd.Flags().String("table", "", "resume only this table")
	cmd.Flags().BoolVar(&force, "force", false, "bring the clients back even if a replica is read-only here")
	ignoreVariable(cmd, "force")
	w.flags(cmd, time.Minute)
	return cmd
}
