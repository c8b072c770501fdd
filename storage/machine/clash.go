package machine

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Two regions may write an item before they hear of each other. The later write wins, and
// nobody who reads ever learns of the other one. So where the two meet, the partition keeps the
// one that has lost. It tells that from a write that replaces another one by what each state
// Saw: the newest state from each other region among those that it was written after, as
// encoded versions. What that region wrote earlier was known as well, or had lost already.
//
// A clash is seen by each region that had the other state, which may be one only, and again
// when a shipment is repeated.

// Clash is a state that has lost against another one.
type Clash struct {
	// Seq numbers the clashes of the partition, and Millis is its time when they met.
	Seq    uint64
	Millis int64
	Key    []byte
	// Lost and Won are the versions of the two.
	Lost, Won version.Version
	// Item is what was lost, nil for a deletion.
	Item item.Encoded
}

const (
	// ClashRetention is how long clashes are kept, in milliseconds, where the settings do not say.
	ClashRetention = schema.ClashRetention
	// maxClashes is how many are kept at the most. The first go first.
	maxClashes = 10_000
)

// A clash is
//
//	keyspace u64 | 'k' | group u64 | number u64 → format u8, deleted u8, Millis uvarint, Lost, Won, key, item
const clashFormat = 1

func clashKey(ks Keyspace, group, number uint64) []byte {
	return binary.BigEndian.AppendUint64(groupKey(ks, sectionClashes, group), number)
}

// saw is what a state has seen that is written over old in this region. Tables without
// replicas do without.
func (a *applier) saw(old *Stored) []byte {
	switch {
	case a.level < command.SixthLevel || a.regions == 0:
		return nil
	case old.Version.IsZero():
		return []byte{}
	case old.Saw == nil:
		// An older program wrote it. It may have seen all that is older, from anywhere.
		a.sawn = version.Version{Time: old.Version.Time}.Append(a.sawn[:0])
		return a.sawn
	case old.Version.Region == a.p.region:
		return old.Saw
	}
	a.sawn = old.Version.Append(a.sawn[:0])
	for rest := old.Saw; len(rest) > 0; {
		v, next, err := version.Decode(rest)
		if err != nil {
			break // see sees
		}
		if v.Region != a.p.region {
			a.sawn = append(a.sawn, rest[:len(rest)-len(next)]...)
		}
		rest = next
	}
	return a.sawn
}

// sees reports whether a state that saw what is given was written after the one of version v, or
// after what had replaced that.
func sees(saw []byte, v version.Version) (seen bool, err error) {
	r := codec.Reader{Rest: saw}
	for len(r.Rest) > 0 {
		newest := version.Read(&r)
		seen = seen || v.Time <= newest.Time && (v.Region == newest.Region || newest.Region == "")
	}
	return seen, r.Err("what a state saw")
}

// clash notes that the state of a merge and the one that is there, old, were written without
// knowing each other, and returns the number of the clash, 0 for none. Of a state that is
// foreseen there is no item.
func (a *applier) clash(c *command.Command, old *Stored, foreseen bool) (number uint64, err error) {
	if a.level < command.SixthLevel || old.Version.IsZero() || old.Version.Region == c.Version.Region {
		return 0, nil
	}
	won := c.Version.Newer(old.Version)
	saw, other := old.Saw, c.Version
	if won {
		saw, other = c.Saw, old.Version
	}
	if saw == nil {
		return 0, nil
	}
	if seen, err := sees(saw, other); err != nil || seen {
		return 0, err
	}
	if foreseen && old.Exists {
		full, err := a.stored(c.Key)
		if err != nil {
			return 0, err
		}
		old = &full
	}
	if old.holds(c.Item) {
		return 0, nil // nothing is lost
	}
	lost := Clash{Lost: c.Version, Won: old.Version, Item: c.Item}
	if won {
		lost = Clash{Lost: old.Version, Won: c.Version, Item: old.Item}
	}
	if a.meta.NextClash == 0 {
		a.meta.FirstClash, a.meta.NextClash = 1, 1
	}
	deleted := byte(0)
	if lost.Item == nil {
		deleted = 1
	}
	a.scratch = binary.AppendUvarint(append(a.scratch[:0], clashFormat, deleted), uint64(a.millis))
	a.scratch = codec.AppendBytes(lost.Won.Append(lost.Lost.Append(a.scratch)), c.Key)
	a.batch.Put(clashKey(a.p.ks, a.p.group, a.meta.NextClash), a.scratch, lost.Item)
	a.clashed.fresh = append(a.clashed.fresh, recordInfo{millis: a.millis})
	a.meta.NextClash++
	return a.meta.NextClash - 1, nil
}

// trimClashes deletes clashes that have been kept for long enough, a bounded number.
func (a *applier) trimClashes() error {
	_, err := a.deleteConflicts(a.meta.keepsClashes(), a.trimLimit(a.meta.NextClash-a.trimming.nextConflict))
	return err
}

// deleteConflicts deletes up to limit conflicts that are older than keep milliseconds or in excess
// of maxClashes.
func (a *applier) deleteConflicts(keep int64, limit int) (deleted int, err error) {
	m := &a.meta
	for ; deleted < limit && m.FirstClash < m.NextClash; deleted++ {
		if m.NextClash-m.FirstClash <= maxClashes {
			info, err := a.conflictInfo(m.FirstClash)
			if err != nil || a.millis-info.millis <= keep {
				return deleted, err
			}
		}
		a.batch.Delete(clashKey(a.p.ks, a.p.group, m.FirstClash))
		m.FirstClash++
	}
	return deleted, nil
}

func (a *applier) conflictInfo(number uint64) (recordInfo, error) {
	return a.clashed.of(number, a.meta.NextClash, func() (recordInfo, error) {
		record, _, err := a.p.engine.Find(clashKey(a.p.ks, a.p.group, number))
		if err != nil {
			return recordInfo{}, err
		}
		c, err := decodeClash(number, record)
		return recordInfo{millis: c.Millis}, err
	})
}

// keepsClashes is how long clashes are kept.
func (m *Meta) keepsClashes() int64 {
	if m.Settings != nil && m.Settings.ClashMillis != 0 {
		return m.Settings.ClashMillis
	}
	return ClashRetention
}

func decodeClash(number uint64, b []byte) (Clash, error) {
	r := codec.Reader{Rest: b}
	format, deleted := r.Byte(), r.Byte()
	c := Clash{Seq: number, Millis: int64(r.Uvarint()), Lost: version.Read(&r), Won: version.Read(&r), Key: r.BytesOrNil()}
	if deleted == 0 {
		c.Item = r.Rest
	}
	if r.Failed() || format != clashFormat || deleted > 1 || deleted == 1 && len(r.Rest) > 0 {
		return Clash{}, storage.Errorf(storage.Corrupt, "clash %d cannot be read", number)
	}
	return c, nil
}

// Clashes returns clashes from a number on, at most limit of them and about maxBytes, and the
// number to go on from.
func (p *Partition) Clashes(from uint64, limit, maxBytes int) (found []Clash, next uint64, err error) {
	if err := p.usable(); err != nil {
		return nil, 0, err
	}
	m := p.meta.Load()
	view := p.engine.View()
	defer view.Close()
	next = max(from, m.FirstClash)
	it := view.Iterate(clashKey(p.ks, p.group, next), clashKey(p.ks, p.group, max(next, m.NextClash)), false)
	defer it.Close()
	for size := 0; len(found) < limit && size < maxBytes && it.Next(); {
		value, err := it.Value()
		if err != nil {
			return nil, 0, p.readError(err)
		}
		c, err := decodeClash(binary.BigEndian.Uint64(it.Key()[len(it.Key())-8:]), append([]byte(nil), value...))
		if err != nil {
			return nil, 0, err
		}
		found, next = append(found, c), c.Seq+1
		size += len(value)
	}
	if err := p.iterated(it); err != nil {
		return nil, 0, err
	}
	return found, next, p.usable()
}
