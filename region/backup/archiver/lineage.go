package archiver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// A partition that has split keeps the capture's registration, and with it the head of its chain,
// until a manifest has it. From then on only the manifest lists the partition.

// errLostParent means that the changes made before a split are no longer on record.
var errLostParent = &brokenError{reason: reasonRollback}

func indexByGroup(partitions []archive.Partition) map[uint64]archive.Partition {
	index := make(map[uint64]archive.Partition, len(partitions))
	for _, p := range partitions {
		index[p.Group] = p
	}
	return index
}

// hasAllParents reports whether u lists every partition that another has inherited the capture from.
func (u uploaded) hasAllParents() bool {
	listed := indexByGroup(u.Partitions)
	for _, p := range u.Partitions {
		for _, parent := range p.Parents {
			if _, ok := listed[parent]; !ok {
				return false
			}
		}
	}
	return true
}

// lineage joins the successive sets of partitions of a table for a manifest.
func lineage(sets []uploaded) (all []archive.Partition, _ error) {
	for i, u := range sets {
		if !u.hasAllParents() {
			return nil, errLostParent
		}
		first := len(all)
		if all = append(all, u.Partitions...); i < len(sets)-1 {
			retire(all[first:], u.Resolved)
		}
	}
	return all, nil
}

// retire ends the history of partitions at a time, unless a split has ended it earlier.
func retire(partitions []archive.Partition, at archive.Time) {
	for i, p := range partitions {
		partitions[i].Retired = min(cmp.Or(p.Retired, at), at)
	}
}

// undrainedCursors returns the cursors of the partitions that must still have the registration.
func (l *timeline) undrainedCursors() (cursors []journal.Position) {
	for i, p := range l.Partitions[l.current():] {
		if p.Retired == 0 {
			cursors = append(cursors, l.state.Cursors[i])
		}
	}
	return cursors
}

// merge adds to u, a newer state of the timeline's current partitions, the drained ones that no
// longer have the registration. It leaves out what has expired.
func (l *timeline) merge(u uploaded) (uploaded, error) {
	current := l.Partitions[l.current():]
	known, listed := indexByGroup(current), map[uint64]feed.History{}
	merged := uploaded{Resolved: u.Resolved}
	for i, p := range u.Partitions {
		listed[p.Group] = u.Histories[i]
		if before, ok := known[p.Group]; ok {
			p.Parents = before.Parents // they may have expired
		} else if p.Retired != 0 && len(l.Snapshots) > 0 && p.Retired <= l.Snapshots[0].Start {
			continue
		}
		merged.Partitions, merged.Cursors = append(merged.Partitions, p), append(merged.Cursors, u.Cursors[i])
	}
	for i, p := range current {
		cursor := l.state.Cursors[i]
		if history, ok := listed[p.Group]; ok && !history.Contains(cursor) {
			return uploaded{}, &brokenError{reason: reasonRollback}
		} else if !ok && p.Retired != 0 {
			merged.Partitions, merged.Cursors = append(merged.Partitions, p), append(merged.Cursors, cursor)
		}
	}
	// A parent has a lower group ID than its children.
	slices.SortFunc(merged.Partitions, func(p, q archive.Partition) int { return cmp.Compare(p.Group, q.Group) })
	slices.SortFunc(merged.Cursors, func(c, d journal.Position) int { return cmp.Compare(c.Group, d.Group) })
	return merged, nil
}

// pruneExpired drops the writer's state of those of the given partitions that have left the manifest.
func (l *timeline) pruneExpired(current []archive.Partition) {
	kept := indexByGroup(l.Partitions)
	var cursors []journal.Position
	for i, p := range current {
		if _, ok := kept[p.Group]; ok {
			cursors = append(cursors, l.state.Cursors[i])
		} else {
			l.state.ScannedAt -= p.Changes.Bytes
		}
	}
	l.state.Cursors = cursors
}

// partitionID identifies a partition of a capture. Group IDs repeat after a move to another cluster.
type partitionID struct {
	moves int
	group uint64
}

// releaseDrained lets the retired partitions of a published progress be deleted. It waits for
// settleTime, because a successor or a restore may be extending an older manifest. It also waits
// for a running snapshot, whose positions are checked against these partitions when it ends.
func (a *archiver) releaseDrained(ctx context.Context, t *catalog.Table, published *progress) error {
	before := a.drainedSince
	a.drainedSince = map[partitionID]time.Time{}
	var due []cluster.GroupID
	for _, p := range published.Partitions {
		if p.Retired == 0 {
			continue
		}
		id := partitionID{len(published.former), p.Group}
		a.drainedSince[id] = cmp.Or(before[id], time.Now())
		if time.Since(a.drainedSince[id]) >= settleTime {
			due = append(due, cluster.GroupID(p.Group))
		}
	}
	if len(due) == 0 || a.line.state.Scan != nil {
		return nil
	}
	return a.env.Feed.At(published.at).RemoveDrained(ctx, t, a.line.capture().consumer(), due)
}
