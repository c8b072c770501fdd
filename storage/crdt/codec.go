package crdt

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Metadata is encoded as:
//
//	metadata   flags u8, base, since, created if revised and not deleted, uvarint count, attributes,
//	           then if flagged: uvarint count and leaders, the hidden item
//	leader     last, uvarint id
//	attribute  name, flags u8, version, then if flagged: value, expiry, expired value, uvarint count and sums
//	sum        flags u8, last, first u64, total, then if flagged: initial, resetAt u64 and resetTotal,
//	           uvarint round, writer u64; the basis and a checksum u64 follow foldedWriter
//	version    time u64, uvarint number of the region; the name follows the first use of a number
//
// Names follow their length, and numbers are values of package item. Equal metadata has equal bytes,
// so flagRevised is set only if the format of cluster version 10 cannot express it.
const (
	flagHidden = 1 << iota
	flagEmptyBase
	flagRevised
	flagDeleted       // only with flagRevised
	flagCompacted     // only with flagRevised
	flagLeaders       // only with flagRevised
	flagExpiredValues // an attribute has flagExpiredValue
	metadataFlags     = 1<<iota - 1
)

const (
	flagKey = 1 << iota
	flagSummed
	flagValue
	flagExpiry
	flagSums
	flagModified     // only with flagRevised
	flagExpiredValue // only with flagExpiry and flagExpiredValues
	attributeFlags   = 1<<iota - 1
)

const (
	flagInitial = 1 << iota
	flagReset
	flagWriter // only with flagRevised
	flagRound  // only with flagRevised
	sumFlags   = 1<<iota - 1
)

// maxRegions bounds the cost of looking up a region's number.
const maxRegions = 256

func malformed(how string) error { return storage.Errorf(storage.Corrupt, "merge metadata: %s", how) }

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

type encoder struct {
	buf     []byte
	regions []string
	// sumBytes is how much of buf the sums take.
	sumBytes int
}

// encode returns the encoding of m, or nil if it names more than maxRegions.
func (m *metadata) encode() []byte {
	b, _ := m.encodeCounting()
	return b
}

// encodeCounting is encode, and also returns how many bytes the sums take.
func (m *metadata) encodeCounting() (b []byte, sumBytes int) {
	var regions [8]string
	e := encoder{buf: make([]byte, 0, 64+48*len(m.attributes)+16*len(m.leaders)+len(m.hidden)), regions: regions[:0]}
	e.buf = append(e.buf, flagIf(m.hidden != nil, flagHidden)|flagIf(m.emptyBase, flagEmptyBase)|flagIf(m.compacted, flagCompacted))
	e.version(m.base)
	e.version(m.since)
	switch {
	case !m.revised():
	case m.created.IsZero():
		e.buf[0] |= flagRevised | flagDeleted
	default:
		e.buf[0] |= flagRevised
		e.version(m.created)
	}
	e.buf = binary.AppendUvarint(e.buf, uint64(len(m.attributes)))
	for i := range m.attributes {
		e.attribute(&m.attributes[i])
	}
	if len(m.leaders) > 0 {
		e.buf[0] |= flagLeaders
		e.leaders(m.leaders)
	}
	if len(e.regions) > maxRegions {
		return nil, 0
	}
	return append(e.buf, m.hidden...), e.sumBytes
}

// revised reports whether the encoding of m needs flagRevised.
func (m *metadata) revised() bool {
	return m.created != m.newest || m.compacted || len(m.leaders) > 0 || slices.ContainsFunc(m.attributes, func(a attribute) bool {
		return a.modified || slices.ContainsFunc(a.sums, func(s sum) bool { return s.writer != 0 || s.round != 0 })
	})
}

// fits reports whether the encoding of m may be stored beside an item.
func (m *metadata) fits(encoded []byte, it item.Encoded) bool {
	return encoded != nil && len(encoded)-len(m.hidden) <= limits.MaxMetadataBytes && len(encoded)+len(it) <= limits.MaxStateBytes
}

func (e *encoder) attribute(a *attribute) {
	flags := flagIf(a.key, flagKey) | flagIf(a.summed, flagSummed) | flagIf(a.summed && a.value != nil, flagValue) |
		flagIf(!a.expiry.IsZero(), flagExpiry) | flagIf(len(a.sums) > 0, flagSums) | flagIf(a.modified, flagModified) |
		flagIf(!a.expiredValue.IsZero(), flagExpiredValue)
	e.buf = append(codec.AppendBytes(e.buf, a.name), flags)
	e.version(a.version)
	if flags&flagValue != 0 {
		e.buf = append(e.buf, a.value...)
	}
	if flags&flagExpiry != 0 {
		e.version(a.expiry)
	}
	if flags&flagExpiredValue != 0 {
		e.buf[0] |= flagExpiredValues
		e.buf = item.AppendValue(e.buf, item.Num(a.expiredValue))
	}
	if flags&flagSums != 0 {
		e.buf = binary.AppendUvarint(e.buf, uint64(len(a.sums)))
	}
	start := len(e.buf)
	for _, s := range a.sums {
		e.buf = append(e.buf, flagIf(!s.initial.IsZero(), flagInitial)|flagIf(s.resetAt != 0, flagReset)|
			flagIf(s.writer != 0, flagWriter)|flagIf(s.round != 0, flagRound))
		e.version(s.last)
		e.buf = item.AppendValue(binary.BigEndian.AppendUint64(e.buf, uint64(s.first)), item.Num(s.total))
		if !s.initial.IsZero() {
			e.buf = item.AppendValue(e.buf, item.Num(s.initial))
		}
		if s.resetAt != 0 {
			e.buf = item.AppendValue(binary.BigEndian.AppendUint64(e.buf, uint64(s.resetAt)), item.Num(s.resetTotal))
		}
		if s.round != 0 {
			e.buf = binary.AppendUvarint(e.buf, s.round)
		}
		if s.writer != 0 {
			e.buf = binary.BigEndian.AppendUint64(e.buf, s.writer)
		}
		if s.folded() {
			e.version(s.basis)
			e.buf = binary.BigEndian.AppendUint64(e.buf, s.parts)
		}
	}
	e.sumBytes += len(e.buf) - start
}

func (e *encoder) leaders(list []leader) {
	e.buf = binary.AppendUvarint(e.buf, uint64(len(list)))
	for _, l := range list {
		e.version(l.last)
		e.buf = binary.AppendUvarint(e.buf, l.id)
	}
}

func (e *encoder) version(v hlc.Version) {
	e.buf = binary.BigEndian.AppendUint64(e.buf, uint64(v.Time))
	if i := slices.Index(e.regions, v.Region); i >= 0 {
		e.buf = binary.AppendUvarint(e.buf, uint64(i))
		return
	}
	e.buf = codec.AppendBytes(binary.AppendUvarint(e.buf, uint64(len(e.regions))), v.Region)
	e.regions = append(e.regions, v.Region)
}

type decoder struct {
	codec.Reader
	regions []string
	newest  hlc.Version
	memory  *arena
	// revised and expiredValues are the flags of the metadata that permit others.
	revised, expiredValues bool
}

// decodeMetadata decodes the metadata of a state with the version newest. The result shares memory with b.
func decodeMetadata(b []byte, newest hlc.Version, memory *arena) (metadata, error) {
	var regions [8]string
	d := decoder{Reader: codec.Reader{Rest: b}, regions: regions[:0], newest: newest, memory: memory}
	d.revised = len(b) > 0 && b[0]&flagRevised != 0
	flags := d.flags(metadataFlags, flagDeleted|flagCompacted|flagLeaders)
	m := metadata{newest: newest, created: newest, base: d.version(), since: d.version(), emptyBase: flags&flagEmptyBase != 0}
	m.compacted, d.expiredValues = flags&flagCompacted != 0, flags&flagExpiredValues != 0
	if flags&flagDeleted != 0 {
		m.created = hlc.Version{}
	} else if d.revised {
		m.created = d.version()
	}
	if m.since.Newer(m.base) || m.since == newest {
		d.Fail("invalid base")
	}
	count := d.Uvarint()
	m.attributes = memory.makeAttributes(int(min(count, 64)) + 2)
	for ; count > 0 && !d.Failed(); count-- {
		a := d.attribute()
		if n := len(m.attributes); n > 0 && bytes.Compare(m.attributes[n-1].name, a.name) >= 0 {
			d.Fail("attributes out of order")
		}
		m.attributes = append(m.attributes, a)
	}
	if flags&flagLeaders != 0 {
		m.leaders = d.leaders()
	}
	if flags&flagHidden != 0 {
		if m.hidden, d.Rest = d.Rest, nil; len(m.hidden) == 0 {
			d.Fail("no hidden item")
		}
	}
	return m, d.End("merge metadata")
}

// flags reads a byte of known flags, some of which are only valid in revised metadata.
func (d *decoder) flags(known, revised byte) byte {
	flags := d.Byte()
	if flags&^known != 0 || flags&revised != 0 && !d.revised {
		d.Fail("unknown flags")
	}
	return flags
}

func (d *decoder) attribute() attribute {
	name, flags := d.Bytes(), d.flags(attributeFlags, flagModified)
	a := attribute{name: name, version: d.version(), key: flags&flagKey != 0, summed: flags&flagSummed != 0, modified: flags&flagModified != 0}
	if flags&flagValue != 0 {
		a.value, _ = d.number()
	}
	if flags&flagExpiry != 0 {
		a.expiry = d.version()
	}
	if flags&flagExpiredValue != 0 {
		if _, a.expiredValue = d.number(); !d.expiredValues || a.expiry.IsZero() {
			d.Fail("unexpected expired value")
		}
	}
	if flags&flagSums == 0 {
		return a
	}
	count := d.Uvarint()
	for a.sums = d.memory.makeSums(int(min(count, 8))); count > 0 && !d.Failed(); count-- {
		flags := d.flags(sumFlags, flagWriter|flagRound)
		s := sum{last: d.version(), first: hlc.Timestamp(d.Uint64())}
		_, s.total = d.number()
		if flags&flagInitial != 0 {
			_, s.initial = d.number()
		}
		if flags&flagReset != 0 {
			s.resetAt = hlc.Timestamp(d.Uint64())
			_, s.resetTotal = d.number()
		}
		if flags&flagRound != 0 {
			s.round = d.Uvarint()
		}
		if flags&flagWriter != 0 {
			s.writer = d.Uint64()
		}
		if s.folded() {
			s.basis, s.parts = d.version(), d.Uint64()
		}
		if n := len(a.sums); max(s.first, s.resetAt) > s.last.Time || n > 0 && a.sums[n-1].id().compare(s.id()) >= 0 {
			d.Fail("invalid sum")
		}
		a.sums = append(a.sums, s)
	}
	return a
}

func (d *decoder) leaders() []leader {
	count := d.Uvarint()
	list := d.memory.makeLeaders(int(min(count, 3*maxLeaders)))
	for ; count > 0 && !d.Failed(); count-- {
		l := leader{last: d.version(), id: d.Uvarint()}
		if n := len(list); l.last.Time == 0 || n > 0 && list[n-1].compare(l) >= 0 || n >= maxLeaders && list[n-maxLeaders].last.Region == l.last.Region {
			d.Fail("invalid leader")
		}
		list = append(list, l)
	}
	return list
}

func (d *decoder) number() (item.Raw, item.Number) {
	if length, err := item.ValueLength(d.Rest); err == nil && item.Raw(d.Rest).Kind() == item.N {
		raw := item.Raw(d.Take(uint64(length)))
		if n, err := raw.Number(); err == nil {
			return raw, n
		}
	}
	d.Fail("invalid number")
	return nil, item.Number{}
}

func (d *decoder) version() hlc.Version {
	v, i := hlc.Version{Time: hlc.Timestamp(d.Uint64())}, d.Uvarint()
	if i == uint64(len(d.regions)) && i < maxRegions {
		d.regions = append(d.regions, d.memory.region(d.Bytes()))
	}
	if i >= uint64(len(d.regions)) {
		d.Fail("unknown region")
		return hlc.Version{}
	}
	if v.Region = d.regions[i]; v.Newer(d.newest) {
		d.Fail("a version is newer than its state")
	}
	return v
}

// AppendChanges appends the encoding of an update's changes, which a transaction keeps in its lock.
func AppendChanges(dst []byte, changes []Change) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(changes)))
	for _, c := range changes {
		if dst = append(codec.AppendBytes(dst, c.Name), byte(c.Kind)); c.Kind == Increment {
			dst = item.AppendValue(item.AppendValue(dst, item.Num(c.Delta)), item.Num(c.Initial))
		}
	}
	return dst
}

// ReadChanges reads what AppendChanges wrote.
func ReadChanges(r *codec.Reader) (changes []Change) {
	d := decoder{Reader: *r}
	for count := d.Uvarint(); count > 0 && !d.Failed(); count-- {
		c := Change{Name: string(d.Bytes()), Kind: ChangeKind(d.Byte())}
		if c.Kind == Increment {
			_, c.Delta = d.number()
			_, c.Initial = d.number()
		} else if c.Kind > Modify {
			d.Fail("unknown change")
		}
		changes = append(changes, c)
	}
	*r = d.Reader
	return changes
}
