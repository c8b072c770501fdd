package wal

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage"
)

// verifyStep is how many bytes Verify reads between reports of progress.
const verifyStep = 1 << 20

// Bounds is what a log never falls below. Kept outside the log, they tell a truncated or missing log
// from an interrupted write.
type Bounds struct {
	// Position is Log.Position.
	Position uint64 `json:"position"`
	// SegmentBytes is the least size of a segment file.
	SegmentBytes int64 `json:"segmentBytes"`
}

// Bounds returns the present ones. They must be stored again after each Open.
func (l *Log) Bounds() Bounds { return Bounds{Position: l.Position(), SegmentBytes: l.shortest} }

// Verify reads everything from disk that Open would need, and checks its checksums. Damage fails the
// log, or is left to Repair. progress is told how many more bytes were read, and may block.
func (l *Log) Verify(ctx context.Context, progress func(bytes int64)) error {
	err := l.verify(ctx, progress)
	if storage.AsDamage(err) != nil {
		l.fail(err)
	}
	return err
}

func (l *Log) verify(ctx context.Context, progress func(bytes int64)) error {
	if _, _, err := l.readIdentity(); err != nil {
		return err
	}
	l.mu.RLock()
	segments := slices.Clone(l.mu.segments)
	l.mu.RUnlock()
	for _, seg := range segments {
		// A segment that is freed meanwhile may be renamed and overwritten.
		if err := l.verifySegment(ctx, seg, progress); err != nil && (ctx.Err() != nil || l.usedBytes(seg) > 0 && !l.tolerate(seg.number, err)) {
			return err
		}
	}
	return l.usable()
}

// usedBytes is the length of a segment's durable frames, or 0 once it has been freed.
func (l *Log) usedBytes(seg *segment) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.mu.segment(seg.number) == nil {
		return 0
	}
	return seg.used
}

func (l *Log) verifySegment(ctx context.Context, seg *segment, progress func(bytes int64)) error {
	used := l.usedBytes(seg)
	if used == 0 {
		return nil
	}
	f, err := l.openFile(seg.name) // by name, because the open file may have been deleted
	if err != nil {
		return readFailed(seg.name, err)
	}
	defer f.Close()
	evict(f)
	if size, err := f.Size(); err == nil && size < l.shortest {
		return damaged(seg.name, "the file was truncated to %d bytes", size)
	}
	in := bufio.NewReaderSize(io.NewSectionReader(retryReader{f}, 0, used), int(min(used, verifyStep)))
	b := make([]byte, record.SegmentHeaderSize)
	if _, err := io.ReadFull(in, b); err != nil {
		return readFailed(seg.name, err)
	}
	if !record.ValidSegmentHeader(b, seg.seed, seg.number) {
		return damaged(seg.name, "its header is unreadable")
	}
	for at, told := int64(len(b)), int64(0); at < used; {
		header, err := in.Peek(record.FrameHeaderSize)
		if err != nil {
			return readFailed(seg.name, err)
		}
		size, _ := record.FrameSize(header, seg.seed)
		b = slices.Grow(b[:0], int(size))[:size]
		if _, err := io.ReadFull(in, b); err != nil {
			return readFailed(seg.name, err)
		}
		if _, _, ok := record.ParseFrame(b, seg.seed); !ok {
			return damaged(seg.name, "the frame at byte %d is unreadable", at)
		}
		if at += size; at-told >= verifyStep || at == used {
			progress(at - told)
			told = at
			if err := ctx.Err(); err != nil {
				return err
			}
		}
	}
	return nil
}

// VerifyDir checks a log that is not open, and changes nothing. It reports each damaged file. Only Dir,
// FS, AtLeast and Repair of the options matter.
func VerifyDir(ctx context.Context, o Options, progress func(bytes int64)) (damage []error, err error) {
	if o.FS == nil || isOS(o.FS) {
		o.FS = readOnlyOS{}
	}
	note := func(err error) error {
		if storage.AsDamage(err) == nil {
			return err
		}
		damage = append(damage, err)
		return nil
	}
	l := &Log{options: o, fs: o.FS}
	files, err := l.list()
	if err != nil {
		return nil, err
	}
	if !files.identity {
		err = note(l.checkUnused(files))
		return damage, err
	}
	if l.salt, _, err = l.readIdentity(); err != nil {
		err = note(err) // segments cannot be checked without the salt
		return damage, err
	}
	if o.Repair {
		if repairable, err := l.verifyRepairable(ctx, files.segments, progress); storage.AsDamage(err) == nil {
			return repairable, err
		}
		l.options.Repair = false
	}
	// Each segment restates the groups, so reading can resume after a damaged one.
	for rest := files.segments; ; {
		l.mu.state = newState()
		r := &recovery{log: l}
		if rest, err = r.openAll(rest); err == nil && len(damage) == 0 {
			err = r.complete()
		}
		for _, seg := range l.mu.segments {
			progress(seg.used)
			seg.file.Close() // it was only read
		}
		if err = errors.Join(note(err), ctx.Err()); err != nil || len(rest) == 0 {
			return damage, err
		}
	}
}

// verifyRepairable reads the log as Open does, and returns the damage that it would skip.
func (l *Log) verifyRepairable(ctx context.Context, segments []uint32, progress func(bytes int64)) (repairable []error, err error) {
	l.mu.state = newState()
	r := &recovery{log: l}
	if _, err = r.openAll(segments); err == nil {
		err = r.complete()
	}
	for _, seg := range l.mu.segments {
		if seg.file.Close(); err == nil { // it was only read
			progress(seg.used)
		}
	}
	if err != nil {
		return nil, err
	}
	for _, e := range l.damageUpTo(l.committer.segment.number) {
		d := storage.AsDamage(e)
		repairable = append(repairable, damaged(d.File, "%w; %w", d.Err, ErrRepairable))
	}
	return repairable, ctx.Err()
}

// Files lists the names of the files that hold the log in a directory.
func Files(fs FS, dir string) ([]string, error) {
	f, err := (&Log{options: Options{Dir: dir}, fs: fs}).list()
	names := f.spares
	for _, number := range f.segments {
		names = append(names, segmentName(number))
	}
	if f.identity {
		names = append(names, identityName)
	}
	if f.identityNew {
		names = append(names, identityNewName)
	}
	return names, err
}
