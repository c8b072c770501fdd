package faults

import (
	"bytes"
	"context"
	"iter"
	"strconv"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/query"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// partitionKeyTries bounds the search for a partition key whose hash precedes an item's. In a table of n partition
// keys, it takes about n tries.
const partitionKeyTries = 20_000

// shortPage examines half of the items that the page would have, and at least one.
func (s *store) shortPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	page, err := s.Store.Page(ctx, t, req, consistent)
	if err != nil || page.Scanned == 0 {
		return page, err
	}
	req.Limit = max(page.Scanned/2, 1)
	page, err = s.Store.Page(ctx, t, req, consistent)
	return final(page, &req), err
}

// emptyPage returns a page that ends before the first item that matches, at a key after the start. Clients therefore
// never get the same key twice. If there is no such key, the page has that one item.
func (s *store) emptyPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	req.Limit = 1
	page, err := s.Store.Page(ctx, t, req, consistent)
	if err == nil && page.Count > 0 {
		if gap := keyBefore(t, &req, page.Last); gap != nil {
			page = machine.Page{More: true, Last: gap}
		}
	}
	return final(page, &req), err
}

// final keeps the caller from filling a page up, in the same way as a store that has passed too many deleted items.
func final(page machine.Page, req *machine.PageRequest) machine.Page {
	if page.More {
		page.Garbage = req.MaxGarbage + 1
	}
	return page
}

// keyBefore returns a valid position in a request's range that precedes its first item, or nil if it finds none. To a
// client, that is the key of an item which has been deleted.
func keyBefore(t *catalog.Table, req *machine.PageRequest, first []byte) []byte {
	key, err := t.DecodeKey(itemKey(first, req))
	if err != nil {
		return nil
	}
	if d := indexOf(t, req); d != nil {
		values, err := d.Values(first)
		if err != nil {
			return nil
		}
		for _, a := range values {
			key = key.With(a.Name, a.Value)
		}
	}
	whole := query.Range{Lo: req.Lo, Hi: req.Hi}
	rest := whole.After(first, req.Reverse)
	for other := range otherKeys(&t.Table, key) {
		encoded, err := t.EncodeKey(other)
		if err != nil {
			continue // such as an empty string
		}
		row, ok, err := rowOf(t, req, encoded, item.Encode(other))
		if err == nil && ok && whole.Contains(row.Key) && !rest.Contains(row.Key) && !bytes.Equal(row.Key, first) {
			return row.Key
		}
	}
	return nil
}

// otherKeys yields the neighbors of a key on both sides, and then the key with other partition keys. Those are
// ordered by their hashes, also among the equal keys of an index.
func otherKeys(t *schema.Table, key item.Item) iter.Seq[item.Item] {
	return func(yield func(item.Item) bool) {
		if t.Sort != nil {
			for _, v := range neighbors(key.Get(t.Sort.Name)) {
				if !yield(key.With(t.Sort.Name, v)) {
					return
				}
			}
		}
		for i := range int64(partitionKeyTries) {
			v := ofKind(t.Partition.Kind, strconv.FormatInt(i, 10))
			if t.Partition.Kind == item.N {
				v = item.Num(item.NumberFromInt(i))
			}
			if !yield(key.With(t.Partition.Name, v)) {
				return
			}
		}
	}
}

// neighbors returns values a little below and above v.
func neighbors(v item.Value) (near []item.Value) {
	if v.Kind() == item.N {
		for _, step := range []int64{-1, 1} {
			if n, err := v.Number().Add(item.NumberFromInt(step)); err == nil {
				near = append(near, item.Num(n))
			}
		}
		return near
	}
	s := v.Str()
	_, width := utf8.DecodeLastRuneInString(s)
	stem := s[:len(s)-width]
	return []item.Value{ofKind(v.Kind(), stem+"!"), ofKind(v.Kind(), stem), ofKind(v.Kind(), s+"!")}
}

func ofKind(kind item.Kind, s string) item.Value {
	if kind == item.B {
		return item.Binary([]byte(s))
	}
	return item.String(s)
}
