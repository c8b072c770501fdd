package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func conflictsCommand() *cobra.Command {
	l := newListing()
	var follow bool
	cmd := &cobra.Command{
		Use:   "conflicts TABLE",
		Short: "List writes that lost a conflict between regions",
		Long: `Lists the writes to a global table that lost a conflict: two regions wrote the same item
concurrently, and the last writer won. Conflict records are kept for one day, or as set by
the table's roundtable:conflict-retention tag. Each partition keeps the newest 10,000, or as
many as the roundtable:conflict-limit tag says. A conflict may be recorded in only one region,
so all replicas are queried. Dropped records and unreachable regions are reported on standard
error. In a table with attribute-level merge, a record names the attributes that were lost.
--json prints one line per conflict.

Run it with sudo on any node's machine, or with authorized AWS credentials.`,
		Example: `  roundtable conflicts orders
  roundtable conflicts orders --endpoint http://127.0.0.1:8080 --follow --json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			l.table, l.asJSON, l.out, l.warnings = args[0], cli.WantsJSON(cmd), cmd.OutOrStdout(), cmd.ErrOrStderr()
			for {
				err := l.list(cmd.Context())
				if follow && cmd.Context().Err() != nil {
					return nil
				}
				if err != nil || !follow {
					return cmp.Or(err, context.Cause(cmd.Context()))
				}
				if !loop.Sleep(cmd.Context(), followEvery) {
					return nil
				}
			}
		},
	}
	readEndpointFlag(cmd, &l.endpoints)
	cmd.Flags().BoolVar(&follow, "follow", false, "keep printing new conflicts")
	cli.JSONFlag(cmd)
	return cmd
}

const writeTimeLayout = "2006-01-02 15:04:05.000"

// followEvery is how often regions are polled.
const followEvery = time.Second

// listing lists the conflicts of a table, each once.
type listing struct {
	endpoints     []string
	table         string
	asJSON        bool
	out, warnings io.Writer
	// skip, if set, says which conflicts to leave out.
	skip func(admin.Conflict) bool

	journals map[source]*journal
	// seen holds the losses found so far, and rows the conflicts that have not been printed yet.
	seen      map[loss]bool
	rows      []admin.Conflict
	hasHeader bool
	// notices is what each region last reported about dropped records, and shownNotices what was printed of that.
	notices, shownNotices map[string]string
}

func newListing() *listing {
	return &listing{seen: map[loss]bool{}, journals: map[source]*journal{}, notices: map[string]string{}, shownNotices: map[string]string{}}
}

// loss is a write, or one attribute of it.
type loss struct {
	write, attribute string
	whole            bool
}

// remember reports whether a record describes a new loss. Several regions may record the same one,
// and one write may lose different attributes to different regions.
func (l *listing) remember(c admin.Conflict) (isNew bool) {
	write := fmt.Sprint(string(c.Key), c.Lost.Region, c.Lost.Version)
	whole := loss{write: write, whole: true}
	if l.seen[whole] {
		return false
	}
	if len(c.Attributes) == 0 {
		l.seen[whole] = true
		return true
	}
	for _, name := range c.Attributes {
		part := loss{write: write, attribute: name}
		isNew = isNew || !l.seen[part]
		l.seen[part] = true
	}
	return isNew
}

// source is a node, and the region that it is queried about: "" for its own.
type source struct{ endpoint, region string }

// journal is the read position in a source's conflict log.
type journal struct {
	from string
	// silent says that the region did not respond last time.
	silent bool
}

// list prints what collect finds, even if that fails midway.
func (l *listing) list(ctx context.Context) error { return errors.Join(l.collect(ctx), l.show()) }

// collect reads the new conflicts of the endpoints' regions and, through them, of all other regions.
func (l *listing) collect(ctx context.Context) error {
	ways, asked := map[string]string{}, map[string]bool{}
	for _, endpoint := range l.endpoints {
		last, err := l.read(ctx, source{endpoint: endpoint})
		if err != nil {
			return fmt.Errorf("%s: %w", endpoint, err)
		}
		asked[last.Region] = true
		for _, region := range last.Replicas {
			ways[region] = endpoint
		}
	}
	for _, region := range slices.Sorted(maps.Keys(ways)) {
		if asked[region] {
			continue
		}
		s := source{ways[region], region}
		_, err := l.read(ctx, s)
		if err == nil || ctx.Err() != nil {
			continue
		}
		if !l.journals[s].silent {
			printable.Fprintf(l.warnings, "conflicts recorded only in %s are missing: %v\n", region, err)
		}
		l.journals[s] = &journal{silent: true} // from the start, as it may come back with a new replica
	}
	return nil
}

// read reads the conflicts of a source to their end, and returns the last response.
func (l *listing) read(ctx context.Context, s source) (admin.Conflicts, error) {
	if l.journals[s] == nil {
		l.journals[s] = new(journal)
	}
	for j := l.journals[s]; ; {
		query := url.Values{"region": {s.region}, "from": {j.from}}
		found, err := operations.Get[admin.Conflicts]("/conflicts/%s", l.table).WithQuery(query).WithoutEndpoint().Do(ctx, s.endpoint)
		if err != nil {
			return found, err
		}
		*j = journal{from: found.Next}
		for _, c := range found.Conflicts {
			if (l.skip == nil || !l.skip(c)) && l.remember(c) {
				l.rows = append(l.rows, c)
			}
		}
		if !found.More {
			l.notices[found.Region] = droppedNotice(found.Region, found.Dropped)
			return found, nil
		}
	}
}

// droppedNotice says which records a region's log lacks. It is empty if there are none.
func droppedNotice(region string, d *admin.DroppedConflicts) string {
	switch {
	case d == nil:
		return fmt.Sprintf("%s cannot tell whether it has dropped conflict records: releases before cluster version 9 do not count them", region)
	case d.Count == 0:
		return ""
	}
	count := fmt.Sprint(d.Count)
	if !d.Exact {
		count = "at least " + count
	}
	return fmt.Sprintf("%s has dropped %s of its oldest conflict records because the log was full; the table tag %s raises the limit",
		region, count, schema.ConflictLimitTag)
}

// show prints the new conflicts, and after them the new notices, which a long list would hide.
func (l *listing) show() error {
	err := l.showRows()
	for _, region := range slices.Sorted(maps.Keys(l.notices)) {
		if notice := l.notices[region]; notice != "" && notice != l.shownNotices[region] {
			fmt.Fprintln(l.warnings, notice)
		}
	}
	maps.Copy(l.shownNotices, l.notices)
	return err
}

// showRows prints the conflicts that were found, in the order in which they were written.
func (l *listing) showRows() error {
	rows := l.rows
	l.rows = nil
	slices.SortStableFunc(rows, func(a, b admin.Conflict) int { return a.Lost.At.Compare(b.Lost.At) })
	if l.asJSON {
		return cli.PrintJSONLines(l.out, "", rows...)
	}
	table := cli.NewTable(l.out)
	if len(rows) > 0 && !l.hasHeader {
		l.hasHeader = true
		fmt.Fprintln(table, "WRITTEN (UTC)\tREGION\tLOST TO\tLATER BY\tKEY\tLOST WRITE")
	}
	for _, c := range rows {
		lost := "(delete)"
		if item := string(c.Item); item != "null" {
			lost = item
		}
		if len(c.Attributes) > 0 {
			lost = fmt.Sprintf("only %q of %s", c.Attributes, lost)
		}
		if c.Equal {
			lost += " (same result as the winner)"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%v\t%s\t%s\n",
			c.Lost.At.Format(writeTimeLayout), c.Lost.Region, c.Won.Region, c.Won.At.Sub(c.Lost.At), c.Key, lost)
	}
	return table.Flush()
}
