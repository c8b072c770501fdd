package split

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// retryFor is how long a leader retries after its first failure before it cancels the split.
	retryFor = 10 * time.Second
	// maxDuration bounds a split across all its leaders. Counting a large partition takes minutes.
	maxDuration = time.Hour
	// checkpointTimeout lets a voter flush a gigabyte to a slow volume, beside compactions.
	checkpointTimeout = time.Minute
	// catchUpTimeout is how long a voter may take to receive what the leader has applied.
	catchUpTimeout  = 2 * time.Second
	catchUpInterval = 10 * time.Millisecond
)

// PeersMoving is the failure of a split that was canceled because a move of its partition had not ended.
const PeersMoving = "its peers are still being moved"

// commitOrCancel ends the intent in the parent's log, one way or the other.
func (r *run) commitOrCancel(ctx context.Context) error {
	attempts, stop := r.supervise(ctx)
	proposed, err := r.commitWithRetries(attempts)
	stop()
	switch {
	case err == nil:
		return r.publishAfter(ctx, proposed)
	case ctx.Err() != nil:
		return err
	}
	if p := r.opts.Catalog.State().Groups[r.parent.Group]; p != nil && p.Retired() {
		return err // see repeatable
	}
	return r.cancel(ctx, err)
}

// supervise derives a context that ends when the split must be given up, so that a long count does not
// delay a drain or the deletion of the table.
func (r *run) supervise(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	check := func() {
		if err := r.blocker(); err != nil {
			cancel(err)
		}
	}
	check()
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil {
			loop.Wait(ctx, retryInterval, r.opts.Catalog.Changed())
			check()
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// blocker returns why the split should not commit, or nil.
func (r *run) blocker() error {
	if !r.group.IsLeader() {
		return r.group.ErrNotLeader()
	}
	if r.parent.Retired() {
		return nil // see repeatable
	}
	if now, err := r.opts.Now(); err == nil && now.Sub(time.UnixMilli(r.parent.Split.BeganMillis)) > maxDuration {
		return fmt.Errorf("it did not finish within %v", maxDuration)
	}
	return blocker(r.opts.Catalog.State(), r.parent)
}

// blocker returns what in the catalog waits for a split to end, or nil.
func blocker(s *catalog.State, parent *catalog.Partition) error {
	table, ok := s.TableByID(parent.TableID)
	switch {
	case !ok:
		return errors.New("its table was deleted")
	case !table.MaySplit():
		return fmt.Errorf("table %s is %s", table.Name, table.Status)
	case table.Moving() != nil:
		return fmt.Errorf("table %s is moving into its last region", table.Name)
	}
	for _, peer := range parent.Peers {
		if s.Leaving(peer.Node) != nil {
			return fmt.Errorf("node %s is being drained, removed or replaced", peer.Node)
		}
	}
	return nil
}

// repeatable reports whether a published split can be committed again, after a majority of disks has
// been rolled back to before it. Children that have moved may have a quorum elsewhere.
func repeatable(s *catalog.State, parent *catalog.Partition) bool {
	return !slices.ContainsFunc([]cluster.GroupID{parent.Split.Left, parent.Split.Right}, func(id cluster.GroupID) bool {
		child := s.Groups[id]
		moved := func(peer cluster.PeerID) bool { return !slices.Contains(parent.Peers, peer) }
		return child == nil || slices.ContainsFunc(child.Peers, moved)
	})
}

// commitWithRetries returns when the successful commit was proposed.
func (r *run) commitWithRetries(ctx context.Context) (proposed time.Time, err error) {
	var deadline time.Time
	for ctx.Err() == nil {
		hadCount := r.counted != nil
		if proposed, err = r.commit(ctx); err == nil || errors.Is(err, errRuledOut) {
			return proposed, err
		}
		if deadline.IsZero() || !hadCount && r.counted != nil { // the first count does not use up the retries
			deadline = time.Now().Add(retryFor)
		} else if time.Now().After(deadline) {
			return proposed, err
		}
		loop.Sleep(ctx, retryInterval)
	}
	return proposed, context.Cause(ctx)
}

// commit makes one attempt. The voters are checked before the count too, because a prepared split
// keeps the log from being compacted.
func (r *run) commit(ctx context.Context) (proposed time.Time, err error) {
	if r.group.Machine().Retired() {
		return time.Time{}, nil // an attempt with an unknown outcome has succeeded
	}
	if err := r.checkVoters(ctx); err != nil {
		return time.Time{}, err
	}
	req, err := r.prepareAndCount(ctx)
	if err != nil {
		return time.Time{}, err
	}
	if err := r.eachVoter(ctx, checkpointTimeout, r.checkpoint); err != nil {
		return time.Time{}, err
	}
	if err := r.checkVoters(ctx); err != nil {
		return time.Time{}, err
	}
	proposed = time.Now()
	return proposed, r.expect(ctx, req, command.SplitCommitted)
}

// checkVoters makes sure that the group has the members that its children inherit, and that none needs
// a snapshot. A voter that installed the retired parent would have no copy of the items.
func (r *run) checkVoters(ctx context.Context) error {
	config, err := r.group.Configuration()
	if err != nil {
		return err
	}
	if !config.Consists(r.parent.Peers) {
		return storage.Errorf(storage.Unavailable, PeersMoving)
	}
	applied := r.group.Machine().Meta().AppliedIndex
	return r.eachVoter(ctx, catchUpTimeout, func(ctx context.Context, peer cluster.PeerID) error {
		for !r.opts.Host.Everywhere(ctx, r.group, applied, []cluster.PeerID{peer}) {
			if !loop.Sleep(ctx, catchUpInterval) {
				return storage.Errorf(storage.Unavailable, "the peer on node %s is down or behind", peer.Node)
			}
		}
		return nil
	})
}

func (r *run) checkpoint(ctx context.Context, peer cluster.PeerID) error {
	if _, err := ReadyMethod.For(r.group.ID()).Call(ctx, r.opts.Transport, peer.Node, rpc.None{}); err != nil {
		return fmt.Errorf("node %s did not take a checkpoint: %w", peer.Node, err)
	}
	return nil
}

// eachVoter calls f for all voters concurrently, and returns the first error.
func (r *run) eachVoter(ctx context.Context, timeout time.Duration, f func(context.Context, cluster.PeerID) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return cmp.Or(loop.Map(r.parent.Peers, func(peer cluster.PeerID) error { return f(ctx, peer) })...)
}

// cancel rules the split out in the parent's log, and only then removes the intent. An earlier commit
// wins.
func (r *run) cancel(ctx context.Context, why error) error {
	split := r.parent.Split
	if err := r.proposeCancel(ctx, uint64(split.Left)); err != nil || r.group.Machine().Retired() {
		return err
	}
	ended, err := r.endIntent(ctx, func(t *catalog.Txn) { t.CancelSplit(r.parent.Group, split.Left, why.Error()) })
	if ended {
		r.count(split, Canceled)
		r.opts.Events.Emit(cluster.Event{Kind: cluster.SplitEvent, Group: r.parent.Group},
			"The split of partition %v was canceled; the log of this node says why.", r.parent.Group)
		r.opts.Logger.Warn("canceled the split of a partition", "group", r.parent.Group, "reason", split.Reason, "error", why)
	}
	return err
}
