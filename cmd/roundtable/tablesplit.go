package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/admin"
)

const (
	// splitsAtOnce bounds the concurrent splits, each of which scans half of its partition.
	splitsAtOnce = 4
	// maxSplitPartitions guards against a mistyped --partitions, because partitions cannot be merged.
	maxSplitPartitions = 4096
	// minItems is how many items it takes for a partition's size to count. Following fewer would halve
	// the same range again and again, and leave most of the future data to one partition.
	minItems = 32
	// maxMoveWait is how long a split waits for a move of its partition.
	maxMoveWait = time.Hour
)

// tableSplit is one run of "roundtable table split".
type tableSplit struct {
	endpoint, table string
	group           string
	partitions      int

	mu            sync.Mutex // serializes the output of concurrent splits
	out, progress io.Writer
	done          []cli.Object
}

func tableSplitCommand() *cobra.Command {
	var s tableSplit
	cmd := &cobra.Command{
		Use:   "split TABLE",
		Short: "Split a table's partitions while it serves requests",
		Long: `Splits a partition into two that have about half of its data each, and waits until that is done.
By default it splits the largest partition. With --partitions it keeps splitting the largest
ones, up to four at a time. Partitions cannot be merged again.

Requests continue, and writes to a partition pause briefly. It affects this region only, except
for a strongly consistent table, whose regions share their partitions. If you interrupt it,
the splits in progress still finish.`,
		Example: `  roundtable table split orders --partitions 16
  roundtable table split orders --group g1798443038120417`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&s.group, "group", "", `split the partition of this Raft group, as listed by "roundtable table partitions"`)
	cmd.Flags().IntVar(&s.partitions, "partitions", 0, "split until the table has this many partitions")
	cmd.MarkFlagsMutuallyExclusive("group", "partitions")
	return operatorCommand(cmd, func(endpoint string, args []string) error {
		if cmd.Flags().Changed("partitions") && (s.partitions < 1 || s.partitions > maxSplitPartitions) {
			return fmt.Errorf("--partitions must be between 1 and %d", maxSplitPartitions)
		}
		split := s.splitLargest
		if cmd.Flags().Changed("group") {
			split = s.splitGroup
		}
		return cli.Narrate(cmd, func(text io.Writer) (any, error) {
			s.endpoint, s.table, s.out, s.progress, s.done = endpoint, args[0], text, cmd.ErrOrStderr(), []cli.Object{}
			if err := split(cmd.Context()); err != nil {
				return nil, err
			}
			return cli.Object{"table": s.table, "splits": s.done}, nil
		})
	})
}

func (s *tableSplit) splitGroup(ctx context.Context) error {
	id, err := strconv.ParseUint(strings.TrimPrefix(s.group, "g"), 10, 64)
	if err != nil {
		return fmt.Errorf(`--group must be a group that "roundtable table partitions" lists, not %q`, s.group)
	}
	return s.split(ctx, cluster.GroupID(id))
}

// splitLargest splits in rounds until the table has enough partitions: by default, one more.
func (s *tableSplit) splitLargest(ctx context.Context) error {
	for {
		list, err := getPartitions(s.table).Do(ctx, s.endpoint)
		if err != nil {
			return err
		}
		count := len(list.Partitions)
		if count == 0 {
			return fmt.Errorf("table %s has no partitions yet", s.table)
		}
		if s.partitions == 0 {
			s.partitions = count + 1
		}
		if count >= s.partitions {
			s.print(s.out, "has %s", plural(count, "partition"))
			return nil
		}
		groups := nextSplits(list.Partitions, s.partitions-count)
		if err := errors.Join(loop.Map(groups, func(group cluster.GroupID) error { return s.split(ctx, group) })...); err != nil {
			return err
		}
	}
}

// nextSplits chooses the groups of one round, at most missing. Splits in progress count as well, so
// they are awaited first.
func nextSplits(partitions []admin.Partition, missing int) (groups []cluster.GroupID) {
	for _, p := range partitions {
		if p.Splitting && len(groups) < splitsAtOnce {
			groups = append(groups, p.Group)
		}
	}
	if len(groups) > 0 {
		return groups
	}
	partitions = slices.Clone(partitions)
	for i, p := range partitions {
		if p.Items > 0 && p.Items < minItems {
			partitions[i].Bytes = 0
		}
	}
	slices.SortStableFunc(partitions, func(a, b admin.Partition) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(hashWidth(b), hashWidth(a)))
	})
	// A partition must wait if a child of the largest one would come before it.
	largest := partitions[0]
	for _, p := range partitions[:min(len(partitions), missing, splitsAtOnce)] {
		if p.Bytes < largest.Bytes/2 || largest.Bytes == 0 && hashWidth(p) < hashWidth(largest)/2 {
			break
		}
		groups = append(groups, p.Group)
	}
	return groups
}

// hashWidth is the size of a partition's hash range, which orders partitions without data.
func hashWidth(p admin.Partition) uint64 {
	first, _ := strconv.ParseUint(p.FirstHash, 16, 64)
	last, _ := strconv.ParseUint(p.LastHash, 16, 64)
	return last - first
}

// split splits one partition. It outlasts a move of that partition, because after nodes have joined, the
// balancer moves the children of one round before the next round splits them.
func (s *tableSplit) split(ctx context.Context, group cluster.GroupID) error {
	for start := time.Now(); ; {
		// The node has waited for the move before it cancels, so this loop needs no pause.
		err := s.splitOnce(ctx, group)
		if !errors.Is(err, errcode.SplitPeersMoving) || time.Since(start) > maxMoveWait {
			return err
		}
		s.print(s.progress, "waiting for %v to move to its new nodes", group)
	}
}

// splitOnce begins a split and waits for its children.
func (s *tableSplit) splitOnce(ctx context.Context, group cluster.GroupID) error {
	split := operations.Post[admin.SplitProgress]("/partitions/%s/%s/split", s.table, strconv.FormatUint(uint64(group), 10))
	start, query := time.Now(), url.Values{}
	for {
		request, cancel := context.WithTimeout(ctx, time.Minute)
		p, err := split.WithQuery(query).Send(request, s.endpoint)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: split %v: %w", s.endpoint, group, errcode.Of(err).Wrap(operations.Explain(err)))
		}
		if p.Done {
			s.print(s.out, "split %v into %v and %v", group, p.Left, p.Right)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.done = append(s.done, cli.Object{"group": group, "left": p.Left, "right": p.Right})
			return nil
		}
		s.print(s.progress, "still splitting %v after %v", group, time.Since(start).Round(time.Second))
		query.Set("left", strconv.FormatUint(uint64(p.Left), 10))
	}
}

func (s *tableSplit) print(w io.Writer, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(w, "%s: %s\n", s.table, fmt.Sprintf(format, args...))
}
