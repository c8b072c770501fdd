package recovery

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A disk's catalog and its partitions are separate Raft groups, so either may be ahead in a split.
// The partitions have the data, and therefore decide.

// splitOf returns the committed split of a partition, or nil.
func splitOf(m layout.Meta) *catalog.Split {
	if !m.Retired() {
		return nil
	}
	return &catalog.Split{Key: m.Split.Key, Left: cluster.GroupID(m.Split.Left), Right: cluster.GroupID(m.Split.Right), Reason: catalog.SplitManual}
}

// within reports whether the range of p lies in the range from lo to hi.
func within(p *catalog.Partition, lo, hi []byte) bool {
	return bytes.Compare(lo, p.Lo) <= 0 && (len(hi) == 0 || len(p.Hi) > 0 && bytes.Compare(p.Hi, hi) <= 0)
}

// descends reports whether p was created by splitting the partition that m describes.
func descends(p *catalog.Partition, m layout.Meta) bool {
	return p.Parent != 0 && p.TableID == m.Table && uint64(p.Group) > m.Group && within(p, m.Lo, m.Hi)
}

// followDisk makes one bounded change towards the splits that the disk has, and reports whether one
// was needed.
func (rb *Rebuilder) followDisk(t *catalog.Txn) (changed bool, err error) {
	for table := range t.State().AllTables {
		for _, p := range table.Partitions {
			var done *catalog.Split
			if s, ok := rb.survivors[p.Group]; ok {
				done = splitOf(s.State.Meta())
			}
			switch {
			case done != nil && p.Splitting() && p.Split.Left == done.Left:
				t.PublishSplit(p.Group, done.Left, rb.begun)
				return true, nil
			case done != nil:
				return true, t.RestoreSplit(p.Group, *done)
			case p.Splitting():
				t.CancelSplit(p.Group, p.Split.Left, "")
				return true, nil
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(rb.survivors)) {
		if rb.undoSplits(t, rb.survivors[id]) {
			return true, nil
		}
	}
	return false, nil
}

// undoSplits makes a partition that has not split on this disk current again, in place of descendants
// that the disk lacks.
func (rb *Rebuilder) undoSplits(t *catalog.Txn, s host.Survivor) (changed bool) {
	m, known := s.State.Meta(), t.State().Groups[s.Group]
	table := t.State().TableOf(m.Table)
	if table == nil || m.Retired() || known != nil && !known.Retired() {
		return false
	}
	descendants := slices.DeleteFunc(slices.Clone(table.AllPartitions()), func(p *catalog.Partition) bool { return !descends(p, m) })
	missing := func(p *catalog.Partition) bool { return !p.Retired() && !rb.survives(p.Group) }
	at := slices.IndexFunc(descendants, missing)
	if at < 0 {
		return false
	}
	// A missing descendant is deleted last, so that an interrupted recovery continues here.
	descendants[0], descendants[at] = descendants[at], descendants[0]
	first := max(0, len(descendants)-placement.MaxPartitionsPerTxn)
	for _, p := range descendants[first:] {
		t.DeletePartition(p.Group)
	}
	if first == 0 {
		peers, old := []cluster.PeerID{s.Peer}, cmp.Or(known, &catalog.Partition{})
		t.PutPartition(&catalog.Partition{
			Group: s.Group, TableID: m.Table, Lo: m.Lo, Hi: m.Hi, Parent: cluster.GroupID(m.Parent),
			Shard: old.Shard, ParentShard: old.ParentShard, ClosedShards: old.ClosedShards, Birth: peers, Peers: peers,
			NextReplica: max(cmp.Or(known, descendants[0]).NextReplica, s.Peer.Replica+1),
		})
	}
	return true
}

func (rb *Rebuilder) survives(id cluster.GroupID) bool {
	_, ok := rb.survivors[id]
	return ok
}

// holders returns the groups that hold the range of a partition on this disk, in key order: the
// partition itself, its descendants, or an unsplit ancestor. A range without data keeps its own id.
func (as *Assessor) holders(p *catalog.Partition) []cluster.GroupID {
	if _, ok := as.survivors[p.Group]; !ok && p.Parent != 0 {
		for id, s := range as.survivors {
			if m := s.State.Meta(); !m.Retired() && descends(p, m) {
				return []cluster.GroupID{id}
			}
		}
	}
	return as.leaves(p.Group)
}

func (as *Assessor) leaves(id cluster.GroupID) []cluster.GroupID {
	if s, ok := as.survivors[id]; ok {
		if split := splitOf(s.State.Meta()); split != nil {
			return append(as.leaves(split.Left), as.leaves(split.Right)...)
		}
	}
	return []cluster.GroupID{id}
}

// resolveOverlaps removes groups from a plan until no key has two owners. Different nodes may hold an
// unsplit partition and its descendants. The descendants are newer, but win only if they cover the
// whole range.
func resolveOverlaps(groups map[cluster.GroupID]*catalog.Partition) {
	byTable := map[string][]*catalog.Partition{}
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		byTable[groups[id].TableID] = append(byTable[groups[id].TableID], groups[id])
	}
	for _, all := range byTable {
		for i, p := range slices.Backward(all) { // descendants first
			if p.Retired() {
				continue
			}
			inside := slices.DeleteFunc(slices.Clone(all[i+1:]), func(d *catalog.Partition) bool {
				return groups[d.Group] == nil || d.Parent == 0 || !within(d, p.Lo, p.Hi)
			})
			if covers(inside, p) {
				inside = []*catalog.Partition{p}
			}
			for _, loser := range inside {
				delete(groups, loser.Group)
			}
		}
	}
}

// covers reports whether the current partitions among parts cover the range of p.
func covers(parts []*catalog.Partition, p *catalog.Partition) bool {
	parts = slices.DeleteFunc(slices.Clone(parts), (*catalog.Partition).Retired)
	slices.SortFunc(parts, func(a, b *catalog.Partition) int { return bytes.Compare(a.Lo, b.Lo) })
	end := p.Lo
	for _, part := range parts {
		if !bytes.Equal(part.Lo, end) {
			return false
		}
		end = part.Hi
	}
	return len(parts) > 0 && bytes.Equal(end, p.Hi)
}

// inherits reports whether a peer is a child of a copy that a plan has chosen, and that has split since
// the plan was made. It then has that copy's data.
func inherits(plan *catalog.Recovery, p host.Survivor) bool {
	parent := plan.Groups[p.Parent]
	return parent != nil && !parent.Retired() && parent.Peers[0] == p.Peer
}
