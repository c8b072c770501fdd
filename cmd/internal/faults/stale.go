package faults

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A stale read is a current one in which each recently written item is replaced by what it was before. It returns
// only states that the item really had, and the store need not keep old versions.

const (
	// mixedStaleness is the age of what the stale reads of the mixture see.
	mixedStaleness = time.Second
	// Beyond these limits the oldest writes are forgotten, which makes reads less stale.
	maxHistory      = 10_000
	maxHistoryBytes = 8 << 20
)

// history is the states of items before their recent writes, oldest first.
type history struct {
	states []oldState
	bytes  int
	// next is the position of the next state. The mixture ignores those before converged.
	next, converged uint64
}

type oldState struct {
	position uint64
	until    time.Time
	region   *store
	tableKey
	item item.Encoded // nil if there was none
}

// add adds a state, and drops those beyond the limits, and those that are too old for the mixture and precede keep.
func (h *history) add(s oldState, keep uint64) {
	s.position = h.next
	h.next++
	h.states, h.bytes = append(h.states, s), h.bytes+len(s.key)+len(s.item)
	for {
		first := &h.states[0]
		needed := first.position >= keep || s.until.Sub(first.until) < mixedStaleness
		if needed && len(h.states) <= maxHistory && h.bytes <= maxHistoryBytes {
			return
		}
		h.bytes -= len(first.key) + len(first.item)
		*first, h.states = oldState{}, h.states[1:]
	}
}

// remember records the items that commands are about to write, if a stale read may need them.
func (s *store) remember(ctx context.Context, in *Injector, cmds ...router.TableCommand) {
	for _, c := range cmds {
		in.mu.Lock()
		wanted := c.Command.Kind != command.Check && in.alwaysLocked(StaleRead, c.Table.Name)
		in.mu.Unlock()
		if !wanted {
			continue
		}
		// After an error, reads of the item are merely not stale.
		if old, err := s.Store.Get(ctx, c.Table, c.Command.Key, false); err == nil {
			in.record(oldState{region: s, tableKey: tableKey{c.Table.ID, string(c.Command.Key)}, item: bytes.Clone(old)})
		}
	}
}

func (in *Injector) record(s oldState) {
	in.mu.Lock()
	defer in.mu.Unlock()
	keep := in.history.next
	for _, r := range in.rules {
		if r.Kind == StaleRead {
			keep = min(keep, r.since)
		}
	}
	s.until = in.now()
	in.history.add(s, keep)
}

// oldItems returns, by key, what a stale read sees of the items that have been written since. The fault of a rule
// sees the table as it was when the rule was added, so that a test does not depend on the machine's speed.
// only is the one key that is wanted, or nil for all.
func (in *Injector) oldItems(region *store, t *catalog.Table, fault *pending, only []byte) map[string]item.Encoded {
	in.mu.Lock()
	defer in.mu.Unlock()
	since, after := fault.since, time.Time{}
	if fault.mixed() {
		since, after = in.history.converged, in.now().Add(-mixedStaleness)
	}
	old := map[string]item.Encoded{}
	for _, s := range slices.Backward(in.history.states) {
		if s.position < since || !s.until.After(after) {
			break
		}
		if s.region == region && s.table == t.ID && (only == nil || s.key == string(only)) {
			old[s.key] = s.item
		}
	}
	return old
}

// stalePage reads the range without a filter or a limit, replaces the items that have changed, and makes the page
// from the result.
func (s *store) stalePage(ctx context.Context, t *catalog.Table, req machine.PageRequest, in *Injector, fault *pending) (machine.Page, error) {
	whole := req
	whole.Filter, whole.Projection, whole.CountOnly, whole.Limit, whole.WithTombstones = nil, nil, false, 0, true
	current, err := s.Store.Page(ctx, t, whole, false)
	if err != nil {
		return current, err
	}
	old, read := in.oldItems(s, t, fault, nil), query.Range{Lo: req.Lo, Hi: req.Hi}
	unread := read.After(current.Last, req.Reverse)
	rows := slices.DeleteFunc(current.Stored, func(row layout.Record) bool {
		_, changed := old[string(itemKey(row.Key, &req))]
		return changed || !row.Exists
	})
	for key, it := range old {
		row, ok, err := rowOf(t, &req, []byte(key), it)
		if err != nil {
			return machine.Page{}, err
		}
		if ok && read.Contains(row.Key) && !(current.More && unread.Contains(row.Key)) {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b layout.Record) int { return bytes.Compare(a.Key, b.Key) })
	if req.Reverse {
		slices.Reverse(rows)
	}
	page, err := machine.Select(req, func() (row layout.Record, ok bool, _ error) {
		if ok = len(rows) > 0; ok {
			row, rows = rows[0], rows[1:]
		}
		return row, ok, nil
	})
	if err != nil || page.More || !current.More {
		return page, err
	}
	// The current page may end at an item that this read does not see, whose key it must not return.
	if page.Last == nil && current.Scanned > 0 && !unread.Empty() {
		req.Lo, req.Hi = unread.Lo, unread.Hi
		return s.stalePage(ctx, t, req, in, fault) // each call passes an item of the history, which is bounded
	}
	if page.Last == nil {
		page.Last = current.Last
	}
	page.More, page.Garbage = true, current.Garbage
	return page, nil
}

// rowOf returns an item as the table or index that a request reads has it, or false if that does not have it.
func rowOf(t *catalog.Table, req *machine.PageRequest, key []byte, it item.Encoded) (row layout.Record, ok bool, err error) {
	if it == nil {
		return row, false, nil
	}
	row = layout.Record{Key: key, Item: it, Exists: true}
	if x := indexOf(t, req); x != nil {
		if row.Key, ok, err = new(index.Of(x)).Entry(nil, it, key); err != nil || !ok {
			return row, false, err
		}
	}
	if req.View != nil {
		if row.Item, err = req.View.Apply(it); err != nil {
			return row, false, err
		}
	}
	row.Size, err = row.Item.Size()
	return row, true, err
}

// indexOf returns the index that a request reads, or nil for the table.
func indexOf(t *catalog.Table, req *machine.PageRequest) *schema.Index {
	for i := range t.Indexes {
		if req.Index != 0 && t.Indexes[i].ID == req.Index {
			return &t.Indexes[i]
		}
	}
	return nil
}

// itemKey returns the key of the item at a position of a page.
func itemKey(position []byte, req *machine.PageRequest) []byte {
	if req.Index != 0 {
		return index.ItemKey(position)
	}
	return position
}
