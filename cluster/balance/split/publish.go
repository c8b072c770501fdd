package split

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// minRetirement is how long a retired parent answers retries and stale routers at least.
	minRetirement = 10 * time.Minute
	// childPollInterval is the first pause between checks of the children.
	childPollInterval = 2 * time.Millisecond
)

func (r *run) publish(ctx context.Context) error { return r.publishAfter(ctx, time.Time{}) }

// publishAfter publishes the children once a quorum has their data. proposed is when this leader
// proposed the commit, if it did.
func (r *run) publishAfter(ctx context.Context, proposed time.Time) error {
	split := r.parent.Split
	for _, child := range [...]cluster.GroupID{split.Left, split.Right} {
		if err := r.awaitChild(ctx, child); err != nil {
			return err
		}
	}
	if !proposed.IsZero() {
		r.countPause(time.Since(proposed))
	}
	now, err := r.opts.Now()
	if err != nil || r.parent.Retired() {
		return err
	}
	ended, err := r.endIntent(ctx, func(t *catalog.Txn) { t.PublishSplit(r.parent.Group, split.Left, now.UnixMilli()) })
	if ended {
		r.count(split, Published)
		r.opts.Events.Emit(cluster.Event{Kind: cluster.SplitEvent, Group: r.parent.Group},
			"Partition %v was split into %v and %v (reason: %s).", r.parent.Group, split.Left, split.Right, split.Reason)
		// The rest of the key may be user data.
		r.opts.Logger.Info("split a partition", "group", r.parent.Group, "left", split.Left, "right", split.Right,
			"hash", fmt.Sprintf("%x", split.Key[:min(len(split.Key), layout.HashSize)]), "reason", split.Reason)
	}
	return err
}

func (r *run) awaitChild(ctx context.Context, id cluster.GroupID) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for start := time.Now(); !r.opts.Host.Established(ctx, id, r.parent.Peers); {
		if !loop.Sleep(ctx, childPollInterval+time.Since(start)/16) {
			return storage.Errorf(storage.Unavailable, "child %v has not committed an entry yet", id)
		}
	}
	return nil
}

// repairIntent handles a split that the parent's log has and the catalog lacks. Unless the local
// catalog is merely behind, it was rolled back or recovered. A committed split is then recorded again,
// and a prepared one is canceled.
func (r *run) repairIntent(ctx context.Context) error {
	m := r.group.Machine().Meta() // first, so that its intent is in the refreshed catalog
	refreshing, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := r.opts.Catalog.Refresh(refreshing); err != nil || m.Split == nil {
		return err
	}
	lacks := func(s *catalog.State) bool {
		p := s.Groups[r.parent.Group]
		return p != nil && (p.Split == nil || uint64(p.Split.Left) != m.Split.Left)
	}
	if !lacks(r.opts.Catalog.State()) {
		return nil
	}
	if !m.Retired() {
		return r.proposeCancel(ctx, m.Split.Left)
	}
	r.opts.Logger.Warn("the catalog has lost a committed split; recording it again", "group", r.parent.Group)
	return r.update(ctx, func(t *catalog.Txn) error {
		if !lacks(t.State()) {
			return nil
		}
		return t.RestoreSplit(r.parent.Group, catalog.Split{
			Key: m.Split.Key, Left: cluster.GroupID(m.Split.Left), Right: cluster.GroupID(m.Split.Right),
			Reason: catalog.SplitManual, BeganMillis: m.WallMillis,
		})
	})
}

// expired reports whether nothing needs a retired parent any more. Readers find older records by
// following Parent, so ancestors are deleted first.
func (s *Splitter) expired(state *catalog.State, p *catalog.Partition, g *group.Group) bool {
	if state.Groups[p.Parent] != nil || !g.Machine().Drained() {
		return false
	}
	now, err := s.opts.Now()
	return err == nil && now.Sub(time.UnixMilli(p.Split.RetiredMillis)) >= minRetirement
}

func (r *run) deleteRetired(ctx context.Context) error {
	err := r.update(ctx, func(t *catalog.Txn) error {
		t.DeleteRetired(r.parent.Group)
		return nil
	})
	if err == nil {
		r.opts.Logger.Info("deleted a retired partition", "group", r.parent.Group)
	}
	return err
}
