package command

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Settings holds the table settings that a partition needs to execute commands.
type Settings struct {
	// Epoch is the version of a table's settings. A partition ignores settings that are older than its own.
	Epoch uint64
	// TTLAttribute is the name of the TTL attribute. It is empty if TTL is disabled.
	TTLAttribute string
	// Indexes lists the secondary indexes that the partition maintains.
	Indexes []index.Definition
	// Stream is the table's stream. Its ID is 0 if there is none.
	Stream StreamSettings
	// ConflictRetentionMillis is the retention of conflict records, or 0 for schema.ConflictRetention.
	ConflictRetentionMillis int64
	// ConflictLimit is how many conflict records are kept, 0 for schema.DefaultConflictLimit. It is of VersionConflictLimit.
	ConflictLimit uint64
	// MergeAttributes says that updates record which attributes they write, and Counters names those
	// whose increments are summed. Both are of VersionAttributeMerge.
	MergeAttributes bool
	Counters        []string
	// RevisedMerge says that all regions of the table can read the merge metadata of VersionRevisedMerge.
	RevisedMerge bool
	// ExpiredValues says the same of VersionExpiredValues.
	ExpiredValues bool
	// Vectors are the table's vector indexes. They are of VersionVectorIndexes.
	Vectors []index.Vector
	// Backfilled means that the backfill is complete: the partition has recorded the TTL times and index entries of all
	// its items, including those that predate the settings.
	Backfilled bool
	// Backfill is the position of the backfill until then. It is of VersionBackfillPositions.
	Backfill BackfillPosition
}

// StreamSettings describe a stream.
type StreamSettings struct {
	// ID distinguishes the stream from the table's earlier ones.
	ID   uint64
	View StreamView
	// RetentionMillis is how long events are kept, 0 for schema.StreamRetention.
	RetentionMillis int64
}

// StreamView selects the item images in a stream's records. Its values are stored, so bits may only be added.
type StreamView uint8

// The images.
const (
	ViewKeys StreamView = 0
	ViewNew  StreamView = 1
	ViewOld  StreamView = 2
	ViewBoth            = ViewNew | ViewOld
)

// HasNew and HasOld report whether events have the new and the old image.
func (v StreamView) HasNew() bool { return v&ViewNew != 0 }
func (v StreamView) HasOld() bool { return v&ViewOld != 0 }

// Append appends the encoding of s, as in a command:
//
//	epoch    uvarint
//	noted    u8      0, 1, or 2 and a position: uvarint length and key, done u8, items uvarint
//	expiry   uvarint length, bytes
//	indexes  uvarint count, then for each: id uvarint, flags u8, name, partition and
//	         sort attributes, each a uvarint count and for each attribute its kind u8 and name,
//	         and, if flagged, a uvarint count of names that it shows
//	stream   id uvarint, view u8, and, if that has settingsKeep, two uvarints of milliseconds,
//	         and, if it has settingsConflictLimit, a uvarint
//	counters uvarint count and names, if the view has settingsMerge
//	vectors  uvarint count and definitions as AppendVector writes them, if the view has settingsVectors
func (s *Settings) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, s.Epoch)
	dst = codec.AppendBytes(s.appendBackfill(dst), s.TTLAttribute)
	dst = binary.AppendUvarint(dst, uint64(len(s.Indexes)))
	for _, d := range s.Indexes {
		dst = append(binary.AppendUvarint(dst, uint64(d.ID)), indexFlags(&d))
		dst = codec.AppendBytes(dst, d.Name)
		dst = appendAttributes(appendAttributes(dst, d.Partition), d.Sort)
		if d.Projected != nil {
			dst = binary.AppendUvarint(dst, uint64(len(d.Projected)))
			for _, name := range d.Projected {
				dst = codec.AppendBytes(dst, name)
			}
		}
	}
	dst = binary.AppendUvarint(dst, s.Stream.ID)
	view := len(dst)
	dst = append(dst, byte(s.Stream.View))
	if s.keeps() {
		dst[view] |= settingsKeep
		dst = codec.AppendUvarints(dst, uint64(s.Stream.RetentionMillis), uint64(s.ConflictRetentionMillis))
	}
	if s.ConflictLimit != 0 {
		dst[view] |= settingsConflictLimit
		dst = binary.AppendUvarint(dst, s.ConflictLimit)
	}
	if s.MergeAttributes {
		dst[view] |= settingsMerge
		dst = binary.AppendUvarint(dst, uint64(len(s.Counters)))
		for _, name := range s.Counters {
			dst = codec.AppendBytes(dst, name)
		}
	}
	if s.RevisedMerge {
		dst[view] |= settingsRevisedMerge
	}
	if s.ExpiredValues {
		dst[view] |= settingsExpiredValues
	}
	if len(s.Vectors) > 0 {
		dst[view] |= settingsVectors
		dst = binary.AppendUvarint(dst, uint64(len(s.Vectors)))
		for i := range s.Vectors {
			dst = AppendVector(dst, &s.Vectors[i])
		}
	}
	return dst
}

// settingsKeep is a flag in the view byte: the retention of stream records and of conflict records follows.
const settingsKeep = 1 << 7

// settingsConflictLimit is a flag in the view byte: ConflictLimit follows.
const settingsConflictLimit = 1 << 6

// settingsMerge is a flag in the view byte: MergeAttributes is set, and Counters follows.
const settingsMerge = 1 << 5

// settingsVectors is a flag in the view byte: Vectors follows.
const settingsVectors = 1 << 4

// settingsRevisedMerge is a flag in the view byte: RevisedMerge is set.
const settingsRevisedMerge = 1 << 3

// settingsExpiredValues is a flag in the view byte: ExpiredValues is set.
const settingsExpiredValues = 1 << 2

// keeps reports whether the settings specify a retention.
func (s *Settings) keeps() bool {
	return s.Stream.RetentionMillis != 0 || s.ConflictRetentionMillis != 0
}

// Flags of an index. All but the first are of VersionIndexCounts, and indexPartitioned is of VersionPartitionedIndexes.
const (
	indexBuilding = 1 << iota
	indexLocal
	indexProjectsAll
	indexProjected
	indexPartitioned
	indexFlagsKnown = 1<<iota - 1
)

func indexFlags(d *index.Definition) (flags byte) {
	for i, set := range [...]bool{d.Building, d.Local, d.ProjectsAll, d.Projected != nil, d.Partitioned} {
		if set {
			flags |= 1 << i
		}
	}
	return flags
}

// At returns s, restricted to what a cluster version supports.
func (s Settings) At(clusterVersion ClusterVersion) Settings {
	if clusterVersion < VersionBackfillPositions {
		s.Backfill = BackfillPosition{}
	}
	if clusterVersion < VersionExpiredValues {
		s.ExpiredValues = false
	}
	if clusterVersion < VersionRevisedMerge {
		s.RevisedMerge = false
	}
	if clusterVersion < max(VersionAttributeMerge, VersionVectorIndexes) {
		s.MergeAttributes, s.Counters, s.Vectors = false, nil, nil
	}
	if clusterVersion < VersionConflictLimit {
		s.ConflictLimit = 0
	}
	if clusterVersion < VersionCustomRetention {
		s.Stream.RetentionMillis, s.ConflictRetentionMillis = 0, 0
	}
	if clusterVersion < VersionIndexCounts {
		s.Indexes = slices.Clone(s.Indexes)
		for i := range s.Indexes {
			s.Indexes[i].Local, s.Indexes[i].ProjectsAll, s.Indexes[i].Projected = false, false, nil
		}
	}
	return s
}

// RequiredVersion returns the lowest cluster version that supports these settings.
func (s *Settings) RequiredVersion() ClusterVersion {
	switch {
	case s.HasBackfillPosition():
		return VersionBackfillPositions
	case s.ExpiredValues:
		return VersionExpiredValues
	case s.RevisedMerge:
		return VersionRevisedMerge
	case s.MergeAttributes || len(s.Vectors) > 0:
		return max(VersionAttributeMerge, VersionVectorIndexes)
	case s.ConflictLimit != 0:
		return VersionConflictLimit
	case slices.ContainsFunc(s.Indexes, func(d index.Definition) bool { return d.Partitioned }):
		return VersionPartitionedIndexes
	case s.keeps():
		return VersionCustomRetention
	case slices.ContainsFunc(s.Indexes, func(d index.Definition) bool { return indexFlags(&d) > indexBuilding }):
		return VersionIndexCounts
	default:
		return VersionTableSettings
	}
}

// settingsVersion returns the cluster version that an encoded Configure requires.
func settingsVersion(b []byte) ClusterVersion {
	var c Command
	r := codec.Reader{Rest: b}
	readCommand(&r, &c, false, false)
	return c.Settings.RequiredVersion()
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func appendAttributes(dst []byte, attrs []schema.KeyAttribute) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(attrs)))
	for _, a := range attrs {
		dst = codec.AppendBytes(append(dst, byte(a.Kind)), a.Name)
	}
	return dst
}

// maxIndexes bounds the indexes of a table, and the attributes of a key.
const maxIndexes = 1 << 10

// ReadSettings reads what Append wrote.
func ReadSettings(r *codec.Reader) Settings {
	s := Settings{Epoch: r.Uvarint()}
	s.readBackfill(r)
	s.TTLAttribute = string(r.Bytes())
	for range readCount(r) {
		id, flags := uint16(r.Uvarint()), r.Byte()
		if flags > indexFlagsKnown {
			r.Fail("unknown flags of an index")
		}
		d := index.Definition{
			ID: id, Building: flags&indexBuilding != 0, Local: flags&indexLocal != 0, ProjectsAll: flags&indexProjectsAll != 0,
			Name: string(r.Bytes()), Partition: readAttributes(r), Sort: readAttributes(r),
		}
		d.Partitioned = flags&indexPartitioned != 0
		if flags&indexProjected != 0 {
			d.Projected = []string{}
			for range readCount(r) {
				d.Projected = append(d.Projected, string(r.Bytes()))
			}
		}
		s.Indexes = append(s.Indexes, d)
	}
	s.Stream = StreamSettings{ID: r.Uvarint(), View: StreamView(r.Byte())}
	if s.Stream.View&settingsKeep != 0 {
		s.Stream.View &^= settingsKeep
		s.Stream.RetentionMillis, s.ConflictRetentionMillis = int64(r.Uvarint()), int64(r.Uvarint())
	}
	if s.Stream.View&settingsConflictLimit != 0 {
		s.Stream.View &^= settingsConflictLimit
		s.ConflictLimit = r.Uvarint()
	}
	if s.MergeAttributes = s.Stream.View&settingsMerge != 0; s.MergeAttributes {
		s.Stream.View &^= settingsMerge
		for range readCount(r) {
			s.Counters = append(s.Counters, string(r.Bytes()))
		}
	}
	s.RevisedMerge = s.Stream.View&settingsRevisedMerge != 0
	s.ExpiredValues = s.Stream.View&settingsExpiredValues != 0
	s.Stream.View &^= settingsRevisedMerge | settingsExpiredValues
	if s.Stream.View&settingsVectors != 0 {
		s.Stream.View &^= settingsVectors
		for range readCount(r) {
			s.Vectors = append(s.Vectors, ReadVector(r))
		}
		if s.Vectors == nil {
			r.Fail("no vector indexes")
		}
	}
	return s
}

func readBool(r *codec.Reader) bool {
	b := r.Byte()
	if b > 1 {
		r.Fail("neither true nor false")
	}
	return b == 1
}

func readCount(r *codec.Reader) uint64 {
	n := r.Uvarint()
	if n > maxIndexes {
		r.Fail("too many indexes")
		return 0
	}
	return n
}

func readAttributes(r *codec.Reader) []schema.KeyAttribute {
	var attrs []schema.KeyAttribute
	for range readCount(r) {
		attrs = append(attrs, schema.KeyAttribute{Kind: item.Kind(r.Byte()), Name: string(r.Bytes())})
	}
	return attrs
}
