// Package crdt implements attribute-level merge: it resolves conflicts between concurrent writes to an
// item in different regions, attribute by attribute.
//
// Regions exchange states, not operations, so Join is commutative, associative and idempotent.
// Each top-level attribute is a last-writer-wins register. A counter also has one running sum per
// writer. docs/design/attribute-merge.md explains the rules.
package crdt

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// State is what a region stores under a key. The zero State has never been written.
type State struct {
	// Version is the newest write that the state includes. Saw has the newest of each other region.
	Version hlc.Version
	Saw     []byte
	// Item is nil if the item is deleted or has expired.
	Item item.Encoded
	// Metadata is nil if the newest write replaced everything, as it does under last-writer-wins.
	Metadata []byte
}

// metadata is the decoded form of State.Metadata.
type metadata struct {
	// newest is the state's version. It is not encoded.
	newest hlc.Version
	// created is the newest write that has made a whole item: a put, or an update of a missing item.
	// It is zero if a deletion is newer. Without Rules.Revised, every write with metadata counts as one.
	created hlc.Version
	// base is the version of every attribute that is not listed, present or not.
	base hlc.Version
	// compacted says that base is not a put or deletion, but stands for older writes of any region.
	// It is recorded only with Rules.Revised.
	compacted bool
	// since is the newest write that replaced the item without recording the sums that it saw. A sum
	// that began earlier may be part of that write's item already, so it is void.
	since      hlc.Version
	attributes []attribute // in order of name
	// leaders have written the item after since, in the order of leader.compare. They require Rules.Revised.
	leaders []leader
	// hidden is the item that TTL has deleted, or what updates have written after a concurrent deletion.
	// A concurrent write may yet extend its life, or create the item again.
	hidden item.Encoded
	// emptyBase is set only in a Summary. It says that no unlisted attribute is present.
	emptyBase bool
}

// attribute is the register of one top-level attribute.
type attribute struct {
	name    []byte
	version hlc.Version
	// value is nil for an absent attribute. It is stored only if summed is set; otherwise the item has it.
	value item.Raw
	// summed says that the item shows value plus the sums.
	summed bool
	// key marks a key attribute. Every update writes these, so that it can outlive a deletion.
	key bool
	// modified says that the value was computed from the attribute's previous one.
	modified bool
	// expiry is the TTL deletion that this value has caused, or zero.
	expiry hlc.Version
	// expiredValue is the number that the item showed at that deletion. It is 0 without Rules.ExpiredValues.
	expiredValue item.Number
	sums         []sum // in order of region and writer
}

// decode returns the metadata of s. Without any, all attributes have the state's version.
func (s *State) decode(memory *arena) (metadata, error) {
	if s.Metadata == nil {
		m := metadata{newest: s.Version, base: s.Version, since: s.Version}
		if s.Item != nil {
			m.created = s.Version
		}
		return m, nil
	}
	return decodeMetadata(s.Metadata, s.Version, memory)
}

// Expired reports whether TTL has deleted the item, and the state still holds it.
func (s *State) Expired() bool { return s.Hidden() && !s.hasFlag(flagDeleted) }

// Hidden reports whether the state is a tombstone that still holds attributes.
func (s *State) Hidden() bool { return s.hasFlag(flagHidden) }

// Content returns the state's item, even if that is hidden.
func (s *State) Content() item.Encoded {
	if !s.Hidden() {
		return s.Item
	}
	m, _ := s.decode(nil) // malformed metadata has no item to return
	return slices.Clone(m.hidden)
}

// OldestWrite returns the time of the oldest write that the state consists of, or 0 if it has none. replaces says
// that a join with the state keeps nothing older, as after a put or deletion.
func (s *State) OldestWrite() (oldest hlc.Timestamp, replaces bool, err error) {
	m, err := s.decode(nil)
	note := func(t hlc.Timestamp) {
		if t != 0 && (oldest == 0 || t < oldest) {
			oldest = t
		}
	}
	note(m.base.Time)
	note(m.created.Time)
	for _, a := range m.attributes {
		note(a.version.Time)
		for _, sum := range a.sums {
			note(sum.first)
		}
	}
	return oldest, !m.base.IsZero(), err
}

// Revised reports whether the metadata has parts that need cluster version 11.
func (s *State) Revised() bool { return s.hasFlag(flagRevised) }

// HasExpiredValue reports whether the metadata has a part that needs cluster version 12.
func (s *State) HasExpiredValue() bool { return s.hasFlag(flagExpiredValues) }

func (s *State) hasFlag(flag byte) bool { return len(s.Metadata) > 0 && s.Metadata[0]&flag != 0 }

func (m *metadata) search(name []byte) (int, bool) {
	return slices.BinarySearchFunc(m.attributes, name, func(a attribute, name []byte) int { return bytes.Compare(a.name, name) })
}

// find returns the register of an attribute, listed or not.
func (m *metadata) find(name []byte) attribute {
	if i, listed := m.search(name); listed {
		return m.attributes[i]
	}
	return attribute{name: name, version: m.base}
}

// list is find, but lists the register. The result is valid until the next call.
func (m *metadata) list(name []byte) *attribute {
	i, listed := m.search(name)
	if !listed {
		m.attributes = slices.Insert(m.attributes, i, attribute{name: name, version: m.base})
	}
	return &m.attributes[i]
}

// implied reports whether a register need not be listed.
func (m *metadata) implied(a *attribute) bool {
	return a.version == m.base && len(a.sums) == 0 && a.expiry.IsZero()
}

// expand returns the metadata of s with every attribute of its item listed, and all values filled in.
func (s *State) expand(memory *arena) (metadata, error) {
	m, err := s.decode(memory)
	content := s.Item
	if content == nil {
		content = m.hidden
	}
	if err != nil || content == nil {
		return m, err
	}
	fields, err := content.Fields()
	if err != nil {
		return m, err
	}
	listed := m.attributes
	m.attributes = memory.makeAttributes(len(listed) + 12)
	for fields.Next() {
		for len(listed) > 0 && bytes.Compare(listed[0].name, fields.Name) < 0 {
			m.attributes, listed = append(m.attributes, listed[0]), listed[1:]
		}
		a := attribute{name: fields.Name, version: m.base}
		if len(listed) > 0 && bytes.Equal(listed[0].name, fields.Name) {
			a, listed = listed[0], listed[1:]
		}
		if n := len(m.attributes); n > 0 && bytes.Compare(m.attributes[n-1].name, a.name) >= 0 {
			return m, malformed("attributes out of order")
		}
		if !a.summed {
			a.value = fields.Value
		}
		m.attributes = append(m.attributes, a)
	}
	m.attributes = append(m.attributes, listed...)
	return m, fields.Err()
}

// Check returns an error unless Join can use s.
func (s *State) Check() error {
	m, err := s.expand(nil)
	if err != nil || m.hidden == nil {
		return err
	}
	if s.Item != nil {
		return malformed("a hidden item exists")
	}
	_, err = m.hidden.Size()
	return err
}

// present reports whether an expanded register gives the item an attribute.
func (a *attribute) present() bool { return a.value != nil || a.summed }

// number returns the number that an expanded register gives the item, or 0 for any other value.
func (a *attribute) number() item.Number {
	n, summed := a.total()
	if !summed && a.value != nil && a.value.Kind() == item.N {
		n, _ = a.value.Number() // Join refuses an item with an invalid number
	}
	return n
}

// hasExpired reports whether an expanded register keeps the item deleted: TTL has acted on its value, and
// nothing has been added to that. A concurrent increment may be older than the expiry, and then shows only in the value.
func (a *attribute) hasExpired() bool {
	return !a.expiry.IsZero() && !slices.ContainsFunc(a.sums, func(s sum) bool { return s.last.Newer(a.expiry) }) &&
		(a.expiredValue.IsZero() || a.expiredValue == a.number())
}
