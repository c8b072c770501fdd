package integrity

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// This file is a peer's check of its records against its counts. A peer that fails gets a CountMismatch
// finding. It keeps serving until a comparison finds a better copy, since there may be none.

const (
	// watchEvery is how often the mismatches that snapshots and splits have found are collected.
	watchEvery = 5 * time.Second
	// clearanceIdle is how long a peer's check stays valid for copies after its last page.
	clearanceIdle = 10 * time.Minute
	// fewRecords are counted for every page, so that a new table does not wait behind large ones.
	fewRecords = 16
)

// clearance lets a peer serve the pages of copies.
type clearance struct {
	keyspace layout.Keyspace
	used     time.Time
}

// count checks one view of a peer, and records the result. It may use a sibling's scan of the index entries
// from since on, whose age it then returns.
func (c *Checker) count(g *group.Group, since time.Time, pause func() error) (_ *layout.CountMismatch, age time.Duration, _ error) {
	opened := time.Now()
	snapshot, err := g.Machine().Snapshot()
	if err != nil {
		return nil, 0, err
	}
	defer snapshot.Close()
	snapshot.ShareScans(since, opened)
	mismatch, err := snapshot.CheckCounts(pause)
	if err == nil {
		c.noteCounts(g, mismatch)
	}
	return mismatch, scanAge(snapshot, opened), err
}

// scanAge is how much older than a snapshot the scan is that its check has reused. The check counts as of then.
func scanAge(s *keyspace.Snapshot, opened time.Time) time.Duration {
	if s.ReusedScan().IsZero() {
		return 0
	}
	return max(0, opened.Sub(s.ReusedScan()))
}

// countItems is count without the indexes. It records only a failure, so it clears no result about them.
func (c *Checker) countItems(g *group.Group, pause func() error) error {
	snapshot, err := g.Machine().Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Close()
	var tally layout.Tally
	if err := snapshot.VisitItems(tally.AddItem, pause); err != nil {
		return err
	}
	if mismatch := tally.CheckItems(new(snapshot.Meta())); mismatch != nil {
		c.noteCounts(g, mismatch)
	}
	return nil
}

func inService(g *group.Group) bool { return !g.Withheld() && !closed(g.Done()) }

func (c *Checker) noteCounts(g *group.Group, mismatch *layout.CountMismatch) {
	c.mu.Lock()
	g.Machine().SetCountMismatch(mismatch)
	if r := c.openLocked(finding.CountMismatch, g.ID()); r != nil {
		r.Mismatch, r.Keyspace = mismatch, g.Machine().Keyspace()
	}
	c.mu.Unlock()
	c.recordMismatch(g)
}

// restoreMismatches gives restarted peers the results of their open findings back.
func (c *Checker) restoreMismatches() {
	for _, g := range c.opts.Host.Groups() {
		c.mu.Lock()
		m, r := g.Machine(), c.openLocked(finding.CountMismatch, g.ID())
		if r != nil && r.Mismatch != nil && r.Keyspace == m.Keyspace() && m.CountMismatch() == nil {
			m.SetCountMismatch(r.Mismatch)
		}
		c.mu.Unlock()
	}
}

// recordMismatch opens a finding for a peer that has failed its check. followUp then has it compared.
func (c *Checker) recordMismatch(g *group.Group) {
	mismatch := g.Machine().CountMismatch()
	if mismatch == nil || g.Machine().Retired() {
		return
	}
	f := finding.Finding{
		Time: c.opts.Now(), Kind: finding.CountMismatch, State: finding.Repairing, Node: c.opts.ID,
		Group: g.ID(), TableID: g.Machine().Meta().Table, Detail: "the peer has " + mismatch.Detail,
	}
	listed := c.opts.Catalog.State().Groups[g.ID()] != nil
	c.mu.Lock()
	// While the list is full, the peer waits: findings that displace each other would be compared without end.
	add := listed && inService(g) && c.openLocked(f.Kind, f.Group) == nil && c.canAddLocked()
	if add {
		c.addLocked(&record{Finding: f, Mismatch: mismatch, Keyspace: g.Machine().Keyspace(), recheck: time.Now().Add(minRecheck)})
	}
	c.mu.Unlock()
	if add {
		c.opts.Logger.Error("this node's peer does not match its counts; looking for a complete copy", "group", f.Group, "detail", f.Detail)
		c.save()
	}
}

// watchCounts records the mismatches that were found elsewhere and expires clearances, until ctx ends.
func (c *Checker) watchCounts(ctx context.Context) {
	for loop.Sleep(ctx, watchEvery) {
		c.restoreMismatches()
		for _, g := range c.opts.Host.Groups() {
			c.recordMismatch(g)
		}
		c.mu.Lock()
		maps.DeleteFunc(c.cleared, func(_ cluster.GroupID, cl clearance) bool { return time.Since(cl.used) > clearanceIdle })
		c.mu.Unlock()
	}
}

// AdmitCopy returns nil if a local peer may serve a page of a backup, backfill or move. Pages come from
// many views and from any peer, so they cannot be summed. Instead, each peer checks one whole view before
// its first.
//
// If that takes longer than wait, the error matches errcode.CountPending. All errors are of a kind that
// the dispatcher does not take for an outage.
func (c *Checker) AdmitCopy(m *machine.Partition, wait time.Duration) error {
	meta := m.Meta()
	id := cluster.GroupID(meta.Group)
	refuse := func(why any) error {
		return storage.Errorf(storage.ResourceInUse, "partition %s on node %s cannot be copied: %v", id, c.opts.ID, why)
	}
	switch g, running := c.opts.Peer(id); {
	case m.CheckCopyable() != nil || c.renewClearance(id, m):
	case running && g.Machine() == m && meta.Items+meta.Tombstones <= fewRecords:
		if err := c.countItems(g, func() error { return nil }); err != nil {
			return refuse(err)
		}
	default:
		r := c.counts.find(id, request{Scheduled: true})
		if loop.Wait(context.Background(), wait, r.done); closed(r.done) && r.outcome.Incomplete != "" {
			return refuse(r.outcome.Incomplete)
		}
		if !c.renewClearance(id, m) {
			return errcode.CountPending.Wrap(refuse("its items are still being counted"))
		}
	}
	err := m.CheckCopyable()
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.openLocked(finding.CountMismatch, id); r != nil && r.State == finding.Blocked {
		return errcode.CountMismatch.Wrap(refuse(fmt.Sprintf("%v; roundtable status shows the remedy", err)))
	}
	return refuse(err)
}

func (c *Checker) renewClearance(id cluster.GroupID, m *machine.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cl, ok := c.cleared[id]; !ok || cl.keyspace != m.Keyspace() {
		return false
	}
	c.cleared[id] = clearance{m.Keyspace(), time.Now()}
	return true
}

// PaceBackups has each count for a copy call the pause that start returns.
func (c *Checker) PaceBackups(start func(context.Context) (pause func() error)) {
	c.paceBackups.Store(&start)
}

// runCount checks a peer for a copy. Unlike the other checks, it also runs on a nearly full disk.
func (c *Checker) runCount(ctx context.Context, r *run) outcome {
	g, ok := c.opts.Peer(r.group)
	if !ok {
		return outcome{Incomplete: errNoPeer.Error()}
	}
	urgent := c.opts.Budget.StartUrgent(ctx, background.Jobs, background.LocalSlice, g.Machine().ViewUrgency)
	pause := urgent
	if start := c.paceBackups.Load(); start != nil {
		pause = (*start)(ctx)
	}
	err := c.countItems(g, func() error {
		if !inService(g) {
			return errNoPeer
		}
		if g.Machine().ViewUrgency() > 0 {
			return urgent() // the pause of PaceBackups has no urgency
		}
		return pause()
	})
	if err != nil {
		return outcome{Incomplete: err.Error()}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cleared[r.group] = clearance{g.Machine().Keyspace(), time.Now()}
	return outcome{}
}
