package crdt

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Loss is the part of one state that has lost against concurrent writes of the other.
type Loss struct {
	// Lost is the newest of the losing writes, and Won the one that replaced it.
	Lost, Won hlc.Version
	// Attributes lists what was lost. It is nil if the whole item was.
	Attributes []string
	// Item is the losing state's item.
	Item item.Encoded
	// Equal says that the winning writes left the same values.
	Equal bool
}

// LossRules selects the losses that a join reports. All peers of a partition must log the same ones.
type LossRules uint8

// The rules of each cluster version.
const (
	Losses10 LossRules = iota
	Losses11
	Losses12
	Losses13
)

// unseenBy returns the newest write of s that the other side had not seen, or zero.
func (s *side) unseenBy(other *side) (newest hlc.Version) {
	for v := range s.Writes() {
		if !other.sawWrite(v) {
			newest = newer(newest, v)
		}
	}
	for _, m := range other.missed {
		newest = newer(newest, m.last)
	}
	return newest
}

// outlives returns the value of s.outliving. Mere removals and expiries need nothing of the earlier
// item, and do not write the key.
func (s *side) outlives(other *side) hlc.Version {
	if !s.revised || !other.base.Newer(s.base) || s.created.IsZero() {
		return hlc.Version{}
	}
	updated := slices.ContainsFunc(s.attributes, func(a attribute) bool { return a.key && a.version.Newer(other.base) })
	if v := s.unseenBy(other); updated && v.Newer(other.base) {
		return v
	}
	return hlc.Version{}
}

// noteLoss records the writes in one of s's registers that the joined one lacks, unless the other
// side had seen them.
func (s *side) noteLoss(own, theirs, joined *attribute, other *side) {
	lost, equal := hlc.Version{}, bytes.Equal(own.value, joined.value)
	if own.version != joined.version && !own.key && !joined.key && !other.sawWrite(own.version) {
		switch fromBase := own.version == s.base; {
		case fromBase && joined.version == other.base && (own.value != nil || s.Item == nil && s.hidden == nil && joined.value != nil):
			s.whole = true
		case own.value != nil, !fromBase && !equal, joined.modified && other.outliving.Newer(s.base) && s.Item != nil:
			lost = own.version
		case s.revised && !equal && other.base.Newer(s.base) && (other.compacted || other.since.Newer(s.base)):
			// The other base may stem from an update, and so bring back what this side's put or deletion removed.
			lost = own.version
		}
	}
	if lost.IsZero() && !equal && s.losesToCompaction(own, joined, other) {
		lost = own.version
	}
	if v := s.lostIncrement(own, theirs, joined, other); !v.IsZero() {
		lost, equal = newer(lost, v), false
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
		if s.revised && joined.version.IsZero() {
			s.loss.Won = other.Version // the counter has no base value
		}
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

// losesToCompaction reports whether the value that a join has replaced may be unknown to the other side.
// A compacted base does not say which writes it stands for, so a version vector cannot rule that out.
func (s *side) losesToCompaction(own, joined *attribute, other *side) bool {
	replaced := other.compacted && joined.version == other.base
	if replaced && (own.value != nil || own.version != s.base) {
		return true
	}
	return s.compacted && !own.version.Newer(s.base) && (replaced || own.value != nil || joined.modified) && !s.unseenBy(other).IsZero()
}

// lostIncrement returns the newest write of s's counter that the joined one may lack, or zero.
func (s *side) lostIncrement(own, theirs, joined *attribute, other *side) (lost hlc.Version) {
	var newest hlc.Version
	for i := range own.sums {
		if sum := &own.sums[i]; own.counts(sum) {
			if newest = newer(newest, sum.last); joined.loses(sum, theirs, other) {
				lost = newer(lost, sum.last)
			}
		}
	}
	for i := range joined.sums {
		if sum := &joined.sums[i]; sum.folded() {
			lost = newer(lost, own.missingIn(sum))
		}
	}
	if s.revised {
		lost = newer(lost, own.lostDefault(joined, other))
	}
	if s.revised && own.present() && !joined.sameTerms(own) && !joined.sameTerms(theirs) && rounds(joined.appendTerms(make([]item.Number, 0, 16))) {
		return newer(newest, own.version)
	}
	return lost
}

// lostDefault returns the write whose default for a missing counter has yielded to an earlier, different one.
func (a *attribute) lostDefault(joined *attribute, other *side) hlc.Version {
	if a.value != nil || joined.value != nil {
		return hlc.Version{}
	}
	own, kept := a.earliest(), joined.earliest()
	if own == nil || kept == nil || own.initial.IsZero() || own.initial == kept.initial || other.sawWrite(own.began()) {
		return hlc.Version{}
	}
	return own.last
}

func (a *attribute) sameTerms(b *attribute) bool {
	return a.version == b.version && slices.Equal(a.sums, b.sums)
}

// loses reports whether a joined register lacks increments of a sum that the other side, with the
// register theirs, had not seen.
func (a *attribute) loses(s *sum, theirs *attribute, other *side) bool {
	switch kept := holder(a.sums, s); {
	case kept != nil && a.counts(kept):
		return false
	case !other.sawWrite(s.last), kept != nil && kept.folded() && s.last.Newer(a.version):
		return true
	case !other.revised || kept == nil:
		return false
	}
	// A restored region's vector also covers the increments that it has lost.
	seen := holder(theirs.sums, s)
	return seen == nil || s.last.Newer(seen.last)
}

// noteDeletion records that the other side's deletion wins against later updates of the item.
func (s *side) noteDeletion(other *side) {
	if !s.outliving.IsZero() {
		s.itemLoss = Loss{Lost: s.outliving, Won: other.base, Item: s.Content()}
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

// noteCounterExpiry is noteExpiry for increments of the TTL attribute. Either s had not seen those that led to
// the expiry, or the expiry has not recorded its value, and so wins against those of s that it had not seen.
func (s *side) noteCounterExpiry(own, theirs, ttl *attribute, other *side) {
	value := ttl.number()
	unexpected := s.Item != nil && own.number() != value
	overruled := ttl.expiredValue.IsZero() && theirs.expiry == ttl.expiry && theirs.number() != value
	if v := s.unseenBy(other); (unexpected || overruled) && len(ttl.sums) > 0 && v.Newer(s.itemLoss.Lost) {
		s.itemLoss = Loss{Lost: v, Won: ttl.expiry, Item: s.Content()}
	}
}

func (s *side) appendLoss(losses []Loss, other *side) []Loss {
	switch {
	case s.itemLoss.Item != nil:
		return append(losses, s.itemLoss)
	case s.whole && s.revised && s.Expired():
		return append(losses, Loss{Lost: s.base, Won: other.base, Item: s.Content()})
	case s.whole:
		return append(losses, Loss{Lost: s.base, Won: other.base, Item: s.Item, Equal: bytes.Equal(s.Item, other.Item)})
	case s.loss.Lost.IsZero():
		return losses
	case s.nameBytes > limits.MaxConflictNamesBytes:
		s.loss.Attributes = nil
	}
	s.loss.Item = s.Content()
	return append(losses, s.loss)
}
