package machine

import (
	"math"
	"strconv"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// maxTTLAge is five years in seconds. TTL values further in the past are ignored.
	maxTTLAge = 5 * 365 * 24 * 60 * 60
	// maxExpiry bounds TTL values. It is in the year 36812.
	maxExpiry = 1 << 40
)

// expiry returns an item's TTL in Unix seconds, or 0 if the item is nil or does not expire.
func (a *applier) expiry(it item.Encoded) int64 {
	s := a.meta.Settings
	if it == nil || s == nil || s.Expiry == "" {
		return 0
	}
	v, ok, err := it.Attribute(s.Expiry)
	if err != nil || !ok || v.Kind() != item.N {
		return 0
	}
	if t := ttlSeconds(v.Number()); t > a.millis/1000-maxTTLAge && t > 0 {
		return t
	}
	return 0
}

// ttlSeconds rounds n up to whole seconds. It returns 0 if n is out of range.
func ttlSeconds(n item.Number) int64 {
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

// evaluateTend expires or backfills an item. It reads the TTL from the item, because the settings
// may have changed since the item was queued.
func (a *applier) evaluateTend(c *command.Command, old *Stored) effect {
	if !old.Exists {
		return effect{}
	}
	switch t := a.expiry(old.Item); {
	case t != 0 && t*1000 <= a.millis && (c.ExpireUntil == 0 || t*1000 <= c.ExpireUntil):
		return effect{action: expire}
	}
	return effect{action: note}
}

// backfillItem updates an item's TTL queue entry and index entries without changing the item.
func (a *applier) backfillItem(key []byte, old *Stored) error {
	noted := *old
	noted.Expires = a.expiry(old.Item)
	noted.OversizedKey = old.OversizedKey || a.oversizedKey(key, old.Item, old.Size)
	if noted.Expires != old.Expires || noted.OversizedKey != old.OversizedKey {
		a.moveTTLEntry(key, old.Expires, noted.Expires)
		a.scratch = layout.AppendRecord(a.scratch[:0], &noted)
		a.overlay[string(key)] = a.batch.Put(a.itemKey(key), a.scratch, old.Item)
	}
	return a.backfill(key, old, noted)
}

// moveTTLEntry moves a key within the TTL queue. A time of 0 means not queued.
func (a *applier) moveTTLEntry(key []byte, from, to int64) {
	if from == to {
		return
	}
	if from != 0 {
		a.batch.Delete(layout.TTLKey(a.p.ks, from, key))
	}
	if to != 0 {
		a.batch.Put(layout.TTLKey(a.p.ks, to, key))
	}
}

// Due returns up to limit keys whose TTL has passed at nowMillis, earliest first. If other
// partitions in the keyspace have many due, it may stop early, and the next call resumes there.
func (p *Partition) Due(nowMillis int64, limit int) ([][]byte, error) {
	m := p.meta.Load()
	if err := p.usable(); err != nil || m.Retired() {
		return nil, err
	}
	view := p.engine.View()
	defer view.Close()
	lo := layout.AppendSection(nil, p.ks, layout.TTLQueue)
	if cursor := p.dueCursor.Load(); cursor != nil {
		lo = *cursor
	}
	scan := ownedScan{view: view, meta: m, limit: limit, skips: p.skipLimit}
	if err := scan.collect(lo, layout.TTLKey(p.ks, nowMillis/1000+1, nil), layout.PrefixSize+8); err != nil {
		return nil, p.readError(err)
	}
	if scan.resume != nil {
		p.dueCursor.Store(&scan.resume)
	} else if len(scan.keys) < limit {
		p.dueCursor.Store(nil)
	}
	return scan.keys, p.usable()
}
