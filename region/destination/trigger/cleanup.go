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

// closedGrace outlasts the time for which an account is marked as closed while its closing can still be refused.
const closedGrace = 2 * time.Minute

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

// removeAbandoned deletes the mappings whose account has been closed, and whose table has been gone, for closedGrace.
// It keeps those of an unknown account, which this node may not have read yet.
func (w *watcher) removeAbandoned(ctx context.Context) {
	w.mu.Lock()
	mappings := w.mu.mappings
	w.mu.Unlock()
	before := w.abandoned
	w.abandoned = map[string]time.Time{}
	for uuid, d := range mappings {
		r := d.stored
		_, hasTable := w.opts.Node().Catalog().State().TableByID(r.TableID)
		if account := w.opts.Accounts.Member(r.Member); hasTable || account == nil || !account.Closed {
			continue
		}
		w.abandoned[uuid] = cmp.Or(before[uuid], time.Now())
		if time.Since(w.abandoned[uuid]) >= closedGrace && w.remove(ctx, r) == nil { // a failure is repeated at the next sweep
			w.opts.Logger.Info("deleted an event source mapping of a closed account", "mapping", uuid, "account", r.Member)
		}
	}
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

// holder is a peer with held records.
type holder struct {
	peer   localPeer
	member string
	bytes  int64
}

// member returns the account of the peer's table. It is empty for the management account, or if there is no table.
func (p localPeer) member() string {
	state := p.node.Catalog().State()
	if partition := state.GroupOrPending(p.ID()); partition != nil {
		if t := state.TableOf(partition.TableID); t != nil {
			return t.Member()
		}
	}
	return ""
}

// overBudget returns the peer to purge, if the held records of all are beyond the budget.
func (s *Service) overBudget() (localPeer, bool) {
	var holding []holder
	var total int64
	for peer := range s.localPeers {
		if held := peer.Machine().Meta().HeldBytes; held > 0 && peer.Fresh(requestTimeout) {
			holding, total = append(holding, holder{peer, peer.member(), held}), total+held
		}
	}
	if total == 0 {
		return localPeer{}, false
	}
	if space, capacity := s.opts.Space(); space.Total == 0 || total <= feed.DiskBudget(space, capacity) {
		return localPeer{}, false
	}
	return largest(holding).peer, true
}

// largest returns the largest holder of the account that holds the most. An account then gains nothing from
// spreading its records over many partitions.
func largest(holding []holder) holder {
	totals := map[string]int64{}
	for _, h := range holding {
		totals[h.member] += h.bytes
	}
	return slices.MaxFunc(holding, func(a, b holder) int {
		return cmp.Or(cmp.Compare(totals[a.member], totals[b.member]), cmp.Compare(a.bytes, b.bytes))
	})
}
