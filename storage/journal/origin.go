package journal

import (
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Origin says whether the change of a stream record belongs to the region that stores the record.
type Origin uint8

// The origins of events.
const (
	// UnknownOrigin is that of records from before command.VersionStreamOrigins.
	UnknownOrigin Origin = iota
	// LocalWrite is a request to this region.
	LocalWrite
	// LocalExpiry is a deletion by TTL that belongs to this region, whichever region has performed it.
	LocalExpiry
	// RemoteOrigin is any other change.
	RemoteOrigin
)

const (
	sequenceTimeFlag = 1 << 3
	// maxEventFlags is the highest value of Event.Flags.
	maxEventFlags = sequenceTimeFlag | byte(RemoteOrigin)<<1 | 1
)

// Flags encodes Expired in bit 0, Origin in the next two, and whether there is a SequenceMillis in bit 3.
func (e *Event) Flags() byte {
	return flagIf(e.SequenceMillis != 0, sequenceTimeFlag) | byte(e.Origin)<<1 | flagIf(e.Expired, 1)
}

// SetFlags sets Expired and Origin from the result of Flags.
func (e *Event) SetFlags(flags byte) { e.Expired, e.Origin = flags&1 != 0, Origin(flags>>1&3) }

// AppendTimes appends Millis and, if there is a SequenceMillis, how far that is ahead.
func (e *Event) AppendTimes(dst []byte) []byte {
	if e.SequenceMillis == 0 {
		return codec.AppendUvarints(dst, uint64(e.Millis))
	}
	return codec.AppendUvarints(dst, uint64(e.Millis), uint64(e.SequenceMillis-e.Millis))
}

// ReadTimes reads what AppendTimes wrote for an event with the given Flags.
func (e *Event) ReadTimes(r *codec.Reader, flags byte) {
	if e.Millis = int64(r.Uvarint()); flags&sequenceTimeFlag != 0 {
		e.SequenceMillis = e.Millis + int64(r.Uvarint())
	}
}

// importOriginShift places the Origin in the top two bits of ImportEvent.Kind. Earlier releases
// decode such a record, and refuse it as invalid.
const importOriginShift = 6

// Export returns the event as an Import command carries it.
func (e *Event) Export() command.ImportEvent {
	kind := uint8(e.Kind) | uint8(e.Origin)<<importOriginShift
	return command.ImportEvent{Kind: kind, Expired: e.Expired, Millis: e.Millis, SequenceMillis: e.SequenceMillis, Key: e.Key, Old: e.Old, New: e.New}
}

// ImportedEvent is the inverse of Event.Export, without Seq.
func ImportedEvent(e command.ImportEvent) Event {
	kind, origin := EventKind(e.Kind&(1<<importOriginShift-1)), Origin(e.Kind>>importOriginShift)
	return Event{Kind: kind, Origin: origin, Expired: e.Expired, Millis: e.Millis, SequenceMillis: e.SequenceMillis, Key: e.Key, Old: e.Old, New: e.New}
}
