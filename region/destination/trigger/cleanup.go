package trigger

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// diskInterval is how often the held records are compared with the free space. They grow no faster
// than the table was written a day before.
const diskInterval = 10 * time.Second

// purgeMargin covers the clock skew and the delay until a purge is applied.
const purgeMargin = time.Minute

// localPeer is this process's peer of a partition in any cluster.
type localPeer struct {
	node *node.Node
	*group.Group
}

func (s *Service) localPeers(yield func(localPeer) bool) {
	for _, n := range s.opts.Clusters().Nodes() {
		for _, g := range n.Host().Groups() {
			if !yield(localPeer{n, g}) {
				return
			}
		}
	}
}

// cursorID identifies a cursor of any region at a local peer.
type cursorID struct {
	localPeer
	region, name string
}

func (s *Service) localCursors() (all []cursorID) {
	for peer := range s.localPeers {
		for _, c := range peer.Machine().Meta().Cursors {
			all = append(all, cursorID{peer, c.Region, c.Name})
		}
	}
	return all
}

// removeOrphans removes the cursors that have had no owner for two sweeps. That lets stale catalogs catch up.
func (w *watcher) removeOrphans(ctx context.Context, cursors []cursorID) {
	before := w.orphans
	w.orphans = map[cursorID]bool{}
	for _, c := range cursors {
		if !w.isOrphan(c) {
			continue
		}
		if w.orphans[c] = true; !before[c] {
			continue
		}
		req := command.CursorRequest{Op: command.RemoveCursor, StreamCursor: command.StreamCursor{Region: c.region, Name: c.name}}
		if res, _ := execute(ctx, c.node, c.ID(), req); res.Applied { // a failure is repeated at the next sweep
			w.opts.Logger.Info("removed an unused stream cursor", "mapping", c.name, "group", c.ID())
		}
	}
}

func (w *watcher) isOrphan(c cursorID) bool {
	multiRegion := c.node != w.opts.Node()
	// The owner may be gone for good, so the leader decides this case.
	if multiRegion && c.IsLeader() && hasLeft(c.node.Catalog().State(), c.ID(), c.region) {
		return true
	}
	w.mu.Lock()
	exists := w.mu.mappings[c.name] != nil
	w.mu.Unlock()
	return !exists && (c.region == w.opts.Region || !multiRegion) && feed.Delivers(c.Group, multiRegion)
}

// hasLeft reports whether a region no longer has a replica of a strong table in a multi-region cluster.
func hasLeft(s *catalog.State, id cluster.GroupID, region string) bool {
	p := s.Groups[id]
	if p == nil {
		return false
	}
	t, ok := s.TableByID(p.TableID)
	return !ok || t.Strong != nil && !slices.Contains(t.Strong.Regions, region)
}

// guardDisk deletes held records, oldest first, while they take too much of this node's free space.
// It protects every node that has a peer, whichever delivers.
func (s *Service) guardDisk(ctx context.Context) {
	for loop.Sleep(ctx, diskInterval) {
		for warned := map[localPeer]bool{}; ; {
			peer, ok := s.overBudget()
			if !ok {
				break
			}
			m := peer.Machine().Meta()
			if !warned[peer] {
				warned[peer] = true
				s.opts.Logger.Warn("disk space is low: deleting expired stream records that a trigger has not handled", "group", peer.ID(), "bytes", m.HeldBytes)
			}
			purge := command.TrimRequest{Target: command.PurgeStream, MinAgeMillis: s.heldAge(peer, &m)}
			res, err := executeCommand(ctx, peer.node, peer.ID(), &command.Command{Kind: command.Trim, Trim: purge})
			if err != nil || res.Seq == 0 || !loop.Sleep(ctx, 100*time.Millisecond) { // the local peer may be a follower
				break
			}
		}
	}
}

// heldAge returns an age that only held records have. It is less than the retention if that has been
// raised since they expired.
func (s *Service) heldAge(peer localPeer, m *layout.Meta) int64 {
	age, newest := journal.StreamRetention(m)+1, m.FirstEvent+m.HeldEvents-1
	if found, _ := peer.Machine().Events(newest, 1, 1); len(found.Events) > 0 && found.Events[0].Seq == newest {
		age = min(age, s.now().Add(purgeMargin).UnixMilli()-found.Events[0].Millis)
	}
	return age
}

// overBudget returns the peer with the most held records, if all together are beyond the budget.
func (s *Service) overBudget() (localPeer, bool) {
	var holding []localPeer
	var total int64
	for peer := range s.localPeers {
		if held := peer.Machine().Meta().HeldBytes; held > 0 && peer.Fresh(requestTimeout) {
			holding, total = append(holding, peer), total+held
		}
	}
	if total == 0 {
		return localPeer{}, false
	}
	if space, capacity := s.opts.Space(); space.Total == 0 || total <= feed.DiskBudget(space, capacity) {
		return localPeer{}, false
	}
	return slices.MaxFunc(holding, func(a, b localPeer) int {
		return cmp.Compare(a.Machine().Meta().HeldBytes, b.Machine().Meta().HeldBytes)
	}), true
}
