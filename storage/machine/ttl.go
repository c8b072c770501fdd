package machine

import (
	"bytes"
	"math"
	"strconv"
	"sync"
	"sync/atomic"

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
	if it == nil || s == nil || s.TTLAttribute == "" {
		return 0
	}
	v, ok, err := it.Attribute(s.TTLAttribute)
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
func (a *applier) evaluateTend(c *command.Command, old *layout.Record) effect {
	if !old.Exists {
		return effect{}
	}
	switch t := a.expiry(old.Item); {
	case a.handingOver && a.level >= command.VersionStrongExtensions:
		// The item expires in the partition that takes over, and must not do so twice.
	case t != 0 && t*1000 <= a.millis && (c.ExpireUntil == 0 || t*1000 <= c.ExpireUntil):
		return effect{action: expire}
	}
	return effect{action: note}
}

// backfillItem updates an item's TTL queue entry and index entries without changing the item.
func (a *applier) backfillItem(key []byte, old *layout.Record) error {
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
		a.batch.Remove(layout.TTLKey(a.p.ks, from, key), 0)
	}
	if to != 0 {
		a.batch.Put(layout.TTLKey(a.p.ks, to, key)) // not Insert: a lost item leaves its entry, and nothing repairs that
		if a.earliestExpiry == 0 || to < a.earliestExpiry {
			a.earliestExpiry = to
		}
	}
}

// dueCursor lets Due skip the start of the TTL queue, where the engine would have to pass the
// deleted entry of every item that has expired, in any partition of the keyspace.
type dueCursor struct {
	// earliest is the least expiry time that was committed since Due last began, or 0.
	earliest atomic.Int64
	mu       sync.Mutex // held by Due
	// from is a key below which the partition has no entry, except from earliest on.
	from []byte
}

// rewind is called after entries from an expiry time on were committed. 0 means none.
func (c *dueCursor) rewind(seconds int64) {
	for seconds != 0 {
		old := c.earliest.Load()
		if old != 0 && old <= seconds || c.earliest.CompareAndSwap(old, seconds) {
			return
		}
	}
}

// Due returns up to limit keys whose TTL has passed at nowMillis, earliest first. If other
// partitions in the keyspace have many due, or many entries were deleted, it may stop early, and the
// next call resumes there.
func (p *Partition) Due(nowMillis int64, limit int) ([][]byte, error) {
	m := p.meta.Load()
	if err := p.usable(); err != nil || m.Retired() {
		return nil, err
	}
	c := &p.due
	c.mu.Lock()
	defer c.mu.Unlock()
	// This precedes the view, so a commit that the view lacks rewinds the next call.
	earliest := c.earliest.Swap(0)
	if c.from == nil {
		c.from = layout.AppendSection(nil, p.ks, layout.TTLQueue)
	} else if key := layout.TTLKey(p.ks, earliest, nil); earliest != 0 && bytes.Compare(key, c.from) < 0 {
		c.from = key
	}
	end := layout.TTLKey(p.ks, nowMillis/1000+1, nil)
	if limit <= 0 || nowMillis < 0 || bytes.Compare(c.from, end) >= 0 {
		return nil, nil
	}
	view := p.engine.View()
	defer view.Close()
	scan := ownedScan{view: view, meta: m, limit: limit, skips: p.skipLimit, garbage: p.garbageLimit}
	if err := scan.collect(c.from, end, layout.PrefixSize+8); err != nil {
		return nil, p.readError(err)
	}
	switch {
	case scan.first != nil:
		c.from = scan.first
	case scan.resume != nil:
		c.from = scan.resume
	default:
		c.from = end
	}
	return scan.keys, p.usable()
}
