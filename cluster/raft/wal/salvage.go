package wal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage"
)

// Recovery reads around at most maxBadBlocks unreadable blocks of a segment. Each may take seconds.
const blockBytes, maxBadBlocks = 4 << 10, 16

// salvage is what recovery knows about the gaps that damaged frames leave. See the package comment.
type salvage struct {
	// gap is the damage that no restatement has followed yet. Until one does, the state is unknown, and
	// found has the latest record of each entry.
	gap   error
	found map[entryKey]location
	// The gaps that no summary has followed yet begin with frame gapFrom, and end at gapEnd.
	gapFrom uint64
	gapEnd  location
	// unreadable is a failed read that no valid frame has followed yet. Its block begins at unreadableAt.
	unreadable   error
	unreadableAt location
}

type entryKey struct {
	slot  uint32
	index uint64
}

func (p location) before(q location) bool {
	return p.segment < q.segment || p.segment == q.segment && p.offset < q.offset
}

// readSegment fills buf. With Options.Repair, unreadable blocks read as zeros.
func (r *recovery) readSegment(seg *segment) (err error) {
	if r.buf, err = readAll(seg.file, r.buf); !r.log.options.Repair || !errors.Is(err, syscall.EIO) {
		return err
	}
	size, err := seg.file.Size()
	if err != nil {
		return err
	}
	r.buf = make([]byte, size)
	for at, bad := int64(0), 0; at < size; at += blockBytes {
		block := r.buf[at:min(at+blockBytes, size)]
		if n, err := (retryReader{seg.file}).ReadAt(block, at); n < len(block) {
			if bad++; bad > maxBadBlocks || !errors.Is(err, syscall.EIO) {
				return err
			}
			clear(block)
			r.unreadable, r.unreadableAt = readFailed(seg.name, err), location{segment: seg.number, offset: uint32(at)}
			r.log.noteDamageLocked(seg.number, r.unreadable)
		}
	}
	return nil
}

// skip leaves out the frames before frame next, which is at end.
func (r *recovery) skip(seg *segment, damage error, next uint64, end location) {
	r.log.noteDamageLocked(seg.number, damage)
	if r.gap == nil {
		r.gap, r.found = r.log.mu.damage[seg.number], make(map[entryKey]location)
		for slot, g := range r.log.mu.slots {
			for i, at := range g.mu.at {
				r.found[entryKey{slot, g.mu.first + uint64(i)}] = at
			}
		}
	}
	r.gapFrom, r.gapEnd = cmp.Or(r.gapFrom, r.last+1), end
	r.last = next - 1
}

// noteEntry is applyRecord while the state is unknown.
func (r *recovery) noteEntry(rec record.Record, at location) {
	r.log.mu.nextSlot = max(r.log.mu.nextSlot, rec.Slot)
	if rec.Kind == record.KindEntry || rec.Kind == record.KindMoved {
		r.found[entryKey{rec.Slot, rec.Index}] = at
	}
}

// closeGap forgets the state, because a restatement follows.
func (r *recovery) closeGap() {
	s := &r.log.mu.state
	clear(s.groups)
	clear(s.slots)
	for _, seg := range s.segments {
		seg.live = 0
	}
	s.live, r.gap = 0, nil
}

// resolveGaps forgets all entries from before the gaps, unless the last truncation came before the gaps
// too. Otherwise a gap may hide the entries that have replaced them.
func (r *recovery) resolveGaps(lastTruncation uint64) {
	c, s := &r.log.committer, &r.log.mu.state
	c.lastTruncation = max(c.lastTruncation, lastTruncation)
	if r.gapFrom != 0 && lastTruncation >= r.gapFrom {
		for _, g := range s.groups {
			for i, at := range g.mu.at {
				if at.before(r.gapEnd) {
					s.release(g.mu.at[i : i+1])
					g.mu.at[i] = location{}
				}
			}
		}
	}
	r.gapFrom = 0
}

// checkEntries marks the entries that were not found as lost, if damage explains that and they were applied.
func (r *recovery) checkEntries(g *GroupLog) error {
	for i, at := range slices.Backward(g.mu.at) {
		if at != (location{}) {
			continue
		}
		index, damage := g.mu.first+uint64(i), r.log.damageUpTo(r.gapEnd.segment)
		if len(damage) == 0 {
			return damaged(r.log.options.Dir, "entry %d of group %v is missing", index, g.id)
		}
		d := storage.AsDamage(damage[len(damage)-1])
		g.mu.lost, g.mu.lostTo = index, storage.Damaged(d.File, fmt.Errorf("entry %d of group %v is lost: %w", index, g.id, d.Err))
		if index > g.applied() {
			return g.mu.lostTo
		}
		break
	}
	return nil
}
