package crdt

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Summary returns what IsMissingWrites needs of the state's metadata and item.
func (s *State) Summary() ([]byte, error) {
	if s.Metadata == nil {
		return nil, nil
	}
	m, err := s.expand(nil)
	if err != nil {
		return nil, err
	}
	m.emptyBase = !slices.ContainsFunc(m.attributes, func(a attribute) bool { return a.version == m.base && a.value != nil })
	m.attributes = slices.DeleteFunc(m.attributes, func(a attribute) bool { return m.implied(&a) })
	m.hidden, m.leaders = nil, nil
	return m.encode(), nil
}

// IsMissingWrites reports whether another state has a write that a join would add to s, from a region that
// counts. That state has its Summary for metadata, and any item unless it is deleted.
func (s *State) IsMissingWrites(other *State, counts func(region string) bool) (bool, error) {
	ours, err := s.decode(nil)
	if err != nil {
		return false, err
	}
	theirs, err := other.decode(nil)
	if err != nil {
		return false, err
	}
	missing := func(v, have hlc.Version) bool { return v.Newer(have) && counts(v.Region) }
	if missing(other.Version, s.Version) || missing(theirs.created, ours.created) && !ours.base.Newer(theirs.created) {
		return true, nil
	}
	// A region that has collected a tombstone lacks the deletion, but nothing that it would remove.
	deletion := theirs.emptyBase || other.Metadata == nil && other.Item == nil
	if missing(theirs.base, ours.base) && (!deletion || ours.writtenBefore(theirs.base)) {
		return true, nil
	}
	if missing(theirs.since, ours.since) && ours.summedBefore(theirs.since) {
		return true, nil
	}
	for _, a := range theirs.attributes {
		own := ours.find(a.name)
		if a.version != theirs.base && missing(a.version, own.version) || !own.version.Newer(a.version) && missing(a.expiry, own.expiry) {
			return true, nil
		}
		for _, sum := range a.sums {
			held := holder(own.sums, &sum)
			if held != nil && held.writer != sum.writer {
				continue // it has been folded
			}
			if sum.began().Newer(ours.since) && missing(sum.last, newer(a.version, own.version)) && (held == nil || sum.compare(held) > 0) {
				return true, nil
			}
			if held != nil && sum.first == held.first && sum.resetAt > held.resetAt && held.last.Newer(own.version) && counts(a.version.Region) {
				return true, nil
			}
		}
	}
	return false, nil
}

// writtenBefore reports whether any register or sum has a write that is older than v. That includes
// the expiry of a counter without a base value, which any base value undoes.
func (m *metadata) writtenBefore(v hlc.Version) bool {
	older := func(w hlc.Version) bool { return !w.IsZero() && v.Newer(w) }
	return older(m.base) || older(m.created) || m.summedBefore(v) ||
		slices.ContainsFunc(m.attributes, func(a attribute) bool { return older(a.version) || a.version.IsZero() && !a.expiry.IsZero() })
}

// summedBefore reports whether any sum began before v.
func (m *metadata) summedBefore(v hlc.Version) bool {
	return slices.ContainsFunc(m.attributes, func(a attribute) bool {
		return slices.ContainsFunc(a.sums, func(s sum) bool { return v.Newer(s.began()) })
	})
}

// Source says which writes an attribute of an item comes from.
type Source struct {
	Name string
	// Version is the write that set or removed the attribute. It is zero for a counter that only has increments.
	Version hlc.Version
	// Removed says that the item lacks the attribute.
	Removed bool
	// Increments are added to Base. There are none unless the attribute is a counter.
	Base       item.Number
	Increments []Increments
}

// Increments is what one region has added to a counter's base value.
type Increments struct {
	// Last is the region's latest increment.
	Last hlc.Version
	Sum  item.Number
}

// Sources describes the attributes of the item, and those that updates have removed, in order of name.
func (s *State) Sources() ([]Source, error) {
	m, err := s.expand(nil)
	if err != nil || s.Item == nil {
		return nil, err
	}
	var sources []Source
	for _, a := range m.attributes {
		source := Source{Name: string(a.name), Version: a.version, Removed: !a.present()}
		source.Base, _ = a.start()
		for _, sum := range a.sums {
			if !a.counts(&sum) {
				continue
			}
			if n := len(source.Increments); n == 0 || source.Increments[n-1].Last.Region != sum.last.Region {
				source.Increments = append(source.Increments, Increments{})
			}
			region := &source.Increments[len(source.Increments)-1]
			*region = Increments{newer(region.Last, sum.last), add(region.Sum, sum.total, sum.resetTotal.Neg())}
		}
		if !source.Removed || a.version != m.base {
			sources = append(sources, source)
		}
	}
	return sources, nil
}
