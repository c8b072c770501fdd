package items

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// maxBatchGets is how many items a BatchGetItem may ask for.
	maxBatchGets = 100
	// maxBatchGetBytes is how many bytes of items it answers with.
	maxBatchGetBytes = limits.MaxBatchGetSize
	// batchGetters is how many items are read at a time.
	batchGetters = 16
)

// batchGetTable is the keys of one table.
type batchGetTable struct {
	name string
	// qualified is the catalog's name, which is the same for the table's name and its ARN.
	qualified  string
	keys       []request.Attributes
	consistent awsjson.Flag
	request.Expressions
	request.Legacy
	// rest is the members but for Keys as they came, for UnprocessedKeys.
	rest []rawMember

	table      *catalog.Table
	projection *expr.Projection
}

type rawMember struct {
	name string
	text []byte
}

type batchGetRequest struct {
	tables []batchGetTable
	// raw is RequestItems as it came.
	raw      []byte
	capacity awsjson.Text
}

func readBatchGetRequest(body []byte, home validate.Home) (*batchGetRequest, error) {
	in := new(batchGetRequest)
	r := awsjson.NewReader(body)
	for r.Struct("BatchGetItemInput") {
		switch string(r.Name()) {
		case "RequestItems":
			start := r.Mark()
			for r.Map("KeysAndAttributes") {
				if r.SkipSurplus(len(in.tables)) {
					continue
				}
				in.add(readBatchGetTable(r), home)
			}
			in.raw = r.Since(start)
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		default:
			r.Skip()
		}
	}
	slices.SortFunc(in.tables, func(a, b batchGetTable) int { return strings.Compare(a.name, b.name) })
	return in, r.End()
}

// add adds the keys of a table. What was said of the table before, under its name
// or its ARN, is forgotten.
func (in *batchGetRequest) add(t batchGetTable, home validate.Home) {
	t.qualified, _ = home.Reach(t.name) // the lookup refuses a wrong ARN
	for i := range in.tables {
		if in.tables[i].qualified == t.qualified {
			in.tables[i] = t
			return
		}
	}
	in.tables = append(in.tables, t)
}

func readBatchGetTable(r *awsjson.Reader) batchGetTable {
	t := batchGetTable{name: string(r.Name())}
	t.Words = request.Bare
	for r.Struct("KeysAndAttributes") {
		name := string(r.Name())
		if name == "Keys" {
			for r.List() {
				if r.SkipSurplus(len(t.keys)) {
					continue
				}
				k := request.ReadAttributes(r)
				if !k.Set {
					k.Item = item.Encode(item.Item{})
				}
				t.keys = append(t.keys, k)
			}
			continue
		}
		start := r.Mark()
		switch {
		case name == "ConsistentRead":
			t.consistent = r.Flag()
		case t.Expressions.Read(r), t.Legacy.Read(r):
		default:
			r.Skip()
			continue
		}
		t.rest = append(t.rest, rawMember{name: name, text: r.Since(start)})
	}
	return t
}

// check is what DynamoDB checks before it looks for the tables.
func (in *batchGetRequest) check() error {
	var c validate.Set
	c.RequireUnshown(len(in.tables) > 0, "RequestItems", "Member must have length greater than or equal to 1")
	if slices.ContainsFunc(in.tables, func(t batchGetTable) bool { return !tableNameFits(t.name) }) {
		var told bytes.Buffer
		if err := json.Compact(&told, in.raw); err != nil {
			return awsjson.Serializationf("")
		}
		c.Require(false, "requestItems", validate.Quoted(told.String()), tableNameRule)
	}
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	total := 0
	for _, t := range in.tables {
		total += len(t.keys)
		t.Legacy.Require(&c, t.Words)
		if n := len(t.keys); n == 0 || n > maxBatchGets {
			rule := "greater than or equal to 1"
			if n > 0 {
				rule = "less than or equal to 100"
			}
			c.RequireUnshown(false, "RequestItems."+t.name+".member.Keys", "Member must have length "+rule)
		}
	}
	if err := c.Err(); err != nil {
		return err
	}
	if total > maxBatchGets {
		return awsjson.Validationf("Too many items requested for the BatchGetItem call")
	}
	if err := in.checkMixture(); err != nil {
		return err
	}
	for i := range in.tables {
		if err := in.tables[i].check(); err != nil {
			return err
		}
	}
	return in.checkDuplicates()
}

// checkDuplicates refuses a key that is asked for twice, before it is known
// whether the table is there: keys of one schema are the same when they are the
// same items.
func (in *batchGetRequest) checkDuplicates() error {
	seen := map[string]struct{}{}
	for _, t := range in.tables {
		for _, k := range t.keys {
			id := t.qualified + "/" + string(k.Item)
			if _, twice := seen[id]; twice {
				return awsjson.Validationf("Provided list of item keys contains duplicates")
			}
			seen[id] = struct{}{}
		}
	}
	return nil
}

// checkMixture refuses an expression for one table and what it has replaced for
// another: all tables have to be asked in one way.
func (in *batchGetRequest) checkMixture() error {
	var all batchGetTable
	for i := range in.tables {
		t := &in.tables[i]
		all.Projection.Set = all.Projection.Set || t.Projection.Set
		if t.AttributesToGet != nil {
			all.AttributesToGet = t.AttributesToGet
		}
	}
	return all.Expressions.Check(&all.Legacy, []string{request.ProjectionExpression}, []string{"AttributesToGet"})
}

func (t *batchGetTable) check() (err error) {
	err = t.Expressions.Check(&t.Legacy, []string{request.ProjectionExpression}, []string{"AttributesToGet"})
	if err != nil {
		return err
	}
	for _, k := range t.keys {
		if k.Invalid != nil {
			return k.Invalid
		}
	}
	t.projection, err = parseProjection(&t.Expressions, t.AttributesToGet)
	return err
}

// batchGet is the reading of one item.
type batchGet struct {
	part   *batchGetTable
	raw    item.Encoded // the key, as an item
	access throttle.Access
	found  item.Encoded
	size   int
	err    error
}

// batchGets finds the tables and the keys, in the order of the request.
func (a *API) batchGets(in *batchGetRequest) ([]batchGet, error) {
	var gets []batchGet
	for i := range in.tables {
		part := &in.tables[i]
		var err error
		if part.table, err = a.table(part.name); err != nil {
			return nil, err
		}
		if err := keysWhole(view{table: part.table}, part.projection.Paths()); err != nil {
			return nil, err
		}
		for _, k := range part.keys {
			key, err := request.Key(&part.table.Table, k.Item)
			if err != nil {
				return nil, err
			}
			gets = append(gets, batchGet{part: part, raw: k.Item, access: readOf(part.table, key, part.consistent.Value)})
		}
	}
	return gets, nil
}

func (a *apiCall) batchGetItem(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readBatchGetRequest(r.Body, a.home)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	gets, err := a.batchGets(in)
	if err != nil {
		return dst, err
	}
	if err := a.admitGets(gets); err != nil {
		return dst, err
	}
	a.announceBatch(ctx, gets)
	unprocessed, err := cutOff(gets, a.getFitting(ctx, r.Use, gets))
	for i := range gets {
		switch g := &gets[i]; {
		case g.access.Rejected:
		case err != nil || unprocessed[i]:
			a.recordFailure(&g.access, g.err)
		default:
			a.recordRead(&g.access, g.size, readUnits(g.size, g.part.consistent.Value))
		}
	}
	if err != nil {
		return dst, err
	}
	return in.answer(dst, gets, unprocessed)
}

// admitGets gives the reads that are not admitted an error. It fails if that is all of them.
func (a *apiCall) admitGets(gets []batchGet) error {
	for i := range gets {
		a.plan(gets[i].access.Table, nil)
	}
	if err := a.enter(); err != nil {
		return err
	}
	some := false
	for i := range gets {
		if a.admitted(&gets[i].access) {
			some = true
		} else {
			gets[i].err = errThrottled
		}
	}
	if !some {
		return gets[0].access.Exception(a.ARNPrefix)
	}
	return nil
}

// getFitting reads items, as many as there is memory for, and returns how many bytes
// of them the answer may have. It waits only for the memory of a part of a large answer.
func (a *apiCall) getFitting(ctx context.Context, use *fairshare.Use, gets []batchGet) (limit int) {
	limit = min(maxBatchGetBytes, use.Fits())
	estimate := 0
	for i := range gets {
		estimate += a.sizes.estimate(gets[i].part.table)
	}
	// The slot comes first, because its holders may be waiting for memory.
	if estimate > interactiveBytes {
		if ok, _ := a.beginLongRead(); !ok && a.Admission != nil {
			limit = fairshare.SmallRead
		}
	}
	_ = use.Read(ctx, min(estimate, limit/4)) // without it, the answer has fewer items
	first := min(batchGetters, len(gets))
	a.getAll(ctx, gets[:first], limit)
	size := 0
	for _, g := range gets[:first] {
		size += footprint(g.found, g.size)
	}
	a.getAll(ctx, gets[first:], limit-size)
	a.getAtLeastOne(ctx, gets)
	return limit
}

// getAtLeastOne waits for the memory of one item, if there was none for any.
func (a *apiCall) getAtLeastOne(ctx context.Context, gets []batchGet) {
	if slices.ContainsFunc(gets, func(g batchGet) bool { return g.err == nil }) {
		return
	}
	if i := slices.IndexFunc(gets, func(g batchGet) bool { return errors.Is(g.err, budget.ErrBusy) }); i >= 0 {
		g := &gets[i]
		found, err := a.getAlone(ctx, g.part.table, g.access.Key, g.part.consistent.Value)
		g.found, g.size, g.err = found.item, found.size, err
	}
}

// errLeft says that an item was not read, because others fill the answer.
var errLeft = storage.Errorf(storage.Unavailable, "the response size limit was reached")

// getAll reads items, several at a time, until they have more bytes than a limit.
func (a *apiCall) getAll(ctx context.Context, gets []batchGet, limit int) {
	var wg sync.WaitGroup
	var bytes atomic.Int64
	workers := min(batchGetters, len(gets))
	for first := range workers {
		wg.Go(func() {
			for i := first; i < len(gets); i += workers {
				g := &gets[i]
				if g.access.Rejected {
					continue
				}
				if bytes.Load() > int64(limit) {
					g.err = errLeft
					continue
				}
				found, err := a.getInBatch(ctx, g.part.table, g.access.Key, g.part.consistent.Value)
				g.found, g.size, g.err = found.item, found.size, err
				bytes.Add(int64(footprint(g.found, g.size)))
			}
		})
	}
	wg.Wait()
}

// cutOff says which items the answer leaves for another request: those that
// could not be read, and those beyond its greatest size. It is an error when
// that is all of them.
func cutOff(gets []batchGet, limit int) ([]bool, error) {
	unprocessed := make([]bool, len(gets))
	left, bytes := 0, 0
	var failure error // of a read that was admitted
	for i, g := range gets {
		if g.err != nil {
			if !canRetry(g.err) && !errors.Is(g.err, budget.ErrBusy) {
				return nil, g.err
			}
			if !g.access.Rejected {
				failure = g.err
			}
			unprocessed[i] = true
			left++
			continue
		}
		size := footprint(g.found, g.size)
		if bytes += size; bytes > limit && bytes > size {
			unprocessed[i] = true
			left++
		}
	}
	if left == len(gets) {
		return nil, failure
	}
	return unprocessed, nil
}

func (in *batchGetRequest) answer(dst []byte, gets []batchGet, unprocessed []bool) ([]byte, error) {
	size := 0
	for i := range gets {
		if g := &gets[i]; !unprocessed[i] && g.part.projection == nil {
			size += footprint(g.found, g.size)
		}
	}
	w := writer{b: growFor(dst, size)}
	w.begin()
	w.member("Responses")
	w.begin()
	read := make([]float64, len(in.tables))
	at := 0
	for i, t := range in.tables {
		w.table(t.name)
		w.b = append(w.b, '[')
		first := true
		for range t.keys {
			g := &gets[at]
			if !unprocessed[at] {
				read[i] += readUnits(g.size, t.consistent.Value)
			}
			at++
			if unprocessed[at-1] || g.found == nil {
				continue
			}
			if !first {
				w.b = append(w.b, ',')
			}
			first = false
			var err error
			if w.b, err = appendProjected(w.b, g.found, t.projection); err != nil {
				return dst, err
			}
		}
		w.b = append(w.b, ']')
	}
	w.end()
	in.unprocessed(&w, gets, unprocessed)
	w.consumedByTable(in.capacity, len(in.tables), func(i int) (string, units) { return in.tables[i].name, units{table: read[i]} })
	w.end()
	return w.b, nil
}

// unprocessed writes UnprocessedKeys: a RequestItems for the next request.
func (in *batchGetRequest) unprocessed(w *writer, gets []batchGet, unprocessed []bool) {
	w.member("UnprocessedKeys")
	w.begin()
	at := 0
	for _, t := range in.tables {
		open := false
		for range t.keys {
			if unprocessed[at] {
				if !open {
					w.table(t.name)
					w.begin()
					w.member("Keys")
					w.b = append(w.b, '[')
					open = true
				} else {
					w.b = append(w.b, ',')
				}
				w.b = awsjson.AppendItem(w.b, gets[at].raw)
			}
			at++
		}
		if open {
			w.b = append(w.b, ']')
			for _, m := range t.rest {
				w.member(m.name)
				w.b = append(w.b, m.text...)
			}
			w.end()
		}
	}
	w.end()
}
