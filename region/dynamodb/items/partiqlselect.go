package items

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The key conditions of a WHERE clause determine what a SELECT reads: single items, ranges within partitions, or
// the whole table if it does not name the partition key. Every item that is read is filtered by the whole clause,
// so the key conditions affect only the cost, never the result.

// span is a key range that a SELECT reads.
type span struct {
	query.Range
	partition []byte // the partition key, in an encoding that keeps its order
	loose     bool
}

// spans returns the key ranges that can satisfy the WHERE clause, sorted and disjoint. It reports false for a full
// scan.
func (s *statement) spans() ([]span, bool, error) {
	partition, sort := keysOf(s.view.keys())
	places, keyed, err := s.Where.KeyRanges(partition, sort)
	if err != nil || !keyed {
		return []span{{}}, false, err
	}
	var spans []span
	for _, place := range places {
		r, err := s.view.rangeOf(place.Partition, nil)
		if err != nil {
			return nil, true, err
		}
		for i := range place.Sort {
			part, err := s.view.rangeOf(place.Partition, &place.Sort[i])
			if err != nil {
				return nil, true, err
			}
			r = intersection(r, part)
		}
		if !r.Empty() {
			spans = append(spans, span{r, item.AppendKey(nil, place.Partition), place.Loose})
		}
	}
	spans, err = disjoint(spans)
	return spans, true, err
}

// rangeOf returns the key range of one partition key, narrowed by term if that is not nil.
func (v view) rangeOf(partition item.Value, term *expr.KeyTerm) (query.Range, error) {
	if v.index == nil {
		return query.Keys(&v.table.Table, partition, term)
	}
	var terms []expr.KeyTerm
	if term != nil {
		terms = []expr.KeyTerm{*term}
	}
	return v.entries([]item.Value{partition}, terms)
}

func intersection(a, b query.Range) query.Range {
	if bytes.Compare(b.Lo, a.Lo) > 0 {
		a.Lo = b.Lo
	}
	if len(a.Hi) == 0 || len(b.Hi) > 0 && bytes.Compare(b.Hi, a.Hi) < 0 {
		a.Hi = b.Hi
	}
	return a
}

// disjoint sorts spans, and merges overlapping ones if they are equal or loose. Like DynamoDB, it rejects any other
// overlap.
func disjoint(spans []span) ([]span, error) {
	slices.SortStableFunc(spans, func(a, b span) int { return bytes.Compare(a.Lo, b.Lo) })
	var apart []span
	for _, next := range spans {
		if len(apart) == 0 {
			apart = append(apart, next)
			continue
		}
		last := &apart[len(apart)-1]
		same := bytes.Equal(last.Lo, next.Lo) && bytes.Equal(last.Hi, next.Hi)
		switch {
		case len(last.Hi) > 0 && bytes.Compare(last.Hi, next.Lo) <= 0:
			apart = append(apart, next)
		case !same && !last.loose && !next.loose:
			return nil, awsjson.Validationf("Overlapping conditions with range keys are not supported in where clause")
		default:
			last.loose = last.loose || next.loose
			if len(last.Hi) > 0 && (len(next.Hi) == 0 || bytes.Compare(next.Hi, last.Hi) > 0) {
				last.Hi = next.Hi
			}
		}
	}
	return apart, nil
}

// arrange sorts spans by the statement's ORDER BY, and reports whether each is read in reverse.
func (s *statement) arrange(spans []span, keyed bool) (reverse bool, err error) {
	if len(s.Order) == 0 {
		return false, nil
	}
	switch {
	case s.Where == nil:
		return false, awsjson.Validationf("Must have WHERE clause in the statement when using ORDER BY clause.")
	case !keyed:
		return false, awsjson.Validationf("Must have at least one non-optional hash key condition in WHERE clause when using ORDER BY clause.")
	}
	partition, sort := keysOf(s.view.keys())
	several := slices.ContainsFunc(spans, func(x span) bool { return !bytes.Equal(x.partition, spans[0].partition) })
	byPartition := false
	for _, order := range s.Order {
		if order.Name != partition.Name && order.Name != sort.Name {
			return false, awsjson.Validationf("Variable reference %s in ORDER BY clause must be part of the primary key", order.Name)
		}
		byPartition = byPartition || order.Name == partition.Name
		reverse = order.Descending
	}
	switch {
	case several && !byPartition:
		return false, awsjson.Validationf("Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause.")
	case several && s.Order[0].Name != partition.Name:
		return false, awsjson.Validationf("The hash key must come first in ORDER BY clause when more than one hash key condition specified in WHERE clause.")
	}
	backwards := s.Order[0].Descending
	slices.SortStableFunc(spans, func(a, b span) int {
		c := bytes.Compare(a.partition, b.partition)
		if backwards {
			c = -c
		}
		if c != 0 {
			return c
		}
		if reverse {
			return bytes.Compare(b.Lo, a.Lo)
		}
		return bytes.Compare(a.Lo, b.Lo)
	})
	return reverse, nil
}

// selection is the state of a SELECT in progress.
type selection struct {
	page     machine.PageRequest
	spans    []span
	items    []item.Encoded
	consumed float64
	// next and last are the resume position, if there are more results.
	next *place
	last []byte
}

// selection checks a SELECT against its table.
func (in *executeRequest) selection() (*selection, error) {
	spans, keyed, err := in.spans()
	if err != nil {
		return nil, err
	}
	sel := &selection{spans: spans}
	if sel.page.Reverse, err = in.arrange(spans, keyed); err != nil {
		return nil, err
	}
	if sel.page.Projection, err = in.columns(); err != nil {
		return nil, err
	}
	if err := keysWhole(in.view, in.Where.Paths()); err != nil {
		return nil, err
	}
	if keyed {
		if err := in.view.checkProjected(in.Where); err != nil {
			return nil, err
		}
	}
	// The filter is set afterwards, because an index does not fetch attributes that only the filter uses.
	if err := in.view.show(new(pageRequest), &sel.page); err != nil {
		return nil, err
	}
	sel.page.Filter = in.Where
	return sel, nil
}

func (a *apiCall) selectItems(ctx context.Context, in *executeRequest, dst []byte) ([]byte, error) {
	sel, err := in.selection()
	if err != nil {
		return dst, err
	}
	from := place{}
	if in.token.Set {
		if from, err = in.decodeToken(sel.spans); err != nil {
			return dst, err
		}
	}
	if err := a.readSpans(ctx, in, sel, from); err != nil {
		return dst, err
	}
	for i := range sel.items {
		if sel.items[i], err = in.show(sel.items[i]); err != nil {
			return dst, err
		}
	}
	w := writer{b: dst}
	w.begin()
	w.consumed(in.capacity, in.Table, in.view.units(sel.consumed))
	w.member("Items")
	w.b = awsjson.AppendItems(w.b, sel.items)
	if sel.next != nil {
		if sel.last != nil {
			last, err := in.view.last(sel.last)
			if err != nil {
				return dst, err
			}
			w.key("LastEvaluatedKey", last)
		}
		w.member("NextToken")
		w.b = awsjson.AppendString(w.b, in.encodeToken(*sel.next, a.movable))
	}
	w.end()
	return w.b, nil
}

// readSpans reads from a position until the page is full.
func (a *apiCall) readSpans(ctx context.Context, in *executeRequest, sel *selection, from place) error {
	req := sel.page
	req.Limit, req.MaxBytes, req.MaxGarbage = int(in.limit.Value), machine.MaxPageBytes, machine.MaxPageGarbage
	for i := from.span; i < len(sel.spans); i++ {
		keys := sel.spans[i].Range
		if i == from.span && from.after != nil {
			keys = keys.After(from.after, req.Reverse)
		}
		if keys.Empty() {
			continue
		}
		req.Lo, req.Hi = keys.Lo, keys.Hi
		x := pageOf(in.view, keys.Lo, sel.spans[i].partition == nil, in.consistent.Value)
		if err := a.admit(&x); err != nil {
			if sel.consumed == 0 {
				return err
			}
			sel.next = &place{span: i} // return the items that were already read and charged as a page
			return nil
		}
		page, err := a.meteredPage(ctx, &x, req, in.consistent.Value)
		if errors.Is(err, budget.ErrBusy) && sel.consumed > 0 {
			sel.next = &place{span: i}
			return nil
		}
		if err != nil {
			return err
		}
		sel.items = append(sel.items, page.Items...)
		sel.consumed += readUnits(page.ScannedBytes, in.consistent.Value)
		if page.Last != nil {
			sel.last = page.Last
		}
		if page.More && !keys.Ends(page.Last, req.Reverse) {
			sel.next = &place{i, page.Last}
			return nil
		}
		if in.limit.Set {
			req.Limit -= page.Scanned
		}
		req.MaxBytes -= page.ScannedBytes
		if in.limit.Set && req.Limit <= 0 || req.MaxBytes <= 0 || req.SpendGarbage(page.Garbage) {
			if i+1 < len(sel.spans) {
				sel.next = &place{span: i + 1}
			}
			return nil
		}
	}
	return nil
}

// place is the resume position of a SELECT: a span, and the key in it after which to continue.
type place struct {
	span  int
	after []byte
}

// maxNextToken is how long a NextToken may be.
const maxNextToken = 32768

// digest identifies the statement, so that a NextToken cannot be used with another. If it is movable, all replicas
// that order their keys alike accept it.
func (in *executeRequest) digest(movable bool) []byte {
	t := in.view.table
	id := t.ID
	if movable && t.Strong != nil {
		id = t.Strong.ID
	} else if movable && t.Global != nil {
		id = t.Global.ID + string(t.HashSeed[:])
	}
	h := sha256.New()
	h.Write([]byte(id + " " + strconv.Quote(in.text.Value)))
	for _, v := range in.parameters {
		h.Write(item.AppendValue(nil, v))
	}
	return h.Sum(nil)[:16]
}

func (in *executeRequest) encodeToken(p place, movable bool) string {
	b := binary.AppendUvarint(in.digest(movable), uint64(p.span))
	return base64.StdEncoding.EncodeToString(append(b, p.after...))
}

func (in *executeRequest) decodeToken(spans []span) (place, error) {
	wrong := awsjson.Validationf("NextToken does not match request")
	b, err := base64.StdEncoding.DecodeString(in.token.Value)
	rest, ok := bytes.CutPrefix(b, in.digest(false))
	if !ok {
		rest, ok = bytes.CutPrefix(b, in.digest(true))
	}
	if err != nil || !ok {
		return place{}, wrong
	}
	at, width := binary.Uvarint(rest)
	if width <= 0 || at >= uint64(len(spans)) {
		return place{}, wrong
	}
	p := place{span: int(at)}
	if len(rest) > width {
		if p.after = rest[width:]; !spans[at].Contains(p.after) {
			return place{}, wrong
		}
	}
	return p, nil
}
