// Package peerrepair repairs a damaged SSTable or value log file by rebuilding only the peers whose
// keys it held.
//
//  1. The engine locates the lost key ranges, and the host finds their owners.
//  2. Those peers are quarantined by a mark in the WAL. They keep their logs and votes.
//  3. What a restart needs is rewritten from memory, and the engine discards the damaged part.
//  4. Each quarantined peer receives a snapshot into a new keyspace.
//
// Reads of the lost keys fail until step 3 is durable, and nothing reads them after step 2, so a crash at
// any point is safe. An I/O error may pass, and is treated so only if all owners have healthy copies elsewhere.
// What cannot be repaired like this is left to package diskrepair.
package peerrepair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

const (
	// The pause between two readings of the damaged files doubles from minRetry to maxRetry.
	minRetry = 100 * time.Millisecond
	maxRetry = 15 * time.Second
	// unreadableGrace is how long an I/O error must last before peers are rebuilt because of it.
	unreadableGrace = 5 * time.Second
	// pollInterval is how often open findings are brought up to date.
	pollInterval = 500 * time.Millisecond
	// blockedAfter is how long a repair may make no progress before it is reported as blocked.
	blockedAfter = time.Minute
)

// Engine is the part of engine.Engine that this package uses.
type Engine interface {
	LocateDamage(context.Context) ([]engine.Damage, error)
	Reindexed() []*storage.DamageError
	DamagePending(path string) bool
	DiscardDamage(context.Context, engine.Damage) error
	Verify(ctx context.Context, progress func(bytes int64)) error
}

// Options is what a Repairer works on.
type Options struct {
	Engine  Engine
	Host    *host.Host
	Catalog func() *catalog.State
	// LoseDerived calls discard while no derived data depends on the lost keys.
	LoseDerived func(l keyspace.Loss, discard func() error) error
	// KnownDamage says that the store was found damaged before the engine opened it.
	KnownDamage bool
	// Fatal starts the repair of the whole node.
	Fatal  func(error)
	Events cluster.EventFunc
	Now    func() time.Time
	Budget *background.Budget
}

// Repairer repairs the peers of one node. It is safe for concurrent use.
type Repairer struct {
	dir    *datadir.Options
	logger *slog.Logger
	file   *datadir.PeerRepairs
	wake   chan struct{}
	// reported is set if the engine has met damage since the last attempt began.
	reported atomic.Bool
	// rechecked is set once the engine knows again of any damage that was pending before the start.
	rechecked atomic.Bool
	suspects  atomic.Pointer[map[cluster.GroupID]bool]
	findings  atomic.Pointer[[]finding.Finding]

	// Run owns the rest.
	opts    Options
	repairs []*repair
	// unsaved is set while the file is out of date.
	unsaved bool
}

// New returns a Repairer with the findings that the node has saved.
func New(dir *datadir.Options) *Repairer {
	r := &Repairer{dir: dir, logger: dir.Logger, wake: make(chan struct{}, 1)}
	var err error
	if r.file, err = datadir.LoadPeerRepairs(dir); err != nil {
		r.logger.Warn("ignoring the saved findings about damaged files", "error", err)
		r.unsaved = storage.AsDamage(err) != nil
	}
	for _, saved := range r.file.Read().Repairs {
		r.repairs = append(r.repairs, &repair{PeerRepair: clone(saved), progressed: time.Now()})
	}
	r.publish()
	return r
}

// Damaged implements engine.Options.Damaged.
func (r *Repairer) Damaged() {
	if !r.reported.Swap(true) {
		loop.Signal(r.wake)
	}
}

// Suspect reports whether the local peer of a group has keys in a file that cannot be read.
func (r *Repairer) Suspect(id cluster.GroupID) bool {
	suspects := r.suspects.Load()
	return suspects != nil && (*suspects)[id]
}

// Run repairs damage until ctx ends. It must not wait for the catalog, which may be what is damaged.
func (r *Repairer) Run(ctx context.Context, o Options) {
	r.opts = o
	var wg sync.WaitGroup
	defer wg.Wait()
	if r.pending() || o.KnownDamage {
		wg.Go(func() { r.recheck(ctx) })
	}
	r.recordUnlisted()
	r.recordReindexed()
	backoff := loop.Backoff{Min: minRetry, Max: maxRetry}
	for next := time.Now(); ctx.Err() == nil; {
		if (r.reported.Load() || r.pending()) && !time.Now().Before(next) {
			if time.Since(next) > maxRetry {
				backoff.Reset()
			}
			if err := r.attempt(ctx); err != nil {
				o.Fatal(err)
				return
			}
			next = time.Now().Add(backoff.Next())
		}
		r.review(ctx)
		pause := time.Hour
		if r.reported.Load() || r.pending() {
			pause = min(pollInterval, time.Until(next))
		} else if r.unsaved || slices.ContainsFunc(r.repairs, (*repair).open) {
			pause = pollInterval
		}
		loop.Wait(ctx, pause, r.wake)
	}
}

func (r *Repairer) pending() bool {
	return slices.ContainsFunc(r.repairs, func(x *repair) bool { return x.Pending })
}

// recheckUrgency gives recheck at least four times the share of a scrub beside clients, because a repair waits for it.
const recheckUrgency = 0.5

// recheck reads the store, because the engine forgets its damaged files at a restart.
func (r *Repairer) recheck(ctx context.Context) {
	r.logger.Info("verifying the store, because a damaged file was not repaired before the restart")
	pause := r.opts.Budget.StartUrgent(ctx, background.Integrity, background.LocalSlice, func() float64 { return recheckUrgency })
	for {
		err := r.opts.Engine.Verify(ctx, func(int64) { _ = pause() }) // Verify watches ctx itself
		if err == nil || errors.Is(err, engine.ErrDamagePending) {
			r.rechecked.Store(true)
			return
		}
		if !loop.Sleep(ctx, blockedAfter) {
			return
		}
		r.logger.Warn("failed to verify the store; retrying", "error", err)
	}
}

// attempt tries to discard all known damage. An error means that the whole node must be repaired.
func (r *Repairer) attempt(ctx context.Context) error {
	r.reported.Store(false)
	rechecked := r.rechecked.Load()
	found, err := r.opts.Engine.LocateDamage(ctx)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		x := r.track(r.stateDir(), "a file cannot be read, and the damage could not be located")
		r.postpone(x, err)
		return nil
	}
	for _, x := range r.repairs {
		// Unless the result is empty, a file that it lacks may not have been examined.
		if x.Pending && (x.tracked() || rechecked) && (len(found) == 0 || !r.opts.Engine.DamagePending(x.File)) {
			x.Pending, x.blocker, x.progressed = false, "", time.Now()
			x.note(outcomeReadable)
			r.dropUnmarked(x)
		}
	}
	for _, d := range found {
		cause := d.Err
		if damage := storage.AsDamage(cause); damage != nil {
			cause = damage.Err
		}
		x := r.track(d.File, cause.Error())
		switch err := r.discard(ctx, x, d); {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errWholeNode):
			r.logger.Error("a damaged file needs a repair of the whole node", "file", d.File, "reason", err)
			r.repairs = slices.DeleteFunc(r.repairs, func(other *repair) bool { return other == x })
			r.save()
			return storage.Damaged(d.File, cause)
		case err != nil:
			r.postpone(x, err)
		}
	}
	return nil
}

var errWholeNode = errors.New("single peers cannot be rebuilt")

// discard takes one file through steps 1 to 3, unless it has to wait.
func (r *Repairer) discard(ctx context.Context, x *repair, d engine.Damage) error {
	h := r.opts.Host
	// A value log file may still grow, so new ranges may be in new keyspaces.
	if !slices.EqualFunc(x.loss.Ranges, d.Ranges, sameRange) {
		x.loss = keyspace.Loss{Ranges: d.Ranges, Before: h.NextKeyspace()}
	}
	owners, err := h.Affected(x.loss)
	if errors.Is(err, engine.ErrDamagePending) && !d.Unreadable {
		return fmt.Errorf("%w: the metadata of a peer is lost", errWholeNode)
	} else if err != nil {
		return err
	}
	for _, c := range owners {
		switch {
		case d.Unreadable:
		case c.Sole && c.Group == cluster.CatalogGroup:
			return fmt.Errorf("%w: it holds the only copy of the catalog", errWholeNode)
		case h.Diverged(c.Group):
			return fmt.Errorf("%w: the peer of group %v has diverged after a disk rollback", errWholeNode, c.Group)
		}
	}
	// The peers become suspects before the others are asked. So not all voters can count on each other.
	r.record(x, owners)
	if d.Unreadable {
		if time.Since(x.since) < unreadableGrace {
			return nil
		}
		if slices.Contains(loop.Map(owners, func(c host.Copy) bool { return r.dispensable(ctx, c, x.since) }), false) {
			x.blocker = remedyUnreadable
			return nil
		}
	}
	err = h.Quarantine(ctx, x.loss, owners, func() error {
		return r.opts.LoseDerived(x.loss, func() error { return r.opts.Engine.DiscardDamage(ctx, d) })
	})
	if err == nil {
		x.Pending, x.blocker, x.progressed = false, "", time.Now()
		x.note(outcomeDiscarded)
		r.dropUnmarked(x)
		r.logger.Warn("discarded the damaged part of a file", "file", d.File, "quarantined_peers", len(owners))
	}
	return err
}

func sameRange(a, b engine.KeyRange) bool {
	return slices.Equal(a.First, b.First) && slices.Equal(a.Last, b.Last)
}

// dispensable reports whether giving up a copy loses nothing. since is when its damage was located.
func (r *Repairer) dispensable(ctx context.Context, c host.Copy, since time.Time) bool {
	return c.Empty || !r.opts.Host.Diverged(c.Group) && r.opts.Host.HealthyElsewhere(ctx, c.Group, since)
}

// dropUnmarked forgets the peers that turned out to need no rebuild.
func (r *Repairer) dropUnmarked(x *repair) {
	for id, ks := range x.Peers {
		if c, ok, _ := r.opts.Host.Copy(id); ok && !c.Quarantined && c.Keyspace == ks {
			delete(x.Peers, id)
		}
	}
}

func (r *Repairer) postpone(x *repair, err error) {
	if blocker := fmt.Sprintf(remedyFailing, err); blocker != x.blocker {
		x.blocker = blocker
		r.logger.Warn("failed to repair a damaged file; will retry", "file", x.File, "error", err)
	}
}
