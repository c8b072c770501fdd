package crdt

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// ErrTooLarge means that the joined item or its metadata would exceed a limit.
var ErrTooLarge = errors.New("the merged item is too large")

// side is one operand of a join.
type side struct {
	*State
	metadata
	next int // in attributes
	// loss is what has lost against the other side's writes, and itemLoss against its TTL or deletion.
	loss, itemLoss Loss
	// revised selects the losses of cluster version 11.
	revised bool
	// outliving is a write that applies on top of the other side's put or deletion, although it was
	// made to an earlier item. It is zero if there is none.
	outliving hlc.Version
	// missed are writes of the other side that this one has not seen, whatever its vector says.
	missed []span
	// whole says that the state's put or deletion has lost, and nameBytes is the length of loss.Attributes.
	whole     bool
	nameBytes int
}

// Join returns the state that includes the writes of a and b, and what each of them has lost.
// The state does not depend on the rules.
func Join(a, b *State, rules LossRules) (joined State, losses []Loss, err error) {
	memory := newArena()
	defer memory.release()
	revised := rules >= Losses11
	x, y := side{State: a, revised: revised}, side{State: b, revised: revised}
	if x.metadata, err = a.expand(memory); err != nil {
		return State{}, nil, err
	}
	if y.metadata, err = b.expand(memory); err != nil {
		return State{}, nil, err
	}
	if y.supersedes(&x) {
		return *b, nil, nil
	}
	joined.Version = newer(a.Version, b.Version)
	m := metadata{newest: joined.Version, created: newer(x.created, y.created), base: newer(x.base, y.base), since: newer(x.since, y.since)}
	m.compacted = x.compacted && x.base == m.base || y.compacted && y.base == m.base
	m.forgetDeletedCreation()
	if m.leaders = joinLeaders(x.leaders, y.leaders, m.since, memory); revised {
		findAllMissed(&x, &y, rules)
	}
	x.outliving, y.outliving = x.outlives(&y), y.outlives(&x)
	m.attributes = memory.makeAttributes(max(len(x.attributes), len(y.attributes)) + 2)
	content := item.AppendItem(make([]byte, 0, max(len(a.Item), len(b.Item))+16), item.Item{})
	empty, expired := len(content), false
	for x.next < len(x.attributes) || y.next < len(y.attributes) {
		ours, theirs := nextPair(&x, &y)
		attr := joinAttribute(&ours, &theirs, m.since, memory)
		value := attr.value
		if total, summed := attr.total(); summed {
			attr.summed, value = true, item.AppendValue(nil, item.Num(total))
		}
		if ours.version != theirs.version || len(ours.sums)+len(theirs.sums) > 0 || m.compacted {
			x.noteLoss(&ours, &theirs, &attr, &y)
			y.noteLoss(&theirs, &ours, &attr, &x)
		}
		if value != nil {
			content = item.AppendField(content, attr.name, value)
		}
		if attr.hasExpired() {
			expired = true
			x.noteExpiry(&attr, &y)
			y.noteExpiry(&attr, &x)
			if rules >= Losses12 {
				x.noteCounterExpiry(&ours, &theirs, &attr, &y)
				y.noteCounterExpiry(&theirs, &ours, &attr, &x)
			}
		}
		if !m.implied(&attr) {
			m.attributes = append(m.attributes, attr)
		}
	}
	if m.created.IsZero() {
		x.noteDeletion(&y)
		y.noteDeletion(&x)
	}
	losses = y.appendLoss(x.appendLoss(nil, &y), &x)
	for _, s := range [...]*State{a, b} {
		if s.Metadata == nil && s.Version == joined.Version {
			return *s, losses, nil
		}
	}
	switch {
	case len(content) == empty:
	case expired, m.created.IsZero():
		m.hidden = content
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

// findAllMissed notes the writes that each side has missed because its region was restored.
func findAllMissed(x, y *side, rules LossRules) {
	x.findMissed(y)
	y.findMissed(x)
	if rules >= Losses13 {
		x.findGaps(y)
		y.findGaps(x)
	}
}

// supersedes recognizes the usual case, in which s has followed from the other state by updates, and
// is therefore their join. It checks every register, because a vector is wrong after a disk rollback.
func (s *side) supersedes(other *side) bool {
	if s.Item == nil || s.Metadata == nil || s.Saw == nil || s.base != other.base || s.since != other.since ||
		!s.Version.Newer(other.Version) || other.created.Newer(s.created) || s.compacted != other.compacted || !coversLeaders(s.leaders, other.leaders) {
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
	if !a.version.Newer(b.version) && (a.version != b.version || a.compareExpiry(b) != 0 || b.key && !a.key ||
		b.modified && !a.modified || !bytes.Equal(a.value, b.value)) {
		return false
	}
	for i := range b.sums {
		if i >= len(a.sums) {
			return false
		}
		s, t := &a.sums[i], &b.sums[i]
		if *s != *t && (s.folded() || s.writer != t.writer || s.began() != t.began() || s.last.Time <= t.last.Time ||
			s.resetAt != t.resetAt || s.resetTotal != t.resetTotal) {
			return false
		}
	}
	return true
}

// compareExpiry orders two expiries of one base value. Their values decide only after a disk rollback.
func (a *attribute) compareExpiry(b *attribute) int {
	if c := a.expiry.Compare(b.expiry); c != 0 || a.expiry.IsZero() {
		return c
	}
	return a.expiredValue.Cmp(b.expiredValue)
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
func joinAttribute(a, b *attribute, since hlc.Version, memory *arena) attribute {
	joined := *a
	if cmp.Or(b.version.Compare(a.version), bytes.Compare(b.value, a.value), b.compareExpiry(a)) > 0 {
		joined = *b
	}
	joined.key = a.key && a.version == joined.version || b.key && b.version == joined.version
	joined.modified = a.modified && a.version == joined.version || b.modified && b.version == joined.version
	joined.summed, joined.sums = false, joinSums(a.sums, b.sums, since, memory)
	return joined
}
