package machine

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	// maxPast is how long ago the time of an item may be that expires, five years in
	// seconds: what is older is taken for no time.
	maxPast = 5 * 365 * 24 * 60 * 60
	// maxExpiry bounds times to come. It is in the year 36812.
	maxExpiry = 1 << 40
)

// configure takes over settings, unless there are newer ones.
func (a *applier) configure(s *command.Settings, res *command.Result) {
	now := a.meta.Settings
	if a.level >= command.FourthLevel && now != nil && s.Epoch == now.Epoch && a.meta.Countable(a.level) {
		a.learn(s.Indexes)
		now = a.meta.Settings
	}
	if now != nil && (s.Epoch < now.Epoch || s.Epoch == now.Epoch && (now.Noted || !s.Noted)) {
		return
	}
	next := *s
	if now == nil || s.Epoch > now.Epoch {
		next.Noted = a.meta.Items == 0 // as there is nothing to note
	}
	if next.Noted {
		next.Indexes = slices.Clone(next.Indexes)
		for i := range next.Indexes {
			next.Indexes[i].Building = false
		}
	}
	a.meta.Settings = &next
	a.recount()
	a.stream(next.Stream)
	res.Applied = true
}

// expiry is when an item expires by the partition's settings, 0 for one that does not
// and for no item.
func (a *applier) expiry(it item.Encoded) int64 {
	s := a.meta.Settings
	if it == nil || s == nil || s.Expiry == "" {
		return 0
	}
	v, ok, err := it.Attribute(s.Expiry)
	if err != nil || !ok || v.Kind() != item.N {
		return 0
	}
	if t := seconds(v.Number()); t > a.millis/1000-maxPast && t > 0 {
		return t
	}
	return 0
}

// seconds is the first whole second that is not before n, 0 for what is no time.
func seconds(n item.Number) int64 {
	t, whole := n.Int64()
	if !whole {
		f, err := strconv.ParseFloat(n.String(), 64)
		if err != nil || f >= maxExpiry {
			return 0
		}
		t = int64(math.Ceil(f))
	}
	if t < 0 || t >= maxExpiry {
		return 0
	}
	return t
}

// evaluateTend decides by the item itself, as the settings may have changed since its
// time was noted.
func (a *applier) evaluateTend(old *Stored) effect {
	if !old.Exists {
		return effect{}
	}
	switch t := a.expiry(old.Item); {
	case t != 0 && t*1000 <= a.millis:
		return effect{action: expire}
	}
	return effect{action: note}
}

// note notes when an item expires and how it is indexed, and leaves it as it is.
func (a *applier) note(key []byte, old *Stored) error {
	noted := *old
	noted.Expires = a.expiry(old.Item)
	noted.OversizedKey = old.OversizedKey || a.oversizedKey(key, old.Item, old.Size)
	if noted.Expires != old.Expires || noted.OversizedKey != old.OversizedKey {
		a.noteExpiry(key, old.Expires, noted.Expires)
		a.scratch = appendRecord(a.scratch[:0], &noted)
		a.overlay[string(key)] = a.batch.Put(a.itemKey(key), a.scratch, old.Item)
	}
	return a.backfill(key, old, noted)
}

// noteExpiry moves a key from one time to another; 0 is none.
func (a *applier) noteExpiry(key []byte, from, to int64) {
	if from == to {
		return
	}
	if from != 0 {
		a.batch.Delete(expiryKey(a.p.ks, from, key))
	}
	if to != 0 {
		a.batch.Put(expiryKey(a.p.ks, to, key))
	}
}

func expiryKey(ks Keyspace, seconds int64, key []byte) []byte {
	k := make([]byte, 0, sectionSize+8+len(key))
	k = binary.BigEndian.AppendUint64(appendSection(k, ks, sectionExpiries), uint64(seconds))
	return append(k, key...)
}

// owns reports whether a key of the keyspace is this partition's, and not of another that
// shares it. It matters where the order is not that of items' keys.
func (m *Meta) owns(key []byte) bool {
	switch key[keyspaceSize] {
	case sectionExpiries:
		return m.Contains(key[sectionSize+8:])
	case sectionIndexes:
		return m.Contains(index.ItemKey(key))
	case sectionLocks, sectionCollections:
		return m.Contains(key[sectionSize:])
	case sectionDecisions:
		return m.Contains(key[sectionSize : len(key)-len(command.TxnID{})])
	}
	return true
}

// Due returns the keys of items whose time has come at nowMillis, the earliest first,
// at most limit of them.
func (p *Partition) Due(nowMillis int64, limit int) ([][]byte, error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	m := p.meta.Load()
	view := p.engine.View()
	defer view.Close()
	it := view.Iterate(appendSection(nil, p.ks, sectionExpiries), expiryKey(p.ks, nowMillis/1000+1, nil), false)
	defer it.Close()
	var due [][]byte
	for len(due) < limit && it.Next() {
		if m.owns(it.Key()) {
			due = append(due, slices.Clone(it.Key()[sectionSize+8:]))
		}
	}
	if err := it.Err(); err != nil {
		return nil, p.readError(err)
	}
	return due, p.usable()
}
