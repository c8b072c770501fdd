package wal

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage"
)

// recovery reads a log back.
type recovery struct {
	log      *Log
	buf      []byte      // the segment being read
	segments int         // begun so far
	last     uint64      // number of the last frame; 0: none yet
	tail     extent      // of the last frame
	tailData []byte      // a second read could differ, if the page cache has dropped what a sync lost
	at       [1]location // scratch
	suspect  error       // why the log ends where it ends, should more of it follow
	unused   []*segment
	salvage
}

// extent is a stretch of a segment.
type extent struct{ from, to int64 }

// recover reads the segments in order, and returns the number of the next.
func (l *Log) recover(files files) (uint32, error) {
	salt, sealed, err := l.readIdentity()
	switch {
	case err != nil:
		return 0, err
	case sealed && l.options.Sealer == nil:
		return 0, storage.Validationf("the log is encrypted, but no key was given")
	case !sealed && l.options.Sealer != nil:
		return 0, storage.Validationf("the log is not encrypted, but a key was given")
	}
	l.salt = salt
	r := &recovery{log: l}
	if _, err := r.openAll(files.segments); err != nil {
		return 0, err
	}
	if err := r.complete(); err != nil {
		return 0, err
	}
	if err := r.secure(); err != nil {
		return 0, err
	}
	return l.committer.segment.number + 1, r.keepSpares(files.spares)
}

// openAll reads segments in order. After an error it returns those that it has not read.
func (r *recovery) openAll(numbers []uint32) (rest []uint32, _ error) {
	for i, number := range numbers {
		// The next segment is allocated ahead of its use, so the loss of the last used one leaves a gap too.
		if i > 0 && number != numbers[i-1]+1 {
			return numbers[i:], damaged(r.log.path(segmentName(number-1)), "the file is missing")
		}
		if err := r.open(number, i == len(numbers)-1); err != nil {
			return numbers[i+1:], cmp.Or(r.unreadable, err)
		}
	}
	return nil, nil
}

// open reads a segment. One without frames comes after all others, if at all.
func (r *recovery) open(number uint32, last bool) error {
	l := r.log
	seg := &segment{number: number, name: l.path(segmentName(number)), seed: record.NewSeed(l.salt, number)}
	var err error
	if seg.file, err = l.openFile(seg.name); err != nil {
		return readFailed(seg.name, err)
	}
	begun, err := r.read(seg, last)
	if err != nil || !begun {
		seg.file.Close() // it was read at most
	}
	if err == nil && !begun {
		r.unused = append(r.unused, seg)
	}
	return err
}

// read reads the frames of a segment, if it has any.
func (r *recovery) read(seg *segment, last bool) (begun bool, err error) {
	if err := r.readSegment(seg); err != nil {
		return false, readFailed(seg.name, err)
	}
	b := r.buf
	seg.allocated = int64(len(b))
	number, _, ok := record.ParseFrame(b[min(len(b), record.SegmentHeaderSize):], seg.seed)
	if ok || !last { // a crash may have interrupted the allocation of the last one
		if int64(len(b)) < r.log.options.AtLeast.SegmentBytes {
			return false, damaged(seg.name, "the file was truncated to %d bytes", len(b))
		}
		r.log.shortest = min(r.log.shortest, int64(len(b)))
	}
	if !ok || !record.ValidSegmentHeader(b, seg.seed, seg.number) {
		// A frame that was synced is followed by another, or is the last of all.
		at, found := record.LaterFrame(b, seg.seed, r.last+2)
		if !found && !ok {
			if r.suspect == nil {
				r.suspect = damaged(seg.name, "it has no frames, but a later segment has")
			}
			return false, nil
		}
		err := damaged(seg.name, "its beginning is unreadable, but the frame at byte %d is not", at)
		if !r.log.options.Repair {
			return false, err
		}
		if r.log.noteDamageLocked(seg.number, err); !ok {
			number = r.last + 1
		}
	}
	if r.segments > 0 && number != r.last+1 {
		if !r.log.options.Repair || number <= r.last {
			return false, r.suspect
		}
		r.skip(r.log.committer.segment, r.suspect, number, location{segment: seg.number})
	}
	if err := r.follow(seg, number); err != nil {
		return false, err
	}
	return true, r.frames(seg)
}

// follow checks that a segment comes right after the one before.
func (r *recovery) follow(seg *segment, number uint64) error {
	l := r.log
	if len(r.unused) > 0 {
		return r.suspect
	}
	r.segments++
	r.last = number - 1
	l.mu.segments = append(l.mu.segments, seg)
	l.committer.segment = seg
	return nil
}

// frames reads the frames of a segment and applies their records.
func (r *recovery) frames(seg *segment) error {
	at := int64(record.SegmentHeaderSize)
	r.tail = extent{}
	for {
		number, records, ok := record.ParseFrame(r.buf[at:], seg.seed)
		if !ok || number != r.last+1 {
			later, found := record.LaterFrame(r.buf[at:], seg.seed, r.last+2)
			if !found {
				break
			}
			err := damaged(seg.name, "the frame at byte %d is unreadable, but the one at byte %d is not", at, at+int64(later))
			if seg.used = at; !r.log.options.Repair {
				return err
			}
			at += int64(later)
			number, _ = record.FrameNumber(r.buf[at:], seg.seed)
			r.skip(seg, err, number, location{segment: seg.number, offset: uint32(at)})
			continue
		}
		if r.unreadableAt.before(location{segment: seg.number, offset: uint32(at)}) {
			r.unreadable = nil
		}
		from := at + record.FrameHeaderSize
		if err := r.apply(seg, from, records, at == record.SegmentHeaderSize); err != nil {
			return inconsistent("frame %d at byte %d of %s: %w", number, at, seg.name, err)
		}
		r.last = number
		r.tail = extent{at, from + int64(len(records))}
		at = r.tail.to
	}
	if r.tail.from == record.SegmentHeaderSize {
		r.tail.from = 0
	}
	r.tailData = append(r.tailData[:0], r.buf[r.tail.from:r.tail.to]...)
	seg.used = at
	r.suspect = damaged(seg.name, "it ends at byte %d with frame %d, before the end of the log", at, r.last)
	return nil
}

// apply applies the records of a frame that begin at a byte of its segment.
func (r *recovery) apply(seg *segment, at int64, records []byte, first bool) error {
	head := first && r.segments == 1
	lastTruncation, summary := record.SummaryMark(records)
	if r.gap != nil && (first || summary) {
		r.closeGap()
		head = true
	}
	for len(records) > 0 {
		rec, size, err := record.Parse(records, seg.seed)
		if err == nil {
			err = r.applyRecord(rec, location{seg.number, uint32(at), uint32(size)}, head)
		}
		if err != nil {
			return fmt.Errorf("the record at byte %d: %w", at, err)
		}
		at += int64(size)
		records = records[size:]
	}
	if summary {
		r.resolveGaps(lastTruncation)
	}
	return nil
}

// applyRecord applies a record if it fits what is known so far. Only the head
// of the oldest segment, or the first after a gap, may tell what no record before it has.
func (r *recovery) applyRecord(rec record.Record, at location, head bool) error {
	if r.gap != nil {
		r.noteEntry(rec, at)
		return nil
	}
	s := &r.log.mu.state
	d := record.Decoder{B: rec.Payload}
	switch rec.Kind {
	case record.KindGroup, record.KindState:
		return r.applyPeer(rec, at, head)
	case record.KindDestroy:
		e := effect{kind: record.KindDestroy}
		e.id, e.peer = d.Peer()
		if err := d.End(); err != nil {
			return err
		}
		if g, ok := s.groups[e.id]; ok && g.peer == e.peer {
			e.group = g
		}
		s.apply(e)
		return nil
	case record.KindClosed:
		return d.End()
	}
	g, ok := s.slots[rec.Slot]
	if !ok {
		return fmt.Errorf("slot %d belongs to no group", rec.Slot)
	}
	e := effect{kind: rec.Kind, group: g, index: rec.Index, at: r.at[:]}
	r.at[0] = at
	fits := true
	switch rec.Kind {
	case record.KindEntry:
		fits = g.mu.takes(rec.Index) && rec.Index > 0
	case record.KindMoved:
		fits = rec.Index >= g.mu.first && rec.Index < g.mu.next
	case record.KindTruncate, record.KindCompact:
		fits = rec.Index > g.mu.first && rec.Index < g.mu.next
	case record.KindStable:
		e.pairs = d.Pairs()
		if err := d.End(); err != nil {
			return err
		}
	case record.KindReset:
	default:
		return fmt.Errorf("unknown record kind %d", rec.Kind)
	}
	if !fits {
		return fmt.Errorf("index %d does not fit entries %d to %d of group %v", rec.Index, g.mu.first, g.mu.next-1, g.id)
	}
	if rec.Kind == record.KindTruncate || rec.Kind == record.KindReset {
		r.log.committer.lastTruncation = r.last + 1
	}
	s.apply(e)
	return nil
}

// applyPeer begins a peer's log, or compares what is known with what is
// restated.
func (r *recovery) applyPeer(rec record.Record, at location, head bool) error {
	s := &r.log.mu.state
	d := record.Decoder{B: rec.Payload}
	id, peer := d.Peer()
	if old, ok := s.slots[rec.Slot]; ok {
		if rec.Kind != record.KindState || !bytes.Equal(old.appendState(nil), rec.Payload) {
			return fmt.Errorf("the state record of group %v conflicts with earlier records", id)
		}
		old.summarized.Store(rec.Index)
		return nil
	}
	if _, ok := s.groups[id]; ok || rec.Kind == record.KindState && !head {
		return fmt.Errorf("unexpected record for group %v", id)
	}
	g := newGroupLog(r.log, id, peer)
	g.slot = rec.Slot
	s.nextSlot = max(s.nextSlot, rec.Slot)
	if rec.Kind == record.KindState {
		g.mu.span = span{first: d.Uint64(), next: d.Uint64()}
		if n := g.mu.next - g.mu.first; g.mu.first > g.mu.next || n > maxEntriesBefore(at) {
			return record.ErrFormat
		}
		g.mu.at = make([]location, g.mu.next-g.mu.first) // to be found
		for i := range g.mu.at {
			g.mu.at[i] = r.found[entryKey{g.slot, g.mu.first + uint64(i)}]
		}
		s.account(g.mu.at, 1)
		g.summarized.Store(rec.Index)
		g.setStable(d.Pairs())
	}
	if err := d.End(); err != nil {
		return err
	}
	s.apply(effect{kind: record.KindGroup, group: g})
	return nil
}

// maxEntriesBefore bounds the entries that a state record can list, because recovery allocates a location for each.
// They precede the record, but may be in segments that were freed since.
func maxEntriesBefore(at location) uint64 {
	if at.segment == 1 {
		return uint64(at.offset)
	}
	return 1 << 28 // their locations alone would have taken 3 GiB of memory
}

// complete checks that all live entries were found, and readies the groups.
func (r *recovery) complete() error {
	l, s := r.log, &r.log.mu.state
	if err := cmp.Or(r.unreadable, r.gap); err != nil {
		return err
	}
	if r.gapFrom != 0 {
		r.resolveGaps(r.last)
	}
	if r.segments == 0 {
		return damaged(l.options.Dir, "the log has no readable segment")
	}
	if r.last < l.options.AtLeast.Position {
		return damaged(l.committer.segment.name, "the log ends with frame %d, but frame %d was durable", r.last, l.options.AtLeast.Position)
	}
	for _, g := range s.groups {
		if err := r.checkEntries(g); err != nil {
			return err
		}
		g.staged = g.mu.span
	}
	return nil
}

// secure writes the last frame again and syncs it, and sets the committer to
// what follows it. The frame may never have been synced, or have been lost by
// a sync that failed, and still be in the memory of the operating system.
func (r *recovery) secure() error {
	l, c := r.log, &r.log.committer
	if _, err := c.segment.file.WriteAt(r.tailData, r.tail.from); err != nil {
		return diskFailed(err)
	}
	if err := c.segment.file.Sync(); err != nil {
		return diskFailed(err)
	}
	if err := l.fs.SyncDir(l.options.Dir); err != nil {
		return diskFailed(err)
	}
	c.offset, c.number = r.tail.to, r.last+1
	l.position.Store(r.last)
	c.limit = max(l.options.SegmentBytes, 4*int64(len(l.mu.appendHead(nil, c.segment.seed))))
	return nil
}

// keepSpares keeps old files to be written over.
func (r *recovery) keepSpares(names []string) error {
	l := r.log
	for _, seg := range slices.Backward(r.unused) { // so that a crash leaves no gap
		names = append(names, segmentName(seg.number))
	}
	for _, name := range names {
		f, err := l.openFile(l.path(name))
		if err != nil {
			return diskFailed(err)
		}
		size, err := f.Size()
		f.Close() // nothing was written to it
		if err != nil {
			return diskFailed(err)
		}
		if err := l.allocator.recycle(l.path(name), size); err != nil {
			return err
		}
	}
	return nil
}
