package ann

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"unsafe"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// formatVersion changes with any change of the records. An index of another version is rebuilt.
const formatVersion = 1

// The kinds of record, which follow the index's prefix in a key. The meta record sorts first, so
// that Destroy removes it first.
const (
	kindMeta    = 'a'
	kindGroup   = 'g' // + group
	kindHeader  = 'h' // + list
	kindLocator = 'k' // + entry key
	kindLabel   = 'l' // + group + filter + label + entry key
	kindRow     = 'r' // + list + entry key or child
)

const (
	maxLevel      = 16
	checksumBytes = 4
	// rowFixedBytes is the size of a row's value without its labels, code and checksum.
	rowFixedBytes = 40
)

// meta is the state of the whole index. Every commit writes it.
type meta struct {
	version  uint64 // counts commits
	lastList uint64

	entries, size, keyBytes, lists, groups uint64

	changes uint64 // writes to groups of several lists since the last sweep began
	// A sweep has yet to refine the lists in (sweepAfter, sweepLast].
	sweepAfter, sweepLast uint64

	labelBytes uint64 // of all label records; an extension
}

func (m *meta) fields(format *[4]uint64) []*uint64 {
	return []*uint64{&format[0], &format[1], &format[2], &format[3], &m.version, &m.lastList,
		&m.entries, &m.size, &m.keyBytes, &m.lists, &m.groups, &m.changes, &m.sweepAfter, &m.sweepLast, &m.labelBytes}
}

func (c Config) format() [4]uint64 {
	return [4]uint64{formatVersion, uint64(c.Dimensions), uint64(c.Filters), uint64(c.Metric)}
}

// group is the tree of the entries with one Entry.Group. A group without entries has no record.
type group struct {
	root, level, entries uint64
	ordered              uint64 // counts the entries with Entry.Ordered; an extension
}

func (g *group) fields() []*uint64 { return []*uint64{&g.root, &g.level, &g.entries, &g.ordered} }

// trimmed returns the stored fields of a record whose last field is an extension. That field is left out
// while it is 0, so that release 68a1ba69 can read the record.
func trimmed(fields []*uint64) []*uint64 {
	if last := len(fields) - 1; *fields[last] == 0 {
		return fields[:last]
	}
	return fields
}

// header describes a list, so that a write need not read the rows.
type header struct {
	group, level, rows uint64
	parent             uint64 // 0 for a root
	// maxNorm holds the bits of a float64. In a DotProduct index, no vector below the list is longer.
	maxNorm uint64
}

func (h *header) fields() []*uint64 {
	return []*uint64{&h.group, &h.level, &h.rows, &h.parent, &h.maxNorm}
}

// locator says where an entry is. Its list is 0 if there is no such entry.
type locator struct{ list, stamp, size uint64 }

func (l *locator) fields() []*uint64 { return []*uint64{&l.list, &l.stamp, &l.size} }

func corrupt(format string, args ...any) error {
	return storage.Errorf(storage.Corrupt, "vector index: "+format, args...)
}

// missing turns the absence of a record into damage.
func missing(err error, what string) error {
	if errors.Is(err, engine.ErrNotFound) {
		return corrupt("%s is missing", what)
	}
	return err
}

// key returns a new key with room for a short suffix.
func (x *Index) key(kind byte) []byte {
	return append(append(make([]byte, 0, len(x.prefix)+48), x.prefix...), kind)
}

func (x *Index) numberedKey(kind byte, n uint64) []byte {
	return binary.BigEndian.AppendUint64(x.key(kind), n)
}

func (x *Index) locatorKey(key string) []byte { return append(x.key(kindLocator), key...) }

func (x *Index) rowKey(list uint64, key string) []byte {
	return append(x.numberedKey(kindRow, list), key...)
}

func childKey(list uint64) string { return string(binary.BigEndian.AppendUint64(nil, list)) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(key, body []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, body)
}

func appendChecksum(key, body []byte) []byte {
	return binary.LittleEndian.AppendUint32(body, checksum(key, body))
}

// checkValue verifies the checksum of a value, and that size bytes precede it.
func checkValue(key, value []byte, size int) error {
	if len(value) != size+checksumBytes || binary.LittleEndian.Uint32(value[size:]) != checksum(key, value[:size]) {
		return corrupt("a record is damaged or has an unknown format")
	}
	return nil
}

func encodeFields(buf, key []byte, fields []*uint64) []byte {
	buf = buf[:0]
	for _, f := range fields {
		buf = binary.LittleEndian.AppendUint64(buf, *f)
	}
	return appendChecksum(key, buf)
}

func decodeFields(key, value []byte, fields []*uint64) error {
	if err := checkValue(key, value, 8*len(fields)); err != nil {
		return err
	}
	for i, f := range fields {
		*f = binary.LittleEndian.Uint64(value[8*i:])
	}
	return nil
}

func codeBytes(code []int8) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(code))), len(code))
}

func encodeRow(buf, key []byte, r *row) []byte {
	le := binary.LittleEndian
	if r.child == 0 {
		buf = le.AppendUint64(le.AppendUint64(buf[:0], r.stamp), uint64(r.size))
	} else {
		buf = le.AppendUint64(le.AppendUint64(buf[:0], r.child), math.Float64bits(r.maxNorm))
	}
	for _, f := range [...]float32{r.offset, r.scale, r.err} {
		buf = le.AppendUint32(buf, math.Float32bits(f))
	}
	buf = le.AppendUint64(le.AppendUint32(buf, uint32(r.sum)), math.Float64bits(r.square))
	for _, label := range r.labels {
		if r.ordered {
			buf = le.AppendUint64(buf, label)
		} else {
			buf = le.AppendUint32(buf, uint32(label))
		}
	}
	return appendChecksum(key, append(buf, codeBytes(r.code)...))
}

// decodeRow fills r, whose labels and code have the right lengths, except for its key.
func decodeRow(key, value []byte, level int, r *row) error {
	width := 4 // of a label; the row's length tells it
	if r.ordered = len(value) > rowFixedBytes+width*len(r.labels)+len(r.code)+checksumBytes; r.ordered {
		width = 8
	}
	if err := checkValue(key, value, rowFixedBytes+width*len(r.labels)+len(r.code)); err != nil {
		return err
	}
	le := binary.LittleEndian
	if level == 0 {
		r.stamp, r.size = le.Uint64(value), int32(le.Uint64(value[8:]))
	} else {
		r.child, r.maxNorm = le.Uint64(value), math.Float64frombits(le.Uint64(value[8:]))
	}
	r.scalars = scalars{
		offset: math.Float32frombits(le.Uint32(value[16:])),
		scale:  math.Float32frombits(le.Uint32(value[20:])),
		err:    math.Float32frombits(le.Uint32(value[24:])),
		sum:    int32(le.Uint32(value[28:])),
		square: math.Float64frombits(le.Uint64(value[32:])),
	}
	for i := range r.labels {
		if label := value[rowFixedBytes+width*i:]; width == 8 {
			r.labels[i] = le.Uint64(label)
		} else {
			r.labels[i] = uint64(le.Uint32(label))
		}
	}
	copy(codeBytes(r.code), value[rowFixedBytes+width*len(r.labels):])
	return nil
}

// storedBytes is the size of all keys and values of an index with the state m. It counts 32 bits for each label of a row,
// and no extensions.
func (x *Index) storedBytes(m *meta) int64 {
	record := func(keyBytes, valueBytes int) uint64 {
		return uint64(len(x.prefix) + 1 + keyBytes + valueBytes + checksumBytes)
	}
	rowBytes := rowFixedBytes + x.config.Dimensions
	return int64(record(0, 8*len(m.fields(new([4]uint64)))-8) +
		m.groups*record(8, 8*len(new(group).fields())-8) +
		m.lists*record(8, 8*len(new(header).fields())) +
		(m.lists-m.groups)*record(16, rowBytes) +
		m.entries*(record(8, rowBytes+4*x.config.Filters)+record(0, 8*len(new(locator).fields()))) +
		2*m.keyBytes + m.labelBytes)
}
