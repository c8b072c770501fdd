package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/server"
)

type purgeOptions struct {
	endpoint                        string
	stream, conflicts, deleted, yes bool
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
  roundtable purge orders --deleted --stream --conflicts --yes`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return narrate(cmd, func(text io.Writer) (any, error) { return o.run(cmd.Context(), args[0], text, cmd.ErrOrStderr()) })
		},
	}
	flags := cmd.Flags()
	endpointFlag(cmd, &o.endpoint)
	jsonFlag(cmd)
	flags.BoolVar(&o.stream, "stream", false, "purge stream records, including those of disabled streams")
	flags.BoolVar(&o.conflicts, "conflicts", false, "purge conflict records")
	flags.BoolVar(&o.deleted, "deleted", false, "purge the deleted tables of this name instead of the existing one")
	flags.DurationVar(&o.olderThan, "older-than", 0, "keep records younger than this")
	flags.BoolVar(&o.yes, "yes", false, "confirm that the records are deleted permanently")
	return cmd
}

func (o *purgeOptions) run(ctx context.Context, table string, out, progress io.Writer) (any, error) {
	var kinds []string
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
		return nil, fmt.Errorf("this permanently deletes records of table %s, whether or not they have been read: add --yes to confirm", table)
	}
	query := url.Values{"older-than": {o.olderThan.String()}, "deleted": {strconv.FormatBool(o.deleted)}}
	purged := map[string]uint64{}
	for _, kind := range kinds {
		path := "/purge/" + url.PathEscape(table) + "/" + kind + "?" + query.Encode()
		var total uint64
		for {
			var part server.Purged
			if err := read(ctx, http.MethodPost, o.endpoint, path, &part); err != nil {
				return nil, fmt.Errorf("%s: %w", o.endpoint, err)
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
	return object{"table": table, "purged": purged}, nil
}

// showRetained is the part of "roundtable status" that lists what a purge could free.
func showRetained(w io.Writer, s process.Status) {
	header := "\nRETAINED (see roundtable purge)\tSTATUS\tSTREAM RECORDS\tSTREAM BYTES\tCONFLICTS\n"
	for _, t := range slices.Concat(s.Tables, s.DeletedTables) {
		var sum node.Retained
		for _, p := range slices.Concat(t.Retired, t.Partitions) {
			sum.StreamRecords += p.Retained.StreamRecords
			sum.StreamBytes += p.Retained.StreamBytes
			sum.Conflicts += p.Retained.Conflicts
		}
		if sum != (node.Retained{}) {
			fmt.Fprintf(w, "%s%s\t%s\t%d\t%d\t%d\n", header, t.Name, t.Status, sum.StreamRecords, sum.StreamBytes, sum.Conflicts)
			header = ""
		}
	}
}
