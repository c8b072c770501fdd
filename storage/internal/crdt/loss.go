package crdt

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Loss is the part of one state that has lost against concurrent writes of the other.
type Loss struct {
	// Lost is the newest of the losing writes, and Won the one that replaced it.
	Lost, Won version.Version
	// Attributes lists what was lost. It is nil if the whole item was.
	Attributes []string
	// Item is the losing state's item.
	Item item.Encoded
	// Equal says that the winning writes left the same values.
	Equal bool
}

// unseenBy returns the newest write of s that the other side had not seen, or zero.
func (s *side) unseenBy(other *side) (newest version.Version) {
	for v := range s.Writes() {
		if !other.sawWrite(v) {
			newest = newer(newest, v)
		}
	}
	return newest
}

// outlives returns the value of s.outliving. Mere removals and expiries need nothing of the earlier
// item, and do not write the key.
func (s *side) outlives(other *side) version.Version {
	if !s.revised || !other.base.Newer(s.base) || s.created.IsZero() {
		return version.Version{}
	}
	updated := slices.ContainsFunc(s.attributes, func(a attribute) bool { return a.key && a.version.Newer(other.base) })
	if v := s.unseenBy(other); updated && v.Newer(other.base) {
		return v
	}
	return version.Version{}
}

// content returns the state's item, even if that is hidden.
func (s *side) content() item.Encoded {
	if s.Item != nil {
		return s.Item
	}
	return slices.Clone(s.hidden)
}

// noteLoss records the writes in one of s's registers that the joined one lacks, unless the other
// side had seen them.
func (s *side) noteLoss(own, joined *attribute, other *side) {
	lost, equal := version.Version{}, bytes.Equal(own.value, joined.value)
	if own.version != joined.version && !own.key && !joined.key && !other.sawWrite(own.version) {
		switch fromBase := own.version == s.base; {
		case fromBase && joined.version == other.base && (own.value != nil || s.Item == nil && s.hidden == nil && joined.value != nil):
			s.whole = true
		case own.value != nil, !fromBase && !equal, joined.modified && other.outliving.Newer(s.base) && s.Item != nil:
			lost = own.version
		}
	}
	for i := range own.sums {
		if sum := &own.sums[i]; own.counts(sum) && joined.loses(sum, other) {
			lost, equal = newer(lost, sum.last), false
		}
	}
	// The update may have relied on the attribute, in a condition or through if_not_exists.
	if lost.IsZero() && other.removes(own, joined) {
		lost, equal = s.outliving, false
	}
	if lost.IsZero() {
		return
	}
	s.loss.Equal = equal && (s.loss.Equal || s.loss.Lost.IsZero())
	if lost.Newer(s.loss.Lost) {
		s.loss.Lost, s.loss.Won = lost, joined.version
	}
	if s.nameBytes += len(own.name) + 3; s.nameBytes <= limits.MaxConflictNamesBytes {
		s.loss.Attributes = append(s.loss.Attributes, string(own.name))
	}
}

// removes reports whether the put or deletion of s has removed an attribute of the other side. Later
// increments may have started a counter again.
func (s *side) removes(theirs, joined *attribute) bool {
	if !theirs.present() || joined.value != nil || !s.base.Newer(theirs.version) {
		return false
	}
	return !joined.summed || theirs.value != nil ||
		slices.ContainsFunc(theirs.sums, func(t sum) bool { return theirs.counts(&t) && s.base.Newer(t.began()) && s.sawWrite(t.began()) })
}

// loses reports whether a joined register lacks increments of a sum that the other side had not seen.
func (a *attribute) loses(s *sum, other *side) bool {
	kept := holder(a.sums, s)
	if kept != nil && kept.folded() && s.last.Newer(kept.last) {
		return true // a restored region has folded an outdated total
	}
	return (kept == nil || !a.counts(kept)) && !other.sawWrite(s.last)
}

// noteDeletion records that the other side's deletion wins against later updates of the item.
func (s *side) noteDeletion(other *side) {
	if !s.outliving.IsZero() {
		s.itemLoss = Loss{Lost: s.outliving, Won: other.base, Item: s.content()}
	}
}

// noteExpiry records that a TTL value which s had not seen deletes its item, along with writes that
// the other side had not seen. Had s seen the value, its item would have expired anyway.
func (s *side) noteExpiry(ttl *attribute, other *side) {
	if s.Item == nil || s.sawWrite(ttl.version) {
		return
	}
	if v := s.unseenBy(other); v.Newer(s.itemLoss.Lost) {
		s.itemLoss = Loss{Lost: v, Won: ttl.expiry, Item: s.Item}
	}
}

func (s *side) appendLoss(losses []Loss, other *side) []Loss {
	switch {
	case s.itemLoss.Item != nil:
		return append(losses, s.itemLoss)
	case s.whole && s.revised && s.Expired():
		return append(losses, Loss{Lost: s.base, Won: other.base, Item: s.content()})
	case s.whole:
		return append(losses, Loss{Lost: s.base, Won: other.base, Item: s.Item, Equal: bytes.Equal(s.Item, other.Item)})
	case s.loss.Lost.IsZero():
		return losses
	case s.nameBytes > limits.MaxConflictNamesBytes:
		s.loss.Attributes = nil
	}
	s.loss.Item = s.content()
	return append(losses, s.loss)
}
