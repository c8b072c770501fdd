package machine

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Meta is what a partition knows of itself. It is the same on every peer that
// has applied the same entries. A Meta that Partition.Meta returned must not be
// changed: it shares memory.
type Meta struct {
	// Group is the partition's group; Table the ID of its table.
	Group uint64
	Table string
	// Lo and Hi bound the keys of the partition: Lo ≤ key < Hi; an empty Hi is no
	// bound.
	Lo, Hi []byte

	// AppliedIndex and AppliedTerm are the last entry applied.
	AppliedIndex, AppliedTerm uint64
	// Config is the group's membership as of the entry at ConfigIndex, opaque.
	ConfigIndex uint64
	Config      []byte

	// Level is the highest level of any entry applied. What is stored may have the
	// formats that peers of that level read.
	Level command.Level
	// WallMillis is the partition's time: the greatest wall time of any entry
	// applied, in milliseconds since the Unix epoch. It never goes back, whoever
	// leads, and no version made from now on is below it. It is 0 until an entry of
	// command.SecondLevel has been applied.
	WallMillis int64

	// MaxTime is the greatest time in any version seen here, and from
	// command.SecondLevel on in any entry. A leader's clock starts after it.
	MaxTime version.Timestamp
	// GCFloor is at or after the version of every deletion that is no longer
	// remembered.
	GCFloor version.Timestamp

	// FirstSeq is the oldest change kept and NextSeq the number of the next
	// one; equal when the log is empty.
	FirstSeq, NextSeq uint64
	// NextSession numbers the lives of sessions, so that outcomes of a session
	// that was forgotten are not taken for those of its next life.
	NextSession uint64

	// Items is the number of items, Bytes their size as DynamoDB counts, and
	// Tombstones the number of tombstones.
	Items, Bytes, Tombstones int64

	// Settings is what Configure has told, nil before the first.
	Settings *command.Settings
	// Streams are those that have events, or may get some, in order. FirstEvent is the
	// number of the oldest event kept and NextEvent that of the next; equal when there is
	// none.
	Streams               []Stream
	FirstEvent, NextEvent uint64
	// Counts is how many items the indexes have, nil before somebody counts.
	Counts *Counts
	// Turns is the zero value before the first.
	Turns Turns
	// FirstClash is the number of the first clash that is kept, NextClash that of the next. Both
	// are 0 before the first.
	FirstClash, NextClash uint64
	// EventBytes is the size of the keys and images in retained stream records. Records written
	// before command.SeventhLevel are not counted.
	EventBytes int64
	// Import is the position of the copy that fills, or filled, the partition. It is nil if there was none.
	Import *command.ImportCursor
}

// The formats of Meta. The first is written as long as the partition has applied
// nothing that older peers do not know, so that they read its snapshots.
const (
	metaFirst  = 1
	metaSecond = 2
	metaThird  = 3
	metaFourth = 4
	metaFifth  = 5
	metaSixth  = 6
)

// What there is in a Meta of the sixth format.
const (
	metaSettings = 1 << iota
	metaCounts
	metaClashes
	metaEventBytes
	metaImport
)

// has says which of the optional parts m has.
func (m *Meta) has() (parts byte) {
	if m.Settings != nil {
		parts |= metaSettings
	}
	if m.Counts != nil {
		parts |= metaCounts
	}
	if m.NextClash > 0 {
		parts |= metaClashes
	}
	if m.EventBytes > 0 {
		parts |= metaEventBytes
	}
	if m.Import != nil {
		parts |= metaImport
	}
	return parts
}

// Append appends the encoding of m: a format byte and the fields in the order
// of their declaration, numbers as uvarints, bytes behind their length. Hi is
// preceded by a byte, 0 for no bound. Level and WallMillis are at the end, and
// not in the first format. Settings follow in the third, which has them always, and
// Counts in the fourth. In the fifth there is Counts.Collections behind them, a byte. The sixth
// has a byte that says which of these there are, and of the clashes, and Turns and the clashes at the end.
// EventBytes follows, flagged in the same byte, unless it is 0, and then Import, unless it is nil.
func (m *Meta) Append(dst []byte) []byte {
	format := byte(metaFirst)
	if m.Level > command.FirstLevel {
		format = metaSecond
	}
	if m.Settings != nil {
		format = metaThird
	}
	if m.Counts != nil {
		format = metaFourth
		if m.Counts.Collections != unmeasured {
			format = metaFifth
		}
	}
	if m.Turns != (Turns{}) || m.NextClash > 0 || m.EventBytes > 0 || m.Import != nil {
		format = metaSixth
	}
	dst = append(dst, format)
	dst = binary.AppendUvarint(dst, m.Group)
	dst = codec.AppendBytes(dst, m.Table)
	dst = codec.AppendBytes(dst, m.Lo)
	if len(m.Hi) == 0 {
		dst = append(dst, 0)
	} else {
		dst = codec.AppendBytes(append(dst, 1), m.Hi)
	}
	dst = binary.AppendUvarint(dst, m.AppliedIndex)
	dst = binary.AppendUvarint(dst, m.AppliedTerm)
	dst = binary.AppendUvarint(dst, m.ConfigIndex)
	dst = codec.AppendBytes(dst, m.Config)
	for _, n := range [...]uint64{
		uint64(m.MaxTime), uint64(m.GCFloor), m.FirstSeq, m.NextSeq, m.NextSession,
		uint64(m.Items), uint64(m.Bytes), uint64(m.Tombstones),
	} {
		dst = binary.AppendUvarint(dst, n)
	}
	if format >= metaSecond {
		dst = binary.AppendUvarint(append(dst, byte(m.Level)), uint64(m.WallMillis))
	}
	if format == metaSixth {
		dst = append(dst, m.has())
	}
	if m.Settings != nil {
		dst = m.appendStreams(m.Settings.Append(dst))
	}
	if m.Counts != nil {
		dst = m.Counts.append(dst)
		if format >= metaFifth {
			dst = append(dst, byte(m.Counts.Collections))
		}
	}
	if format == metaSixth {
		dst = m.Turns.append(dst)
	}
	if m.NextClash > 0 {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, m.FirstClash), m.NextClash)
	}
	if m.EventBytes > 0 {
		dst = binary.AppendUvarint(dst, uint64(m.EventBytes))
	}
	if m.Import != nil {
		dst = m.Import.Append(dst)
	}
	return dst
}

// DecodeMeta reads what Append wrote. The result shares memory with b.
func DecodeMeta(b []byte) (Meta, error) {
	r := codec.Reader{Rest: b}
	format := r.Byte()
	if format < metaFirst || format > metaSixth {
		return Meta{}, storage.Errorf(storage.Corrupt, "meta: unknown format %d", format)
	}
	m := Meta{Level: command.FirstLevel, Group: r.Uvarint(), Table: string(r.Bytes()), Lo: r.BytesOrNil()}
	if r.Byte() != 0 {
		m.Hi = r.BytesOrNil()
	}
	m.AppliedIndex, m.AppliedTerm, m.ConfigIndex = r.Uvarint(), r.Uvarint(), r.Uvarint()
	m.Config = r.BytesOrNil()
	m.MaxTime, m.GCFloor = version.Timestamp(r.Uvarint()), version.Timestamp(r.Uvarint())
	m.FirstSeq, m.NextSeq, m.NextSession = r.Uvarint(), r.Uvarint(), r.Uvarint()
	m.Items, m.Bytes, m.Tombstones = int64(r.Uvarint()), int64(r.Uvarint()), int64(r.Uvarint())
	if format >= metaSecond {
		m.Level, m.WallMillis = command.Level(r.Byte()), int64(r.Uvarint())
	}
	var parts byte
	switch format {
	case metaThird:
		parts = metaSettings
	case metaFourth, metaFifth:
		parts = metaSettings | metaCounts
	case metaSixth:
		parts = r.Byte()
		if parts > metaSettings|metaCounts|metaClashes|metaEventBytes|metaImport || parts&(metaSettings|metaCounts) == metaCounts {
			r.Fail("unknown parts")
			parts = 0
		}
	}
	if parts&metaSettings != 0 {
		settings := command.ReadSettings(&r)
		m.Settings = &settings
		m.readStreams(&r)
	}
	if parts&metaCounts != 0 {
		m.Counts = readCounts(&r)
		if format >= metaFifth {
			m.Counts.Collections = Measure(r.Byte())
		}
		if len(m.Counts.Indexes) != len(m.Settings.Indexes) {
			r.Fail("counts of other indexes")
		}
	}
	if format == metaSixth {
		m.Turns.read(&r)
	}
	if parts&metaClashes != 0 {
		m.FirstClash, m.NextClash = r.Uvarint(), r.Uvarint()
	}
	if parts&metaEventBytes != 0 {
		m.EventBytes = int64(r.Uvarint())
	}
	if parts&metaImport != 0 {
		m.Import = new(command.ReadImportCursor(&r))
	}
	if err := r.End("meta"); err != nil {
		return Meta{}, err
	}
	if m.Level > command.NewestLevel {
		return Meta{}, storage.Errorf(storage.Internal,
			"the partition was written by newer rules (level %d) than this program has: start the version that ran here last", m.Level)
	}
	return m, nil
}

// appendStreams appends the numbers of events, and the streams behind their count, all as
// uvarints.
func (m *Meta) appendStreams(dst []byte) []byte {
	for _, n := range [...]uint64{m.FirstEvent, m.NextEvent, uint64(len(m.Streams))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, s := range m.Streams {
		for _, n := range [...]uint64{s.ID, uint64(s.View), s.First, s.End, uint64(s.ClosedMillis)} {
			dst = binary.AppendUvarint(dst, n)
		}
	}
	return dst
}

func (m *Meta) readStreams(r *codec.Reader) {
	m.FirstEvent, m.NextEvent = r.Uvarint(), r.Uvarint()
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		m.Streams = append(m.Streams, Stream{
			ID: r.Uvarint(), View: command.StreamView(r.Uvarint()), First: r.Uvarint(), End: r.Uvarint(), ClosedMillis: int64(r.Uvarint()),
		})
	}
}

// Contains reports whether key is in the partition's range.
func (m *Meta) Contains(key []byte) bool {
	return string(key) >= string(m.Lo) && (len(m.Hi) == 0 || string(key) < string(m.Hi))
}
