// Package journal stores a partition's change journal, stream records and conflict records. Each
// forms a log that is numbered from 1 without gaps and trimmed from its oldest end. A Recorder writes
// the change journal. A Writer writes the other two, whose bounds are in layout.Meta.
//
// The caller decides what to record and supplies the time, in Unix milliseconds. The bytes written
// do not depend on how calls are grouped into commits, so all peers store the same.
package journal

import (
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Journal reads the logs of one partition. It is safe for concurrent use, also with a Writer.
type Journal struct {
	engine *engine.Engine
	ks     layout.Keyspace
	group  uint64
}

// New returns the journal of a group in a keyspace.
func New(e *engine.Engine, ks layout.Keyspace, group uint64) Journal {
	return Journal{engine: e, ks: ks, group: group}
}

// Writer appends and deletes records. Its methods add writes to a batch and update a Meta. The
// caller commits both atomically and then calls Committed. A partition has one Writer, which is
// not safe for concurrent use.
type Writer struct {
	Journal
	events, unexpired, conflicts infoCache
	buf                          []byte
	// ahead describes the committed stream records from number aheadFrom on.
	ahead     []recordInfo
	aheadFrom uint64
}

// Committed tells w that the records appended so far can be read from the engine.
func (w *Writer) Committed() {
	w.events.pending, w.conflicts.pending = w.events.pending[:0], w.conflicts.pending[:0]
}

// recordInfo is a record's creation time and, for a stream record, its share of Meta.EventBytes.
type recordInfo struct {
	millis, size int64
	// compact says that a stream record has a single part.
	compact bool
	// head is the length of a stream record's first part.
	head int
}

// infoCache holds what trimming needs to know about the records of one log.
type infoCache struct {
	// pending describes the records appended since the last commit.
	pending []recordInfo
	// Every entry checks the oldest record, so the last one read is cached.
	number uint64
	info   recordInfo
}

// get describes the record with a sequence number. next is the next number to be assigned.
func (t *infoCache) get(number, next uint64, read func() (recordInfo, error)) (_ recordInfo, err error) {
	if first := next - uint64(len(t.pending)); number >= first {
		return t.pending[number-first], nil
	}
	if t.number != number {
		if t.info, err = read(); err != nil {
			t.number = 0
			return recordInfo{}, err
		}
		t.number = number
	}
	return t.info, nil
}
