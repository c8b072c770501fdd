package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// maxParentPoll is the longest pause between two reads of a parent that has not drained.
const maxParentPoll = time.Second

// splitError says that a partition has split, although the table's record lists it as current.
type splitError struct{ group cluster.GroupID }

func (e splitError) Error() string { return fmt.Sprintf("partition %v has split", e.group) }

// acrossSplits calls f with the table's partitions. If f returns a splitError, it waits for the
// catalog to list the children, and calls f again.
func acrossSplits(ctx context.Context, at hosted.Located, f func(hosted.Located) error) error {
	for {
		at.Table = afterSplits(at.Node.Catalog().State(), at.Table)
		err := f(at)
		split, ok := errors.AsType[splitError](err)
		if !ok {
			return err
		}
		waitCtx, cancel := context.WithTimeout(ctx, commandTimeout)
		_, err = at.Node.Catalog().Await(waitCtx, func(s *catalog.State) bool {
			return !groupsOf(afterSplits(s, at.Table))[split.group]
		})
		cancel()
		if err != nil {
			return storage.Errorf(storage.Unavailable, "wait for the children of partition %v: %w", split.group, err)
		}
	}
}

// afterSplits returns the table's record in s, unless the table has been deleted or has moved to
// unrelated partitions. It then returns t.
func afterSplits(s *catalog.State, t *catalog.Table) *catalog.Table {
	latest, ok := s.Stored(t.ID)
	if !ok || latest == t || len(latest.Partitions) == 0 {
		return t
	}
	known := groupsOf(t)
	if slices.ContainsFunc(latest.Partitions, func(p *catalog.Partition) bool { return p.Parent == 0 && !known[p.Group] }) {
		return t
	}
	return latest
}

func groupsOf(t *catalog.Table) map[cluster.GroupID]bool {
	groups := make(map[cluster.GroupID]bool, len(t.Partitions))
	for _, p := range t.Partitions {
		groups[p.Group] = true
	}
	return groups
}

// RemoveDrained removes a consumer from the given retired partitions, so that they can be deleted.
// It skips those whose final batch is not committed. See Handler.KeepDrained.
func (c *Client) RemoveDrained(ctx context.Context, t *catalog.Table, name string, groups []cluster.GroupID) error {
	return c.withPartitions(ctx, t, func(at hosted.Located) error {
		return eachRetired(ctx, at, func(ctx context.Context, _ int, p partition) error {
			if !slices.Contains(groups, p.Group) {
				return nil
			}
			status, err := c.status(ctx, p, name)
			if err == nil && status.Drained {
				_, err = c.execute(ctx, p, command.JournalRequest{Op: command.JournalRemove, Name: name})
			}
			return err
		})
	})
}

// awaitParent waits until the consumer has had every record of the partition's ancestors. It is
// enough to ask the parent, which has waited for its own parent in the same way.
func (w *worker) awaitParent(ctx context.Context) error {
	for pause := (loop.Backoff{Min: 5 * time.Millisecond, Max: maxParentPoll}); ; {
		s, c, err := w.current()
		if err != nil || !c.Inherited {
			return err
		}
		parent := cluster.GroupID(s.Parent)
		var changed <-chan struct{}
		if local, ok := w.node.Host().Group(parent); ok && !w.node.Host().Diverged(parent) {
			changed = local.Machine().JournalChanged()
			if w.hasDrained(local.Machine().Journal()) {
				return nil
			}
		}
		// The catalog knew this partition when the worker started, so it knew the parent too.
		if w.node.Catalog().State().Groups[parent] == nil {
			return nil
		}
		latest, err := w.readJournal(ctx, parent)
		if err != nil {
			return fmt.Errorf("read parent partition %v: %w", parent, err)
		}
		if w.hasDrained(latest) {
			return nil
		}
		if !loop.Wait(ctx, pause.Next(), changed) {
			return context.Cause(ctx)
		}
	}
}

func (w *worker) readJournal(ctx context.Context, id cluster.GroupID) (*journal.State, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return w.node.GroupClient(id).Journal(ctx)
}

// hasDrained reports whether a parent has nothing more for the consumer.
func (w *worker) hasDrained(parent *journal.State) bool {
	c := parent.Consumer(w.region, w.name)
	return parent.Retired() && (c == nil || c.Drained || c.Since != w.since)
}

// finish ends the worker of a retired partition whose final batch is committed.
func (w *worker) finish(ctx context.Context) error {
	if w.kind.KeepDrained {
		return errFinished
	}
	if _, err := w.execute(ctx, command.JournalRequest{Op: command.JournalRemove}); err != nil {
		return fmt.Errorf("remove the drained consumer: %w", err)
	}
	return errFinished
}
