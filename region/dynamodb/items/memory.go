package items

import (
	"context"
	"hash/fnv"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// itemSizes estimates the size of each table's items from recent requests. Tables may share a slot,
// and concurrent updates may be lost.
type itemSizes [4096]atomic.Int32

func (s *itemSizes) slot(t *catalog.Table) *atomic.Int32 {
	h := fnv.New32a()
	h.Write([]byte(t.ID))
	return &s[h.Sum32()%uint32(len(s))]
}

// estimate returns 0 if no item of the table has been seen.
func (s *itemSizes) estimate(t *catalog.Table) int { return int(s.slot(t).Load()) }

// observe raises the estimate quickly, and lowers it slowly. Sizes are rounded up, so that similar
// items cause no writes to shared memory.
func (s *itemSizes) observe(t *catalog.Table, size int) {
	slot, seen := s.slot(t), int32(size|255)
	switch old := slot.Load(); {
	case old == 0:
		slot.Store(seen)
	case seen > old:
		slot.Store(seen - (seen-old)/2)
	case seen < old:
		slot.Store(seen + (old-seen)*7/8)
	}
}

// reserveWrites reserves memory for the stored items that commands rewrite or return. A write cannot
// be repeated with a larger reservation, so this goes by the estimate.
func (a *apiCall) reserveWrites(ctx context.Context, limit int, capacity awsjson.Text, cmds ...router.TableCommand) error {
	// Admission comes first, so that a queued request holds no reservation.
	for _, c := range cmds {
		a.plan(c.Table, c.Command)
	}
	if err := a.enter(); err != nil {
		return err
	}
	expected := func() int {
		total, unknown := 0, 0
		for _, c := range cmds {
			returnsItem := c.Command.Return != command.ReturnNone || c.Command.ReturnOnFailure ||
				len(c.Table.Indexes) > 0 && capacity.Or("NONE") != "NONE" // see count
			if c.Command.Kind == command.Put && !returnsItem {
				continue // the body's reservation covers it
			}
			size := a.sizes.estimate(c.Table)
			if total += size; size == 0 {
				unknown = limits.MaxItemSize
			}
		}
		return min(total+unknown, limit)
	}
	for size := expected(); size > budget.Allowance; {
		if err := a.memory.Reserve(ctx, size); err != nil {
			return err
		}
		// Other requests may have corrected the estimate during the wait.
		reserved := size
		if size = expected(); size <= budget.Allowance {
			a.memory.Settle(0)
		} else if size <= 2*reserved {
			break
		}
	}
	return nil
}

// sizedItem is an item, nil if there is none, and its size.
type sizedItem struct {
	item item.Encoded
	size int
}

// readItem returns an item and its footprint, which the caller must charge.
func (a *API) readItem(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (found sizedItem, bytes int, err error) {
	found.item, err = a.items.Get(ctx, t, key, consistent)
	if err != nil || found.item == nil {
		return sizedItem{}, 0, err
	}
	if found.size, err = found.item.Size(); err != nil {
		return sizedItem{}, 0, err
	}
	bytes = footprint(found.item, found.size)
	a.sizes.observe(t, bytes)
	return found, bytes, nil
}

// getAlone reads the only item of a request. It waits for memory if necessary.
func (a *apiCall) getAlone(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (sizedItem, error) {
	return budget.Read(ctx, a.memory, func() (sizedItem, int, error) { return a.readItem(ctx, t, key, consistent) })
}

// getInBatch reads an item beside others. It fails with budget.ErrBusy instead of waiting.
func (a *apiCall) getInBatch(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (sizedItem, error) {
	expected := a.sizes.estimate(t)
	if err := a.memory.Charge(expected); err != nil {
		return sizedItem{}, err
	}
	found, bytes, err := a.readItem(ctx, t, key, consistent)
	if bytes <= expected {
		a.memory.Refund(expected - bytes)
	} else if err := a.memory.Charge(bytes - expected); err != nil {
		a.memory.Refund(expected)
		return sizedItem{}, err
	}
	return found, budget.ReadError(err)
}

// getAtomically reads the items of a transaction. It waits for memory if necessary.
func (a *apiCall) getAtomically(ctx context.Context, keys []router.TableKey) ([]layout.Record, error) {
	expected := 0
	for _, k := range keys {
		expected += a.sizes.estimate(k.Table)
	}
	if err := a.memory.Reserve(ctx, min(expected, limits.MaxTransactSize)); err != nil {
		return nil, err
	}
	return budget.Read(ctx, a.memory, func() (found []layout.Record, total int, err error) {
		found, err = a.items.GetAll(budget.WithAccount(ctx, a.memory), keys)
		for i, s := range found {
			bytes := footprint(s.Item, s.Size)
			a.sizes.observe(keys[i].Table, bytes)
			total += bytes
		}
		return found, total, err
	})
}

// chargedPage reads a page. It waits for memory if necessary, unless the request holds some.
func (a *apiCall) chargedPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	if req.Index != 0 {
		ctx = budget.WithAccount(ctx, a.memory)
	}
	return budget.Read(ctx, a.memory, func() (machine.Page, int, error) {
		page, err := a.items.Page(ctx, t, req, consistent)
		return page, pageFootprint(&page), err
	})
}

// reservePage reserves for a page of total bytes, of which req has read the first part. It does not
// hold that part while it waits, and reads it again afterwards.
func (a *apiCall) reservePage(ctx context.Context, t *catalog.Table, req machine.PageRequest, part *machine.Page, total int, consistent bool) (err error) {
	if a.memory.TryReserve(total - part.ScannedBytes + limits.MaxItemSize) {
		return nil
	}
	a.memory.Refund(pageFootprint(part))
	*part = machine.Page{}
	_ = a.memory.Reserve(ctx, total+limits.MaxItemSize) // without it, the page ends early
	*part, err = a.chargedPage(ctx, t, req, consistent)
	return err
}

// pageFootprint is footprint for the items of a page.
func pageFootprint(p *machine.Page) int {
	encoded := 0
	for _, it := range p.Items {
		encoded += len(it)
	}
	return max(encoded, 2*(encoded-p.ScannedBytes))
}

// growFor makes room in a response for items with a footprint, so that it is not copied as it grows.
func growFor(dst []byte, bytes int) []byte { return awsjson.Grow(dst, bytes+bytes/16) }
