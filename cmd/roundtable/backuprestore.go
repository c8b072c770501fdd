package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/storage"
)

// regionRestore is the settings of `roundtable backup restore`.
type regionRestore struct {
	regionrestore.Request
	at     string
	dryRun bool
}

func restoreRegionCommand() *cobra.Command {
	var r regionRestore
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore all tables of a lost region into a new one, or a single archive",
		Long: `Restores every table that has point-in-time recovery (PITR) or a backup. First start a new
region, of any name, with the lost region's object store and encryption key.

Tables with PITR are restored to one common time, so that transactions stay whole; the others
to their newest backup. They keep their indexes, tags, TTL, deletion protection, resource
policies and PITR, and get a new stream if they had one. Deleted tables stay deleted, and an
existing table is never overwritten. If the command is interrupted, run it again.

Triggers, Kinesis and Kafka destinations and integrations are restored disabled, and listed with
the commands that enable them.

With --time, every table that existed then gets its state of that time. If one cannot, the
command names it and changes nothing, unless --accept-inexact is set.

With --time or --archive, TTL is left off, because it would delete the restored items that have
expired. The report gives the command that enables it.

It exits with status 1 if a table or a resource could not be restored, or if there was nothing
to restore.`,
		Example: `  roundtable backup restore --dry-run
  roundtable backup restore
  roundtable backup restore --source-region eu-west-1 --time 2026-03-01T14:30:00Z
  roundtable backup restore --archive pitr-01772375412345-5f3a9c1e --target-table OrdersCopy`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	f.StringVar(&r.Region, "source-region", "", "name of the lost region (default: this region's name, if the object store leaves no doubt)")
	f.StringVar(&r.RegionID, "source-region-id", "", "ID of the lost region, if several had its name; see backup list")
	f.StringVar(&r.at, "time", "", "time to restore, as in 2026-03-01T14:30:00Z (default: the newest that the tables have in common)")
	f.BoolVar(&r.AcceptInexact, "accept-inexact", false, "give a table that cannot reach --time, or whose newest state is damaged, an earlier state, or skip it")
	f.StringVar(&r.Archive, "archive", "", "restore only this backup or PITR archive, of any region; see backup list")
	f.StringVar(&r.Move, "move", "", `history to restore if the region had an unconfirmed move or a copy: the name of the move, or "none"`)
	f.StringVar(&r.TargetTable, "target-table", "", "name of the table that --archive creates (default: the original's)")
	f.BoolVar(&r.SkipResources, "skip-resources", false, "only list triggers, Kinesis and Kafka destinations, integrations, auto scaling and Contributor Insights")
	f.BoolVar(&r.Latest, "latest", false, "restore each table to its own latest time, which may split transactions")
	f.StringSliceVar(&r.Tables, "table", nil, "restore only these tables")
	f.BoolVar(&r.SkipPolicies, "skip-policies", false, "restore tables without their resource policies")
	f.BoolVar(&r.ReplicasLost, "replicas-lost", false, "restore global tables too, because no other region has their items")
	f.BoolVar(&r.dryRun, "dry-run", false, "show what would be restored")
	return operatorCommand(cmd, func(endpoint string, _ []string) (err error) {
		if cmd.Flags().Changed("time") {
			if r.Time, err = regionrestore.ParseTime(r.at); err != nil {
				return fmt.Errorf("--time: %w", err)
			}
		}
		if cmd.Flags().Changed("archive") && r.Archive == "" {
			return errors.New("--archive is empty")
		}
		return r.run(cmd, remoteRegion(endpoint))
	})
}

func (r *regionRestore) run(cmd *cobra.Command, region regionrestore.Region) error {
	ctx, progress := cmd.Context(), cmd.ErrOrStderr()
	p, err := region.Plan(ctx, r.Request)
	if err != nil {
		return err
	}
	if r.Archive != "" && p.Archive == "" {
		return errors.New("the node is too old for --archive: upgrade it")
	}
	if r.Move != p.Move {
		return errors.New("the node is too old for --move: upgrade it")
	}
	if err = r.check(p); err != nil {
		err = fmt.Errorf("nothing was changed: %w", err)
	} else if !r.dryRun {
		fmt.Fprintf(progress, "Restoring %d of %d tables of %s into %s.\n", countToRestore(p), len(p.Tables), p.Region, p.Target)
		if err = regionrestore.Run(ctx, region, p, restoreProgress(progress, p)); err != nil {
			err = fmt.Errorf("the restore is incomplete; run the same command again to continue: %w", err)
		} else {
			err = r.check(p)
		}
	}
	err = cmp.Or(err, cli.PrintResult(cmd, p, showRestore))
	if failed := p.Count(regionrestore.Failed); err == nil && failed > 0 {
		return fmt.Errorf("%d of %d tables cannot be restored", failed, len(p.Tables))
	}
	if err == nil && slices.ContainsFunc(p.Resources, func(r regionrestore.Resource) bool { return r.State == regionrestore.Failed }) {
		return errors.New("some resources cannot be restored: fix the cause and run the command again, or pass --skip-resources")
	}
	return err
}

func countToRestore(p *regionrestore.Plan) (n int) {
	for _, t := range p.Tables {
		if t.State == regionrestore.Pending && !t.Earlier {
			n++
		}
	}
	return n
}

// check returns an error if the plan does not give what the flags ask for.
func (r *regionRestore) check(p *regionrestore.Plan) error {
	timed := !r.Time.IsZero()
	if inexact := p.Inexact(r.Time); timed && !r.AcceptInexact && len(inexact) > 0 {
		return fmt.Errorf("%d of %d tables cannot be restored to %s:\n  %s\nChoose another --time, select tables with --table, or pass --accept-inexact",
			len(inexact), len(p.Tables), showArchiveTime(r.Time), strings.Join(inexact, "\n  "))
	}
	if timed && p.Count(regionrestore.Skipped) == len(p.Tables) {
		return fmt.Errorf("no table can be restored to %s", showArchiveTime(r.Time))
	}
	existed := map[string]bool{}
	for _, t := range p.Tables {
		if !t.Absent {
			existed[t.Name] = true
		}
	}
	for _, name := range r.Tables {
		if !existed[name] && !r.AcceptInexact {
			return fmt.Errorf("table %s did not exist at the time to restore: choose a --time at which it did, or use --archive", name)
		}
	}
	if len(existed) == 0 {
		return errors.New("all tables had been deleted: choose an earlier --time, or use --archive")
	}
	return nil
}

// restoreProgress prints a line when a table's state changes, and for a long restore every 5 s.
func restoreProgress(out io.Writer, p *regionrestore.Plan) func() {
	states, shown := make([]regionrestore.State, len(p.Tables)), make([]time.Time, len(p.Tables))
	for i, t := range p.Tables {
		states[i] = t.State
	}
	return func() {
		for i, t := range p.Tables {
			working := t.State == regionrestore.Restoring || t.State == regionrestore.Pending && t.Reason != ""
			if t.Earlier && t.Reason == "" || t.State == states[i] && (!working || time.Since(shown[i]) < 5*time.Second) {
				continue
			}
			states[i], shown[i] = t.State, time.Now()
			line := fmt.Sprintf("%s: %s", t.Name, strings.ToLower(string(t.State)))
			if t.State == regionrestore.Restoring {
				line += fmt.Sprintf(", %d%%, %d items", int(100*t.Fraction), t.Items)
			}
			fmt.Fprintln(out, strings.TrimSuffix(line+": "+t.Reason, ": "))
		}
	}
}

func showRestore(out io.Writer, p *regionrestore.Plan) error {
	w := cli.NewTable(out)
	fmt.Fprintf(w, "Region %s, ID %s\nTABLE\tSTATE\tFROM\tTIME\tITEMS\tNOTE\n", p.Region, p.RegionID)
	for _, t := range p.Tables {
		items := "-"
		if t.Earlier {
			t.Note = "restored earlier and left unchanged; to restore it again, delete it first"
		} else if t.State == regionrestore.Restored {
			items = fmt.Sprint(t.Items)
		}
		w.Row(cmp.Or(t.Name, t.ID), t.State, orDash(t.From), showArchiveTime(t.Time), items, orDash(cmp.Or(t.Reason, t.Note)))
	}
	if len(p.Resources) > 0 {
		fmt.Fprintln(w, "\nTABLE\tRESOURCE\tNAME\tSTATE\tNOTE")
	}
	for _, r := range p.Resources {
		w.Row(orDash(r.Table), r.Kind, orDash(r.Name), r.State, orDash(r.Note))
	}
	fmt.Fprintln(w)
	if !p.Time.IsZero() && p.Archive == "" {
		fmt.Fprintf(w, "Common time: %s. Transactions between tables of that time are whole; later writes are not restored.\n", showArchiveTime(p.Time))
	}
	if names := p.Outliers(); len(names) > 0 {
		fmt.Fprintf(w, "Tables of other times: %s. Their transactions with other tables may be incomplete.\n", strings.Join(names, ", "))
	}
	for _, warning := range p.Warnings {
		fmt.Fprintln(w, "Warning:", warning)
	}
	if !p.Complete && p.Archive == "" {
		fmt.Fprintln(w, "Tables that had neither PITR nor a backup are not listed.")
	}
	return w.Flush()
}

// remoteRegion is a regionrestore.Region at an operations endpoint.
type remoteRegion string

func (r remoteRegion) Plan(ctx context.Context, request regionrestore.Request) (*regionrestore.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	p, err := postStep[regionrestore.Plan](ctx, string(r), regionrestore.PlanPath+"?"+request.Query(), nil)
	return &p, err
}

func (r remoteRegion) Start(ctx context.Context, source regionrestore.Source) (regionrestore.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return postStep[regionrestore.Status](ctx, string(r), regionrestore.StartPath+"?"+source.Query(), nil)
}

func (r remoteRegion) Poll(ctx context.Context, table string) (regionrestore.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return postStep[regionrestore.Status](ctx, string(r), regionrestore.PollPath+url.PathEscape(table), nil)
}

func (r remoteRegion) RestoreResources(ctx context.Context, lost archive.Dir, tableIDs []string) ([]regionrestore.Resource, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	query := url.Values{"source-region": {lost.Region}, "source-region-id": {lost.RegionID}, "table-id": tableIDs}
	return postStep[[]regionrestore.Resource](ctx, string(r), regionrestore.ResourcesPath+"?"+query.Encode(), nil)
}

// postStep requests one step of a restore or a drill. Its error is of kind storage.Validation if a retry cannot help.
func postStep[T any](ctx context.Context, endpoint, path string, body any) (T, error) {
	response, err := operations.Request[T]{Method: http.MethodPost, Path: path, Body: body}.Send(ctx, endpoint)
	if refused, ok := errors.AsType[*operations.Refusal](err); ok && refused.Code == http.StatusBadRequest {
		return response, storage.Validationf("%s", refused.Text)
	} else if err != nil {
		return response, fmt.Errorf("%s: %w", endpoint, operations.Explain(err))
	}
	return response, nil
}
