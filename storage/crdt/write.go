package crdt

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// The functions of this file return the metadata of a local write with the version v. That must be
// at least two ticks after the old state's version, or one tick for Expire.

// Rules selects what a local write records. The zero value is the rules of cluster version 10.
type Rules struct {
	// Revised selects the rules of cluster version 11, which every region must be able to read.
	Revised bool
	// ExpiredValues makes an expiry record the value of the TTL attribute, which every region must be able
	// to read. It needs cluster version 12.
	ExpiredValues bool
	// Writer must differ between any two histories of a region that can result from a disk rollback.
	Writer uint64
	// Round is the first GC round that begins after the write. Stable is the last one whose preceding
	// writes, and all that were concurrent with them, have reached all regions. Both require Revised.
	Round, Stable uint64
}

// defaultWriterBit tells the two writers of a term apart.
const defaultWriterBit = 1 << 63

// writerOf returns the writer of the sum that an increment extends. A mere default value has a sum of
// its own, or it would return with a later increment after a concurrent removal.
func (r Rules) writerOf(c *Change) uint64 {
	if !r.Revised {
		return 0
	}
	writer := r.Writer
	if c.Delta.IsZero() && !c.Initial.IsZero() {
		writer ^= defaultWriterBit
	}
	return min(writer, foldedWriter-1)
}

// advance returns the metadata of s as the start of a write, which may create the item.
func (s *State) advance(v hlc.Version, r Rules, creates bool, memory *arena) (metadata, error) {
	m, err := s.decode(memory)
	if m.newest = v; creates || !r.Revised {
		m.created = v
	}
	if r.Revised {
		m.leaders = joinLeaders(m.leaders, []leader{{r.Writer & leaderIDMask, v}}, m.since, memory)
	}
	return m, err
}

// Update returns the metadata after an update that has turned the old item into next.
func (s *State) Update(v hlc.Version, r Rules, changes []Change, next item.Encoded) ([]byte, error) {
	memory := newArena()
	defer memory.release()
	m, err := s.advance(v, r, s.Item == nil, memory)
	if err != nil {
		return nil, err
	}
	if m.hidden != nil {
		m.replace(hlc.Version{Time: s.Version.Time.Next(), Region: v.Region})
	}
	for i := range changes {
		c := &changes[i]
		a := m.list([]byte(c.Name))
		if c.Kind != Increment || !a.increment(v, r, c, valueOf(s.Item, c.Name), valueOf(next, c.Name)) {
			a.assign(v)
			a.key, a.modified = c.Kind == Key, c.Kind == Modify
		}
	}
	// Long metadata cannot wait for the next writer, because it may keep this one's updates from fitting.
	if _, begins := m.countSums(v); r.Revised && (begins || len(s.Metadata) > limits.MaxWrittenMetadataBytes) {
		for i := range m.attributes {
			m.attributes[i].fold(v, r.Stable, len(s.Metadata))
		}
	}
	for {
		if b := m.encodeWritten(r, next); b != nil {
			return b, nil
		}
		if !m.compact(v, r) {
			return s.Replace(v, r, next)
		}
	}
}

// Admits reports whether an update leaves room for the sums, which it could otherwise only drop.
// Update does not insist on that, because a prepared transaction must commit.
func (s *State) Admits(v hlc.Version, r Rules, changes []Change, next item.Encoded) (bool, error) {
	b, err := s.Update(v, r, changes, next)
	if b == nil {
		return false, err
	}
	m, err := decodeMetadata(b, v, nil)
	n, begins := m.countSums(v)
	return !begins || n <= MaxRegionSums, err
}

// encodeWritten returns the encoding of m, or nil if that is too long for a client's write of next.
func (m *metadata) encodeWritten(r Rules, next item.Encoded) []byte {
	b, sumBytes := m.encodeCounting()
	if len(b) <= limits.MaxWrittenMetadataBytes || r.Revised && len(b)-sumBytes <= limits.MaxWrittenMetadataBytes && m.fits(b, next) {
		return b
	}
	return nil
}

func valueOf(it item.Encoded, name string) (v item.Value) {
	if it != nil {
		v, _, _ = it.Attribute(name) // the update has decoded both items
	}
	return v
}

// compact raises the base over the older half of the listed attributes, except counters and those
// written at v. A concurrent write from before the new base then loses. It reports false if there are none.
func (m *metadata) compact(v hlc.Version, r Rules) bool {
	var versions []hlc.Version
	for _, a := range m.attributes {
		if len(a.sums) == 0 && a.version != v {
			versions = append(versions, a.version)
		}
	}
	if len(versions) == 0 {
		return false
	}
	slices.SortFunc(versions, hlc.Version.Compare)
	m.base = newer(m.base, versions[len(versions)/2])
	m.created, m.compacted = newer(m.created, m.base), m.compacted || r.Revised
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return len(a.sums) == 0 && !a.version.Newer(m.base) })
	return true
}

// Replace returns the metadata after a put of next, or a deletion if that is nil, with which later
// increments of other regions still count. It is nil if that would be too long.
func (s *State) Replace(v hlc.Version, r Rules, next item.Encoded) ([]byte, error) {
	m, err := s.advance(v, r, next != nil, nil)
	if err != nil {
		return nil, err
	}
	m.replace(v)
	return m.encodeWritten(r, next), nil
}

func (m *metadata) replace(v hlc.Version) {
	m.base, m.compacted, m.hidden = v, false, nil
	m.forgetDeletedCreation()
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return len(a.sums) == 0 })
	for i := range m.attributes {
		m.attributes[i].assign(v)
	}
}

// forgetDeletedCreation clears created if the base is newer, which is then a deletion.
func (m *metadata) forgetDeletedCreation() {
	if m.base.Newer(m.created) {
		m.created = hlc.Version{}
	}
}

// Expire returns the metadata after TTL has deleted the item because of the named attribute.
func (s *State) Expire(v hlc.Version, r Rules, name string) ([]byte, error) {
	m, err := s.advance(v, r, false, nil)
	if err != nil {
		return nil, err
	}
	ttl := m.list([]byte(name))
	ttl.expiry, ttl.expiredValue, m.hidden = v, item.Number{}, s.Item
	if r.ExpiredValues {
		ttl.expiredValue = valueOf(s.Item, name).Number()
	}
	if b := m.encode(); m.fits(b, nil) {
		return b, nil
	}
	return nil, nil
}

// Renew returns the metadata once the writes of v's region after a time have been moved back to v.
// It is nil if the state has such a write of another region, whose order against these is then lost.
func (s *State) Renew(v hlc.Version, after hlc.Timestamp) ([]byte, error) {
	m, err := s.decode(nil)
	if err != nil || m.since.Time > after {
		return nil, err
	}
	foreign := false
	move := func(w *hlc.Version, to hlc.Timestamp) {
		if w.Time > after {
			w.Time, foreign = to, foreign || w.Region != v.Region
		}
	}
	// Base values move to the tick before v, so that the sums on them still count.
	move(&m.base, v.Time-1)
	if m.newest = v; m.created == s.Version {
		m.created = v
	} else {
		move(&m.created, v.Time-1)
	}
	for i := range m.attributes {
		a := &m.attributes[i]
		for j := range a.sums {
			sum, to := &a.sums[j], v.Time
			if sum.folded() && max(sum.last.Time, sum.basis.Time) > after {
				return nil, nil // moved back, it would cover the sums that follow it
			}
			if !sum.last.Newer(a.version) {
				to--
			}
			move(&sum.last, to)
			sum.first, sum.resetAt = min(sum.first, sum.last.Time), min(sum.resetAt, sum.last.Time)
		}
		move(&a.version, v.Time-1)
		move(&a.expiry, v.Time)
	}
	for i := range m.leaders {
		move(&m.leaders[i].last, v.Time)
	}
	slices.SortFunc(m.leaders, leader.compare)
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return m.implied(&a) })
	b := m.encode()
	if _, err := decodeMetadata(b, v, nil); err != nil || foreign {
		return nil, nil // an error means that an earlier write is newer than v
	}
	return b, nil
}

func newer(v, w hlc.Version) hlc.Version {
	if w.Newer(v) {
		return w
	}
	return v
}
