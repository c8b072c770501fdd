package crdt

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/version"
)

// The functions of this file return the metadata of a local write with the version v. That must be
// at least two ticks after the old state's version, or one tick for Expire.

// ChangeKind says what an update does to an attribute. Kinds are stored in locks.
type ChangeKind uint8

// The kinds of change.
const (
	// Assign sets or removes the attribute.
	Assign ChangeKind = iota
	// Key confirms a key attribute.
	Key
	// Increment adds to a counter.
	Increment
)

// Change is what an update does to one top-level attribute.
type Change struct {
	Name string
	Kind ChangeKind
	// Delta is added to the counter, or to Initial if that is missing.
	Delta, Initial item.Number
}

// Update returns the metadata after an update that has turned the old item into next.
func (s *State) Update(v version.Version, changes []Change, next item.Encoded) ([]byte, error) {
	memory := newArena()
	defer memory.release()
	m, err := s.decode(memory)
	if err != nil {
		return nil, err
	}
	if m.expired != nil {
		m.replace(version.Version{Time: s.Version.Time.Next(), Region: v.Region})
	}
	for i := range changes {
		c := &changes[i]
		a := m.list([]byte(c.Name))
		if c.Kind != Increment || !a.increment(v, c, valueOf(s.Item, c.Name), valueOf(next, c.Name)) {
			a.assign(v)
			a.key = c.Kind == Key
		}
	}
	for {
		if b := m.encode(); b != nil && len(b) <= limits.MaxWrittenMetadataBytes {
			return b, nil
		}
		if !m.compact(v) {
			return s.Replace(v)
		}
	}
}

func valueOf(it item.Encoded, name string) (v item.Value) {
	if it != nil {
		v, _, _ = it.Attribute(name) // the update has decoded both items
	}
	return v
}

// compact raises the base over the older half of the listed attributes, except counters and those
// written at v. A concurrent write from before the new base then loses. It reports false if there are none.
func (m *metadata) compact(v version.Version) bool {
	var versions []version.Version
	for _, a := range m.attributes {
		if len(a.sums) == 0 && a.version != v {
			versions = append(versions, a.version)
		}
	}
	if len(versions) == 0 {
		return false
	}
	slices.SortFunc(versions, version.Version.Compare)
	m.base = newer(m.base, versions[len(versions)/2])
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return len(a.sums) == 0 && !a.version.Newer(m.base) })
	return true
}

// Replace returns the metadata after a put or a deletion, with which later increments of other
// regions still count. It is nil if that would be too long.
func (s *State) Replace(v version.Version) ([]byte, error) {
	m, err := s.decode(nil)
	if err != nil {
		return nil, err
	}
	m.replace(v)
	if b := m.encode(); len(b) <= limits.MaxWrittenMetadataBytes {
		return b, nil
	}
	return nil, nil
}

func (m *metadata) replace(v version.Version) {
	m.base, m.expired = v, nil
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return len(a.sums) == 0 })
	for i := range m.attributes {
		m.attributes[i].assign(v)
	}
}

// Expire returns the metadata after TTL has deleted the item because of the named attribute.
func (s *State) Expire(v version.Version, name string) ([]byte, error) {
	m, err := s.decode(nil)
	if err != nil {
		return nil, err
	}
	m.list([]byte(name)).expiry, m.expired = v, s.Item
	if b := m.encode(); m.fits(b, nil) {
		return b, nil
	}
	return nil, nil
}

// Renew returns the metadata once the writes of v's region after a time have been moved back to v.
// It is nil if the state has such a write of another region, whose order against these is then lost.
func (s *State) Renew(v version.Version, after version.Timestamp) ([]byte, error) {
	m, err := s.decode(nil)
	if err != nil || m.since.Time > after {
		return nil, err
	}
	foreign := false
	move := func(w *version.Version, to version.Timestamp) {
		if w.Time > after {
			w.Time, foreign = to, foreign || w.Region != v.Region
		}
	}
	// Base values move to the tick before v, so that the sums on them still count.
	move(&m.base, v.Time-1)
	for i := range m.attributes {
		a := &m.attributes[i]
		for j := range a.sums {
			sum, to := &a.sums[j], v.Time
			if !sum.last.Newer(a.version) {
				to--
			}
			move(&sum.last, to)
			sum.first, sum.resetAt = min(sum.first, sum.last.Time), min(sum.resetAt, sum.last.Time)
		}
		move(&a.version, v.Time-1)
		move(&a.expiry, v.Time)
	}
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return m.implied(&a) })
	b := m.encode()
	if _, err := decodeMetadata(b, v, nil); err != nil || foreign {
		return nil, nil // an error means that an earlier write is newer than v
	}
	return b, nil
}

func newer(v, w version.Version) version.Version {
	if w.Newer(v) {
		return w
	}
	return v
}
