package layout

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
)

// Meta is a partition's metadata. It is identical on all peers that have applied the same entries.
// Copies share memory, so a Meta obtained from a partition is read-only.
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

	// ClusterVersion is the highest cluster version of any applied entry. Stored data may use the formats of
	// that version.
	ClusterVersion command.ClusterVersion
	// WallMillis is the partition clock: the highest wall time of any applied entry, in Unix
	// milliseconds. It never decreases, even across leaders, and no new version is below it. It is 0
	// until an entry of command.VersionWallTime is applied.
	WallMillis int64

	// MaxTime is the greatest time in any version seen here, and from
	// command.VersionWallTime on in any entry. A leader's clock starts after it.
	MaxTime hlc.Timestamp
	// GCFloor is at or after the version of every deletion that has no tombstone.
	GCFloor hlc.Timestamp

	// FirstSeq is the oldest change kept and NextSeq the number of the next
	// one; equal when the log is empty.
	FirstSeq, NextSeq uint64
	// NextSession numbers session incarnations, so that the outcomes of an evicted session are not
	// attributed to a later one with the same ID.
	NextSession uint64

	// Items is the number of items, Bytes their size as DynamoDB counts, and
	// Tombstones the number of tombstones.
	Items, Bytes, Tombstones int64

	// Settings holds the table settings. It is nil until the first Configure.
	Settings *command.Settings
	// Streams lists the open and the retained streams, oldest first. FirstEvent is the number of the
	// oldest retained stream record and NextEvent that of the next. They are equal when there is none.
	Streams               []Stream
	FirstEvent, NextEvent uint64
	// SequenceLead is added to WallMillis in the sequence numbers of stream records, so that they keep
	// rising after the clock was set back. It is 0 below command.VersionSequenceTimes.
	SequenceLead int64
	// Counts holds the item counts of the indexes. It is nil until counting starts.
	Counts *Counts
	// GCRounds is the state of tombstone GC. It is zero before the first round.
	GCRounds GCRounds
	// Unconfirmed is zero once the other regions have confirmed the partition's state, and below command.VersionUnconfirmedWrites.
	Unconfirmed Unconfirmed
	// FirstConflict is the number of the oldest retained conflict and NextConflict that of the next. Both
	// are 0 before the first conflict.
	FirstConflict, NextConflict uint64
	// Dropped counts the conflicts that were deleted before they expired. It is zero below command.VersionConflictLimit.
	Dropped DroppedConflicts
	// EventBytes is the size of the keys and images in retained stream records. Records written
	// before command.VersionStreamSizes are not counted.
	EventBytes int64
	// Cursors are the stream readers for which records are kept past their retention. HeldEvents is the
	// number of such records, from FirstEvent on, and HeldBytes their share of EventBytes.
	Cursors    command.StreamCursors
	HeldEvents uint64
	HeldBytes  int64
	// Import is the position of the copy that fills, or filled, the partition. It is nil if there was none.
	Import *command.ImportCursor
	// IndexState is set in a partition of a partitioned index.
	IndexState *command.IndexState

	// Parent is the group whose split created this one, or 0. InheritedSeq is the parent's last
	// change: the changes up to it may be of keys outside the range.
	Parent, InheritedSeq uint64
	// Split is the prepared or committed split, or nil.
	Split *Split
	// CanceledSplit rules out every split whose left child is this group or a lower one.
	CanceledSplit uint64
	// UnkeyedTokensUntil is when the last token from before command.VersionKeyedTokens expires, or 0.
	UnkeyedTokensUntil int64

	// Emptied says that the partition of a deleted table has given up its items for good. Whatever a peer
	// still stores of them is garbage. It requires command.VersionPurgeItems.
	Emptied bool
}

// Unconfirmed separates the writes since a start of the region from those that its disks had before.
type Unconfirmed struct {
	// Start is the command.Batch.Start of those writes.
	Start uint64
	// After is later than all versions from before the start, and earlier than those of the clients' writes since.
	After hlc.Timestamp
}

// Stream is the range of a partition's stream records from when the table's stream was enabled
// until it was disabled.
type Stream struct {
	ID   uint64
	View command.StreamView
	// First is the number of the stream's first record. End is the exclusive upper bound, or 0 while
	// the stream is open. ClosedMillis is when it was closed.
	First, End   uint64
	ClosedMillis int64
}

// The formats of Meta. Append uses the oldest that can hold the value, so that peers of older
// releases can read the partition's snapshots.
const (
	metaFirst   = 1
	metaSecond  = 2
	metaThird   = 3
	metaFourth  = 4
	metaFifth   = 5
	metaSixth   = 6
	metaSeventh = 7
	metaEighth  = 8
	metaNinth   = 9
)

// Flags for the optional parts of the sixth format.
const (
	metaSettings = 1 << iota
	metaCounts
	metaConflicts
	metaEventBytes
	metaImport
	metaIndexState
	metaSplit
	metaCursors // the last bit: another part needs a new format
)

// optionalParts returns the flags of the parts that m has.
func (m *Meta) optionalParts() (parts byte) {
	if m.Settings != nil {
		parts |= metaSettings
	}
	if m.Counts != nil {
		parts |= metaCounts
	}
	if m.NextConflict > 0 {
		parts |= metaConflicts
	}
	if m.EventBytes > 0 {
		parts |= metaEventBytes
	}
	if m.Import != nil {
		parts |= metaImport
	}
	if m.IndexState != nil {
		parts |= metaIndexState
	}
	if m.hasSplitPart() {
		parts |= metaSplit
	}
	if m.HasCursorState() {
		parts |= metaCursors
	}
	return parts
}

// format returns the oldest format that can hold m.
func (m *Meta) format() byte {
	format := byte(metaFirst)
	if m.ClusterVersion > command.V1 {
		format = metaSecond
	}
	if m.Settings != nil {
		format = metaThird
	}
	if m.Counts != nil {
		format = metaFourth
		if m.Counts.Collections != Unmeasured {
			format = metaFifth
		}
	}
	if m.GCRounds != (GCRounds{}) || m.optionalParts()&^(metaSettings|metaCounts) != 0 {
		format = metaSixth
	}
	if m.Dropped != (DroppedConflicts{}) {
		format = metaSeventh
	}
	if m.Emptied {
		format = metaEighth
	}
	if m.SequenceLead != 0 || m.Unconfirmed != (Unconfirmed{}) {
		format = metaNinth
	}
	return format
}

// HasCursorState reports whether the partition has stream cursors, or records that one has held.
func (m *Meta) HasCursorState() bool { return len(m.Cursors) > 0 || m.HeldEvents > 0 }

// Append appends the encoding of m. Format 1 is a format byte and the fields from Group to
// Tombstones in declaration order, without ClusterVersion and WallMillis. Numbers are uvarints and byte
// strings are length-prefixed. Hi is preceded by a byte that is 0 for no bound. Later formats add:
//
//   - 2: ClusterVersion and WallMillis.
//   - 3: Settings and the streams.
//   - 4: Counts.
//   - 5: Counts.Collections, as one byte.
//   - 6: a flags byte before Settings, which makes the parts of 3 to 5 optional. They are
//     followed by GCRounds and, if flagged, the conflict numbers, EventBytes, Import, IndexState,
//     the state of splits, and the stream cursors with HeldEvents and HeldBytes.
//   - 7: Dropped, at the end.
//   - 8: nothing. The format itself stands for Emptied.
//   - 9: Emptied as one byte, SequenceLead and Unconfirmed.
func (m *Meta) Append(dst []byte) []byte {
	format := m.format()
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
		dst = binary.AppendUvarint(append(dst, byte(m.ClusterVersion)), uint64(m.WallMillis))
	}
	if format >= metaSixth {
		dst = append(dst, m.optionalParts())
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
	if format >= metaSixth {
		dst = m.GCRounds.append(dst)
	}
	if m.NextConflict > 0 {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, m.FirstConflict), m.NextConflict)
	}
	if m.EventBytes > 0 {
		dst = binary.AppendUvarint(dst, uint64(m.EventBytes))
	}
	if m.Import != nil {
		dst = m.Import.Append(dst)
	}
	if m.IndexState != nil {
		dst = m.IndexState.Append(dst)
	}
	if m.hasSplitPart() {
		dst = m.appendSplitPart(dst)
	}
	if m.HasCursorState() {
		dst = codec.AppendUvarints(m.Cursors.Append(dst), m.HeldEvents, uint64(m.HeldBytes))
	}
	if format >= metaSeventh {
		dst = m.Dropped.append(dst)
	}
	if format >= metaNinth {
		var emptied byte
		if m.Emptied {
			emptied = 1
		}
		dst = codec.AppendUvarints(append(dst, emptied), uint64(m.SequenceLead), m.Unconfirmed.Start, uint64(m.Unconfirmed.After))
	}
	return dst
}

// DecodeMeta reads what Append wrote. The result shares memory with b.
func DecodeMeta(b []byte) (Meta, error) {
	r := codec.Reader{Rest: b}
	format := r.Byte()
	if format < metaFirst || format > metaNinth {
		return Meta{}, storage.Errorf(storage.Corrupt, "meta: unknown format %d", format)
	}
	m := Meta{ClusterVersion: command.V1, Group: r.Uvarint(), Table: string(r.Bytes()), Lo: r.BytesOrNil()}
	if r.Byte() != 0 {
		m.Hi = r.BytesOrNil()
	}
	m.AppliedIndex, m.AppliedTerm, m.ConfigIndex = r.Uvarint(), r.Uvarint(), r.Uvarint()
	m.Config = r.BytesOrNil()
	m.MaxTime, m.GCFloor = hlc.Timestamp(r.Uvarint()), hlc.Timestamp(r.Uvarint())
	m.FirstSeq, m.NextSeq, m.NextSession = r.Uvarint(), r.Uvarint(), r.Uvarint()
	m.Items, m.Bytes, m.Tombstones = int64(r.Uvarint()), int64(r.Uvarint()), int64(r.Uvarint())
	if format >= metaSecond {
		m.ClusterVersion, m.WallMillis = command.ClusterVersion(r.Byte()), int64(r.Uvarint())
	}
	parts := readParts(&r, format)
	if parts&metaSettings != 0 {
		settings := command.ReadSettings(&r)
		m.Settings = &settings
		m.readStreams(&r)
	}
	if parts&metaCounts != 0 {
		m.Counts = readCounts(&r)
		if format >= metaFifth {
			m.Counts.Collections = CollectionState(r.Byte())
		}
		if len(m.Counts.Indexes) != len(m.Settings.Indexes) {
			r.Fail("counts of other indexes")
		}
	}
	if format >= metaSixth {
		m.GCRounds.read(&r)
	}
	if parts&metaConflicts != 0 {
		m.FirstConflict, m.NextConflict = r.Uvarint(), r.Uvarint()
	}
	if parts&metaEventBytes != 0 {
		m.EventBytes = int64(r.Uvarint())
	}
	if parts&metaImport != 0 {
		m.Import = new(command.ReadImportCursor(&r))
	}
	if parts&metaIndexState != 0 {
		m.IndexState = command.ReadIndexState(&r)
	}
	if parts&metaSplit != 0 {
		m.readSplitPart(&r)
	}
	if parts&metaCursors != 0 {
		m.Cursors, m.HeldEvents, m.HeldBytes = command.ReadStreamCursors(&r), r.Uvarint(), int64(r.Uvarint())
	}
	if format >= metaSeventh {
		m.Dropped.read(&r)
	}
	if m.Emptied = format == metaEighth; format >= metaNinth {
		m.Emptied, m.SequenceLead = r.Byte() != 0, int64(r.Uvarint())
		m.Unconfirmed = Unconfirmed{Start: r.Uvarint(), After: hlc.Timestamp(r.Uvarint())}
	}
	if err := r.End("meta"); err != nil {
		return Meta{}, err
	}
	if m.ClusterVersion > command.NewestVersion {
		return Meta{}, storage.Errorf(storage.Internal,
			"the partition's cluster version %d is newer than this binary supports; start the release that last ran on this node", m.ClusterVersion)
	}
	return m, nil
}

// readParts returns the flags of the optional parts, which formats before the sixth imply.
func readParts(r *codec.Reader, format byte) (parts byte) {
	switch format {
	case metaThird:
		parts = metaSettings
	case metaFourth, metaFifth:
		parts = metaSettings | metaCounts
	case metaSixth, metaSeventh, metaEighth, metaNinth:
		parts = r.Byte()
		if parts&(metaSettings|metaCounts) == metaCounts {
			r.Fail("unknown parts")
			parts = 0
		}
	}
	return parts
}

// appendStreams appends the record bounds, the number of streams and the streams, as uvarints.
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

// InitMeta adds the first Meta of a partition in a keyspace to b. Its sequences start at 1 or
// later.
func InitMeta(b *engine.Batch, ks Keyspace, m Meta) {
	m.NextSeq = max(m.NextSeq, 1)
	m.FirstSeq = max(m.FirstSeq, 1)
	m.NextSession = max(m.NextSession, 1)
	b.Put(MetaKey(ks, m.Group), m.Append(nil))
}

// ReadMeta reads a group's Meta. It returns engine.ErrNotFound if the group is not in the keyspace.
func ReadMeta(view *engine.View, ks Keyspace, group uint64) (Meta, error) {
	b, err := view.Get(MetaKey(ks, group))
	if err != nil {
		return Meta{}, err
	}
	return DecodeMeta(b)
}

// HasIndexes reports whether the partition has a secondary index.
func (m *Meta) HasIndexes() bool { return m.Settings != nil && len(m.Settings.Indexes) > 0 }

// HasVectors reports whether the partition's table has a vector index. An emptied partition has none.
func (m *Meta) HasVectors() bool {
	return m.Settings != nil && len(m.Settings.Vectors) > 0 && !m.Emptied
}

// HasLocalIndex reports whether the partition has an LSI.
func (m *Meta) HasLocalIndex() bool {
	return m.Settings != nil && slices.ContainsFunc(m.Settings.Indexes, func(d index.Definition) bool { return d.Local })
}

// Index returns the definition of an index, or nil if there is none.
func (m *Meta) Index(id uint16) *index.Definition {
	if m.Settings == nil {
		return nil
	}
	if i := slices.IndexFunc(m.Settings.Indexes, func(d index.Definition) bool { return d.ID == id }); i >= 0 {
		return &m.Settings.Indexes[i]
	}
	return nil
}

// StreamEnabled reports whether writes produce stream records.
func (m *Meta) StreamEnabled() bool { return m.Settings != nil && m.Settings.Stream.ID != 0 }
