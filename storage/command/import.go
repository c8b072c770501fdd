package command

import (
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/item"
)

// MaxImportRecords bounds each list of an ImportBatch.
const MaxImportRecords = 4096

// ImportCursor is how much of a source partition has been copied to a target partition.
type ImportCursor struct {
	// Step counts the batches that the target has accepted.
	Step uint64
	// Change is the last change of the source that was copied, and Event its next stream record.
	Change, Event uint64
	// Key is where the scan of the source's items continues, until Scanned is set.
	Key     []byte
	Scanned bool
	// Copied counts scanned items and stream records, for progress reports.
	Copied uint64
	// Done says that the source is fenced and fully copied. The target accepts no further batch.
	Done bool
}

// ImportBatch is the argument of an Import command. The target accepts it only if Next.Step
// follows its own step, so the zero batch merely reads the cursor.
//
// The result has the target's encoded cursor in Item. Existed says that the batch was accepted,
// Seq how many of its Items were written, and Applied that all of it was. If the entry's budget
// ran out first, only the cursor's Step has advanced, and the rest may be sent as the next step.
type ImportBatch struct {
	Next ImportCursor
	// Urgent lets the batch use reserved disk space. A fenced source sets it, since clients wait.
	Urgent bool
	Items  []ImportItem
	// FirstEvent is the oldest stream record that the source retains. Events are consecutive and
	// end before Next.Event.
	FirstEvent uint64
	Events     []ImportEvent
	Streams    []ImportStream
}

// ImportItem is the state of a key. Item is nil if the key has no item.
type ImportItem struct {
	Key  []byte
	Item item.Encoded
}

// ImportEvent is a stream record. See journal.Event.
type ImportEvent struct {
	Kind     uint8
	Expired  bool
	Millis   int64
	Key      []byte
	Old, New item.Encoded
	// SequenceMillis requires VersionSequenceTimes.
	SequenceMillis int64
}

// The flags of an encoded ImportEvent. SequenceMillis follows Millis if it is flagged.
const (
	importExpired = 1 << iota
	importSequenceMillis
)

func (e *ImportEvent) append(dst []byte) []byte {
	var flags byte
	if e.Expired {
		flags |= importExpired
	}
	if e.SequenceMillis != 0 {
		flags |= importSequenceMillis
	}
	dst = codec.AppendUvarints(append(dst, e.Kind, flags), uint64(e.Millis))
	if e.SequenceMillis != 0 {
		dst = codec.AppendUvarints(dst, uint64(e.SequenceMillis))
	}
	return codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, e.Key), e.Old), e.New)
}

func readImportEvent(r *codec.Reader) ImportEvent {
	kind, flags := r.Byte(), r.Byte()
	e := ImportEvent{Kind: kind, Expired: flags&importExpired != 0, Millis: int64(r.Uvarint())}
	if flags&importSequenceMillis != 0 {
		e.SequenceMillis = int64(r.Uvarint())
	}
	if flags > importExpired && (flags > importExpired|importSequenceMillis || e.SequenceMillis == 0) {
		r.Fail("invalid flags of a stream record")
	}
	e.Key, e.Old, e.New = r.BytesOrNil(), r.BytesOrNil(), r.BytesOrNil()
	return e
}

// ImportStream is the range of records that belong to a stream. See layout.Stream.
type ImportStream struct {
	ID           uint64
	View         StreamView
	First, End   uint64
	ClosedMillis int64
}

// Append encodes the four numbers as uvarints, then the key and a byte for each flag.
func (c *ImportCursor) Append(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendUvarints(dst, c.Step, c.Change, c.Event, c.Copied), c.Key)
	return appendBool(appendBool(dst, c.Scanned), c.Done)
}

// ReadImportCursor reads what Append wrote.
func ReadImportCursor(r *codec.Reader) ImportCursor {
	return ImportCursor{
		Step: r.Uvarint(), Change: r.Uvarint(), Event: r.Uvarint(), Copied: r.Uvarint(),
		Key: r.BytesOrNil(), Scanned: readBool(r), Done: readBool(r),
	}
}

// Append encodes the fields in order, each list after its length. nil is the zero batch.
func (b *ImportBatch) Append(dst []byte) []byte {
	if b == nil {
		b = new(ImportBatch)
	}
	dst = codec.AppendUvarints(appendBool(b.Next.Append(dst), b.Urgent), uint64(len(b.Items)))
	for _, it := range b.Items {
		dst = codec.AppendBytes(codec.AppendBytes(dst, it.Key), it.Item)
	}
	dst = codec.AppendUvarints(dst, b.FirstEvent, uint64(len(b.Events)))
	for _, e := range b.Events {
		dst = e.append(dst)
	}
	dst = codec.AppendUvarints(dst, uint64(len(b.Streams)))
	for _, s := range b.Streams {
		dst = append(codec.AppendUvarints(dst, s.ID), byte(s.View))
		dst = codec.AppendUvarints(dst, s.First, s.End, uint64(s.ClosedMillis))
	}
	return dst
}

// ReadImportBatch reads what Append wrote. The result shares memory with r.
func ReadImportBatch(r *codec.Reader) *ImportBatch {
	b := &ImportBatch{Next: ReadImportCursor(r), Urgent: readBool(r)}
	for range readImportCount(r) {
		b.Items = append(b.Items, ImportItem{Key: r.BytesOrNil(), Item: r.BytesOrNil()})
	}
	b.FirstEvent = r.Uvarint()
	for range readImportCount(r) {
		b.Events = append(b.Events, readImportEvent(r))
	}
	for range readImportCount(r) {
		b.Streams = append(b.Streams, ImportStream{
			ID: r.Uvarint(), View: StreamView(r.Byte()), First: r.Uvarint(), End: r.Uvarint(), ClosedMillis: int64(r.Uvarint()),
		})
	}
	return b
}

func readImportCount(r *codec.Reader) uint64 {
	n := r.Uvarint()
	if n > MaxImportRecords || n > uint64(len(r.Rest)) {
		r.Fail("too many records")
		return 0
	}
	return n
}
