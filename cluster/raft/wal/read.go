package wal

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
)

// maxRecentBytes is the size up to which a group keeps the entry it last read
// from the disk.
const maxRecentBytes = 4 << 10

// recentEntry is an entry read from the disk.
type recentEntry struct {
	at    location
	entry raft.Log
}

// GetLog reads an entry. It returns raft.ErrLogNotFound itself for an index
// outside the log, and for a lost entry. The entry's Data belongs to the log: it may be kept, and
// must not be changed.
func (g *GroupLog) GetLog(index uint64, entry *raft.Log) error {
	for {
		at, ahead, err := g.locate(index)
		if err != nil {
			return g.log.afterFatal(err)
		}
		if ahead != nil {
			*entry = *ahead
			return nil
		}
		if raw := g.log.cache.view(at); raw != nil {
			return record.View(raw).Entry(entry, g.log.options.Sealer)
		}
		if r := g.recent.Load(); r != nil && r.at == at {
			*entry = r.entry
			return nil
		}
		err = g.read(at, index, entry)
		if err == nil {
			return nil
		}
		// The entry may have been moved or deleted meanwhile, and its segment
		// freed. Then the index says so now.
		if now, _, gone := g.locate(index); gone != nil || now != at {
			continue
		}
		if g.lose(index, at, err) {
			return raft.ErrLogNotFound
		}
		g.log.fail(err)
		return g.log.afterFatal(err)
	}
}

// locate returns where an entry is, or the entry itself while it is not durable.
func (g *GroupLog) locate(index uint64) (location, *raft.Log, error) {
	if err := g.log.usable(); err != nil {
		return location{}, nil, err
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.mu.ended {
		return location{}, nil, errDestroyed
	}
	if n := len(g.mu.ahead); n > 0 && index >= g.mu.ahead[0].Index && index <= g.mu.ahead[n-1].Index {
		return location{}, g.mu.ahead[index-g.mu.ahead[0].Index], nil
	}
	if index < g.mu.first || index >= g.mu.next || g.mu.at[index-g.mu.first] == (location{}) {
		return location{}, nil, raft.ErrLogNotFound
	}
	return g.mu.at[index-g.mu.first], nil, nil
}

// read reads an entry from the disk.
func (g *GroupLog) read(at location, index uint64, entry *raft.Log) error {
	_, r, err := g.log.readRecord(at)
	if err != nil {
		return err
	}
	if r.Slot != g.slot || r.Index != index {
		return inconsistent("the record at byte %d of segment %d is not entry %d of group %v", at.offset, at.segment, index, g.id)
	}
	if err := r.Entry(entry, g.log.options.Sealer); err != nil {
		return inconsistent("entry %d of group %v, at byte %d of segment %d: %w", index, g.id, at.offset, at.segment, err)
	}
	if at.size <= maxRecentBytes {
		g.recent.Store(&recentEntry{at: at, entry: *entry})
	}
	return nil
}

// readRecord reads a record from the disk.
func (l *Log) readRecord(at location) ([]byte, record.Record, error) {
	l.mu.RLock()
	seg := l.mu.segment(at.segment)
	l.mu.RUnlock()
	if seg == nil {
		return nil, record.Record{}, inconsistent("segment %d is missing but still referenced", at.segment)
	}
	raw := make([]byte, at.size)
	if _, err := (retryReader{seg.file}).ReadAt(raw, int64(at.offset)); err != nil && !errors.Is(err, io.EOF) {
		return nil, record.Record{}, readFailed(seg.name, err)
	}
	r, size, err := record.Parse(raw, seg.seed)
	if err == nil && size != len(raw) {
		err = record.ErrShort
	}
	if err != nil {
		return nil, record.Record{}, damaged(seg.name, "the record at byte %d: %w", at.offset, err)
	}
	return raw, r, nil
}

// retryReader repeats reads that fail with an I/O error.
type retryReader struct{ file File }

func (r retryReader) ReadAt(b []byte, at int64) (int, error) {
	return RetryRead(func() (int, error) { return r.file.ReadAt(b, at) })
}

// openFile opens an existing file, and tries again after an I/O error.
func (l *Log) openFile(path string) (File, error) {
	return RetryRead(func() (File, error) { return l.fs.Open(path) })
}
