package crdt

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/version"
)

// ErrTooLarge means that the joined item or its metadata would exceed a limit.
var ErrTooLarge = errors.New("the merged item is too large")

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

// side is one operand of a join.
type side struct {
	*State
	metadata
	next int // in attributes
	// loss is what has lost against the other side's writes, and expiryLoss against its TTL.
	loss, expiryLoss Loss
	// whole says that the state's put or deletion has lost, and nameBytes is the length of loss.Attributes.
	whole     bool
	nameBytes int
}

// Join returns the state that includes the writes of a and b, and what each of them has lost.
func Join(a, b *State) (joined State, losses []Loss, err error) {
	memory := newArena()
	defer memory.release()
	x, y := side{State: a}, side{State: b}
	if x.metadata, err = a.expand(memory); err != nil {
		return State{}, nil, err
	}
	if y.metadata, err = b.expand(memory); err != nil {
		return State{}, nil, err
	}
	if y.supersedes(&x) {
		return *b, nil, nil
	}
	m := metadata{base: newer(x.base, y.base), since: newer(x.since, y.since)}
	m.attributes = memory.makeAttributes(max(len(x.attributes), len(y.attributes)) + 2)
	content := item.AppendItem(make([]byte, 0, max(len(a.Item), len(b.Item))+16), item.Item{})
	empty, expired := len(content), false
	for x.next < len(x.attributes) || y.next < len(y.attributes) {
		ours, theirs := nextPair(&x, &y)
		attr := joinAttribute(&ours, &theirs, m.since, memory)
		if ours.version != theirs.version || len(ours.sums)+len(theirs.sums) > 0 {
			x.noteLoss(&ours, &attr, &y)
			y.noteLoss(&theirs, &attr, &x)
		}
		value := attr.value
		if total, summed := attr.total(); summed {
			attr.summed, value = true, item.AppendValue(nil, item.Num(total))
		}
		if value != nil {
			content = item.AppendField(content, attr.name, value)
		}
		if attr.hasExpired() {
			expired = true
			x.noteExpiry(&attr, &y)
			y.noteExpiry(&attr, &x)
		}
		if !m.implied(&attr) {
			m.attributes = append(m.attributes, attr)
		}
	}
	losses = y.appendLoss(x.appendLoss(nil, &y), &x)
	joined.Version = newer(a.Version, b.Version)
	for _, s := range [...]*State{a, b} {
		if s.Metadata == nil && s.Version == joined.Version {
			return *s, losses, nil
		}
	}
	switch {
	case len(content) == empty:
	case expired:
		m.expired = content
	default:
		joined.Item = content
	}
	joined.Metadata, joined.Saw = m.encode(), joinVectors(a, b, joined.Version.Region)
	size, err := item.Encoded(content).Size()
	if err == nil && (size > limits.MaxMergedItemSize || len(content) > limits.MaxItemBytes ||
		!m.fits(joined.Metadata, joined.Item) || len(joined.Saw) > limits.MaxVersionVectorBytes) {
		err = ErrTooLarge
	}
	return joined, losses, err
}

// supersedes recognizes the usual case, in which s has followed from the other state by updates, and
// is therefore their join. It checks every register, because a vector is wrong after a disk rollback.
func (s *side) supersedes(other *side) bool {
	if s.Item == nil || s.Metadata == nil || s.Saw == nil || s.base != other.base || s.since != other.since || !s.Version.Newer(other.Version) {
		return false
	}
	for v := range other.vector {
		if !s.sawWrite(v) {
			return false
		}
	}
	rest := other.attributes
	for i := range s.attributes {
		a := &s.attributes[i]
		if len(rest) > 0 && bytes.Equal(a.name, rest[0].name) {
			if !a.supersedes(&rest[0]) {
				return false
			}
			rest = rest[1:]
		} else if !a.supersedes(&attribute{version: other.base}) {
			return false
		}
	}
	return len(rest) == 0
}

func (a *attribute) supersedes(b *attribute) bool {
	if !a.version.Newer(b.version) && (a.version != b.version || a.expiry != b.expiry || b.key && !a.key || !bytes.Equal(a.value, b.value)) {
		return false
	}
	for i := range b.sums {
		if i >= len(a.sums) {
			return false
		}
		s, t := &a.sums[i], &b.sums[i]
		if *s != *t && (s.began() != t.began() || s.last.Time <= t.last.Time || s.resetAt != t.resetAt || s.resetTotal != t.resetTotal) {
			return false
		}
	}
	return true
}

// nextPair returns both registers of the next attribute that either side lists.
func nextPair(x, y *side) (attribute, attribute) {
	var name []byte
	if y.next == len(y.attributes) || x.next < len(x.attributes) && bytes.Compare(x.attributes[x.next].name, y.attributes[y.next].name) < 0 {
		name = x.attributes[x.next].name
	} else {
		name = y.attributes[y.next].name
	}
	return x.take(name), y.take(name)
}

func (s *side) take(name []byte) attribute {
	if s.next == len(s.attributes) || !bytes.Equal(s.attributes[s.next].name, name) {
		return attribute{name: name, version: s.base}
	}
	s.next++
	return s.attributes[s.next-1]
}

// joinAttribute keeps the newer register. Equal versions can have different values after two regions
// have compacted their metadata, so the value breaks the tie.
func joinAttribute(a, b *attribute, since version.Version, memory *arena) attribute {
	joined := *a
	if cmp.Or(b.version.Compare(a.version), bytes.Compare(b.value, a.value), b.expiry.Compare(a.expiry)) > 0 {
		joined = *b
	}
	joined.key = a.key && a.version == joined.version || b.key && b.version == joined.version
	joined.summed, joined.sums = false, joinSums(a.sums, b.sums, since, memory)
	return joined
}

// noteLoss records the writes in one of s's registers that the joined one lacks, unless the other
// side had seen them.
func (s *side) noteLoss(own, joined *attribute, other *side) {
	lost, equal := version.Version{}, bytes.Equal(own.value, joined.value)
	if own.version != joined.version && !own.key && !joined.key && !other.sawWrite(own.version) {
		switch fromBase := own.version == s.base; {
		case fromBase && joined.version == other.base && (own.value != nil || s.Item == nil && s.expired == nil && joined.value != nil):
			s.whole = true
		case own.value != nil, !fromBase && !equal:
			lost = own.version
		}
	}
	for i := range own.sums {
		sum := &own.sums[i]
		at, kept := searchSum(joined.sums, sum.last.Region)
		if own.counts(sum) && !(kept && joined.counts(&joined.sums[at])) && !other.sawWrite(sum.last) {
			lost, equal = newer(lost, sum.last), false
		}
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

// noteExpiry records that a TTL value which s had not seen deletes its item, along with writes that
// the other side had not seen. Had s seen the value, its item would have expired anyway.
func (s *side) noteExpiry(ttl *attribute, other *side) {
	if s.Item == nil || s.sawWrite(ttl.version) {
		return
	}
	for v := range s.Writes() {
		if !other.sawWrite(v) && v.Newer(s.expiryLoss.Lost) {
			s.expiryLoss = Loss{Lost: v, Won: ttl.expiry, Item: s.Item}
		}
	}
}

func (s *side) appendLoss(losses []Loss, other *side) []Loss {
	switch {
	case s.expiryLoss.Item != nil:
		return append(losses, s.expiryLoss)
	case s.whole:
		return append(losses, Loss{Lost: s.base, Won: other.base, Item: s.Item, Equal: bytes.Equal(s.Item, other.Item)})
	case s.loss.Lost.IsZero():
		return losses
	case s.nameBytes > limits.MaxConflictNamesBytes:
		s.loss.Attributes = nil
	}
	if s.loss.Item = s.Item; s.Item == nil {
		s.loss.Item = slices.Clone(s.expired)
	}
	return append(losses, s.loss)
}
