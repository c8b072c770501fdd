package systable

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Get returns a record or ErrNotFound.
func (t *Table) Get(ctx context.Context, space, key string) (Record, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	encoded, err := encodeKey(space, key)
	if err != nil {
		return Record{}, ErrNotFound // no record can have this key
	}
	table, err := t.lookup(ctx)
	var stored item.Encoded
	if table != nil {
		stored, err = t.node.Router().Get(ctx, table, encoded, true)
		err = t.explain(err)
	}
	if err != nil {
		return Record{}, err
	}
	if stored == nil {
		return Record{}, ErrNotFound
	}
	r, err := decode(stored)
	if r.expired(t.node.Now()) {
		return Record{}, ErrNotFound
	}
	return r, err
}

// Range selects records of a space. The zero value selects all, in ascending order.
type Range struct {
	Prefix string
	// After and Before are exclusive lower and upper bounds, in either direction.
	After, Before string
	Reverse       bool
	// Limit is the maximum number of records, if positive.
	Limit int
	// Stale reads whatever copy is available, which needs no quorum.
	Stale bool
}

func (r Range) request(space string) (machine.PageRequest, error) {
	base, err := definition.PartitionPrefix(item.Binary([]byte(space)))
	req := machine.PageRequest{Lo: base, Hi: schema.PrefixEnd(base), Reverse: r.Reverse, Limit: max(0, r.Limit)}
	if err != nil {
		return req, err
	}
	lo, hi := r.Prefix, string(schema.PrefixEnd([]byte(r.Prefix)))
	if r.After != "" {
		lo = max(lo, r.After+"\x00")
	}
	if r.Before != "" && (hi == "" || r.Before < hi) {
		hi = r.Before
	}
	if lo != "" {
		req.Lo, err = encodeBound(space, lo)
	}
	if hi != "" && err == nil {
		req.Hi, err = encodeBound(space, hi)
	}
	return req, err
}

// encodeBound accepts any length. Bytes beyond the longest key do not change a comparison.
func encodeBound(space, bound string) ([]byte, error) {
	return definition.EncodeKey(keyItem(space, bound[:min(len(bound), MaxKeyBytes+1)]))
}

// List returns the records of a range.
func (t *Table) List(ctx context.Context, space string, r Range) (records []Record, err error) {
	err = t.scan(ctx, space, r, func(record Record) bool {
		records = append(records, record)
		return true
	})
	return records, err
}

// All iterates over a range, and ends after an error. It reads page by page, not from a snapshot.
func (t *Table) All(ctx context.Context, space string, r Range) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		if err := t.scan(ctx, space, r, func(record Record) bool { return yield(record, nil) }); err != nil {
			yield(Record{}, err)
		}
	}
}

// Spaces lists the spaces that have records, which may have expired.
func (t *Table) Spaces(ctx context.Context) (spaces []string, _ error) {
	for req := (machine.PageRequest{Limit: 1}); ; {
		page, err := t.page(ctx, req, true)
		if err != nil || len(page.Items) == 0 && !page.More {
			return spaces, err
		}
		if len(page.Items) == 0 {
			req.Lo = append(slices.Clone(page.Last), 0)
			continue
		}
		first, err := page.Items[0].Decode()
		if err != nil {
			return nil, err
		}
		space := strings.Clone(first.Get(spaceAttribute).Str())
		whole, err := Range{}.request(space)
		if err != nil {
			return nil, err
		}
		spaces, req.Lo = append(spaces, space), whole.Hi
	}
}

func (t *Table) scan(ctx context.Context, space string, r Range, visit func(Record) bool) error {
	req, err := r.request(space)
	if err != nil {
		return err
	}
	for count := 0; bytes.Compare(req.Lo, req.Hi) < 0; {
		page, err := t.page(ctx, req, !r.Stale)
		if err != nil {
			return err
		}
		now := t.node.Now()
		for _, stored := range page.Items {
			record, err := decode(stored)
			if err != nil {
				return err
			}
			if record.expired(now) {
				continue
			}
			if count++; !visit(record) || count == r.Limit {
				return nil
			}
		}
		switch {
		case !page.More:
			return nil
		case r.Reverse:
			req.Hi = page.Last
		default:
			req.Lo = append(slices.Clone(page.Last), 0)
		}
	}
	return nil
}

func (t *Table) page(ctx context.Context, req machine.PageRequest, consistent bool) (machine.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	table, err := t.lookup(ctx)
	if table == nil {
		return machine.Page{}, err
	}
	req.MaxGarbage = machine.MaxPageGarbage
	page, err := t.node.Router().Page(ctx, table, req, consistent)
	return page, t.explain(err)
}
