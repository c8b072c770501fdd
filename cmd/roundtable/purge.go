package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

type purgeOptions struct {
	endpoint                        string
	stream, conflicts, deleted, yes bool
	allDeleted                      bool
	olderThan                       time.Duration
}

func purgeCommand() *cobra.Command {
	var o purgeOptions
	cmd := &cobra.Command{
		Use:   "purge TABLE",
		Short: "Delete a table's stream or conflict records to free disk space",
		Long: `Deletes a table's stream records, conflict records or both before their retention ends.
Items are not affected, and the stream stays enabled. Stream readers that had not read the
purged records get TrimmedDataAccessException. A purge cannot be undone.

It works while disks are full, and can be interrupted and repeated. It affects this region
only, except for a strongly consistent table, whose regions share one stream. Run it on the
machine of a node. "roundtable status" shows how much stream data each table retains.`,
		Example: `  roundtable purge orders --stream --older-than 6h --yes
  roundtable purge orders --conflicts --yes
  roundtable purge orders --deleted --stream --conflicts --yes
  roundtable purge --all-deleted --stream --yes`,
		Args: func(cmd *cobra.Command, args []string) error {
			if !o.allDeleted {
				return cobra.ExactArgs(1)(cmd, args)
			}
			if len(args) > 0 {
				return errors.New("--all-deleted takes no table: use --deleted for the deleted tables of one name")
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.stream, "stream", false, "purge stream records, including those of disabled streams")
	flags.BoolVar(&o.conflicts, "conflicts", false, "purge conflict records")
	flags.BoolVar(&o.deleted, "deleted", false, "purge the deleted tables of this name instead of the existing one")
	flags.BoolVar(&o.allDeleted, "all-deleted", false, "purge all deleted tables, in place of TABLE")
	flags.DurationVar(&o.olderThan, "older-than", 0, "keep records younger than this")
	flags.BoolVar(&o.yes, "yes", false, "confirm that the records are deleted permanently")
	return narratedCommand(cmd, func(endpoint string, args []string, text io.Writer) (any, error) {
		if o.endpoint = endpoint; o.allDeleted {
			return o.runAllDeleted(cmd.Context(), text, cmd.ErrOrStderr())
		}
		return o.run(cmd.Context(), args[0], text, cmd.ErrOrStderr())
	})
}

// kinds returns the kinds of records to purge, if the flags confirm that for a subject.
func (o *purgeOptions) kinds(subject string) (kinds []string, _ error) {
	if o.stream {
		kinds = append(kinds, "stream")
	}
	if o.conflicts {
		kinds = append(kinds, "conflicts")
	}
	switch {
	case len(kinds) == 0:
		return nil, errors.New("specify --stream, --conflicts or both")
	case !o.yes:
		return nil, fmt.Errorf("this permanently deletes records of %s, whether or not they have been read: add --yes to confirm", subject)
	}
	return kinds, nil
}

// runAllDeleted goes on after an error, because a table may expire while the others are purged.
func (o *purgeOptions) runAllDeleted(ctx context.Context, out, progress io.Writer) (any, error) {
	if _, err := o.kinds("all deleted tables"); err != nil {
		return nil, err
	}
	status, err := operations.Get[regionstatus.Status]("/status").Do(ctx, o.endpoint)
	if err != nil {
		return nil, err
	}
	o.deleted = true
	tables, done := []any{}, map[string]bool{}
	var errs []error
	for _, t := range status.DeletedTables {
		if done[t.Name] || ctx.Err() != nil {
			continue
		}
		done[t.Name] = true
		if result, err := o.run(ctx, t.Name, out, progress); err != nil {
			errs = append(errs, err)
		} else {
			tables = append(tables, result)
		}
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("%d of %d deleted tables were not purged: %w", len(errs), len(done), errs[0])
	}
	fmt.Fprintf(out, "purged %d deleted tables\n", len(tables))
	return cli.Object{"tables": tables}, ctx.Err()
}

func (o *purgeOptions) run(ctx context.Context, table string, out, progress io.Writer) (any, error) {
	kinds, err := o.kinds("table " + table)
	if err != nil {
		return nil, err
	}
	query := url.Values{"older-than": {o.olderThan.String()}, "deleted": {strconv.FormatBool(o.deleted)}}
	purged := map[string]uint64{}
	for _, kind := range kinds {
		var total uint64
		for {
			part, err := operations.Post[admin.Purged]("/purge/%s/%s", table, kind).WithQuery(query).Do(ctx, o.endpoint)
			if err != nil {
				return nil, err
			}
			if total += part.Records; !part.More {
				break
			}
			fmt.Fprintf(progress, "%s %s: purged %d records so far\n", table, kind, total)
		}
		if _, err := fmt.Fprintf(out, "%s %s: purged %d records\n", table, kind, total); err != nil {
			return nil, err
		}
		purged[kind] = total
	}
	return cli.Object{"table": table, "purged": purged}, nil
}

// showRetained is the part of "roundtable status" that lists what a purge could free.
func showRetained(w io.Writer, tables []regionstatus.TableStatus) {
	if len(tables) > 0 {
		fmt.Fprintln(w, "\nRETAINED (see roundtable purge)\tSTATUS\tSTREAM RECORDS\tSTREAM BYTES\tCONFLICTS")
	}
	for _, t := range tables {
		sum := retainedBy(t)
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\n", t.Name, t.Status, sum.StreamRecords, sum.StreamBytes, sum.Conflicts)
	}
}

func retainedBy(t regionstatus.TableStatus) (sum status.Retained) {
	for _, p := range slices.Concat(t.Retired, t.Partitions) {
		sum.StreamRecords += p.Retained.StreamRecords
		sum.StreamBytes += p.Retained.StreamBytes
		sum.Conflicts += p.Retained.Conflicts
	}
	return sum
}
