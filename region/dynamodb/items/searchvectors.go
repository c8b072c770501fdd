package items

import (
	"bytes"
	"context"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// searchRequest is a request of SearchVectors.
type searchRequest struct {
	table, index, capacity awsjson.Text
	topK                   awsjson.Int
	vector                 []float32
	invalidVector          error
	// KeyCondition holds the SearchConditionExpression.
	request.Expressions
}

func readSearchRequest(body []byte) (*searchRequest, error) {
	in := new(searchRequest)
	in.Words = request.Bare
	r := awsjson.NewReader(body)
	for r.Struct("SearchVectorsInput") {
		switch string(r.Name()) {
		case "TableName":
			in.table = r.Text()
		case "IndexName":
			in.index = r.Text()
		case "SearchVector":
			in.vector, in.invalidVector = r.Vector("SearchVector")
		case "TopK":
			in.topK = r.Int("Integer")
		case "SearchConditionExpression":
			in.KeyCondition = r.Text()
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		case "ProjectionExpression", "ExpressionAttributeNames", "ExpressionAttributeValues":
			in.Read(r)
		default:
			r.Skip()
		}
	}
	return in, r.End()
}

// searchNeeds counts a search as a read of every item and attribute, since its results and scores
// may reveal any. So an Allow that is limited to certain keys or attributes does not grant it.
func searchNeeds(body []byte) ([]access.Need, error) {
	in, err := readSearchRequest(body)
	if err != nil {
		return nil, err
	}
	n := need("SearchVectors", in.table.Value, in.index, conditionValues{
		attributes: func() ([]string, error) { return nil, nil },
		selects:    func() (string, error) { return selected(in.Projection.Set), nil },
		capacity:   in.capacity,
	})
	n.AllItems = true
	return []access.Need{n}, nil
}

// check validates a request as far as that is possible without its table.
func (in *searchRequest) check() error {
	var c validate.Set
	if in.table.Set && in.table.Value == "" {
		return emptyTableName(&c)
	}
	c.ItemTable(in.table)
	c.Present(in.index.Set, "indexName")
	c.Name(in.index, "indexName")
	c.Present(in.vector != nil, "searchVector")
	c.Present(in.topK.Set, "topK")
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	if err := c.Err(); err != nil {
		return err
	}
	if k := in.topK.Value; k < 1 || k > limits.MaxVectorTopK {
		return awsjson.Validationf("Provided TopK value is out of valid range: %d is not between 1 and %d", k, limits.MaxVectorTopK)
	}
	if in.invalidVector != nil {
		return in.invalidVector
	}
	return in.Check(new(request.Legacy), []string{request.ProjectionExpression, "KeyConditionExpression"}, nil)
}

// parse returns the condition and the projection. Both are nil if they are absent.
func (in *searchRequest) parse() (condition *expr.Condition, projection *expr.Projection, err error) {
	b, err := in.Bindings()
	if err != nil {
		return nil, nil, err
	}
	if in.KeyCondition.Set {
		if condition, err = expr.ParseSearchCondition(in.KeyCondition.Value, b); err != nil {
			return nil, nil, err
		}
	}
	if in.Projection.Set {
		if projection, err = expr.ParseProjection(in.Projection.Value, b); err != nil {
			return nil, nil, err
		}
	}
	return condition, projection, b.Unused()
}

// searchable returns the vector index that a request names.
func (in *searchRequest) searchable(t *catalog.Table) (*schema.VectorIndex, error) {
	name := in.index.Value
	switch x := t.VectorIndex(name); {
	case x == nil && t.Index(name) != nil:
		return nil, awsjson.Validationf("SearchVectors cannot read the secondary index %s. Use Query or Scan.", name)
	case x == nil:
		return nil, awsjson.Validationf("The table does not have the specified index: %s", name)
	case x.Building:
		return nil, awsjson.Validationf("Cannot search backfilling vector index: %s", name)
	case len(in.vector) != x.Dimensions:
		return nil, awsjson.Validationf("One or more parameter values were invalid: SearchVector has %d dimensions, but the index %s has %d", len(in.vector), name, x.Dimensions)
	default:
		return x, nil
	}
}

// query returns what a request asks of the index x.
func (in *searchRequest) query(t *catalog.Table, x *schema.VectorIndex, condition *expr.Condition, projection *expr.Projection) (q router.VectorQuery, err error) {
	q = router.VectorQuery{Index: x.ID, Vector: in.vector, TopK: int(in.topK.Value), Condition: condition, Attributes: x.Projected(&t.Table)}
	if err := checkSearchCondition(x, condition); err != nil {
		return q, err
	}
	if projection == nil {
		q.Omit = x.Attribute
		return q, nil
	}
	projected := q.Attributes
	if q.Attributes, err = names(projection.Paths()); projected != nil {
		// As in DynamoDB, the results lack a requested attribute that the index does not project.
		q.Attributes = slices.DeleteFunc(q.Attributes, func(name string) bool { return !slices.Contains(projected, name) })
	}
	return q, err
}

func (a *apiCall) searchVectors(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readSearchRequest(r.Body)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	condition, projection, err := in.parse()
	if err != nil {
		return dst, err
	}
	t, err := a.tableWithIndex(in.table.Value, in.index.Value)
	if err != nil {
		return dst, err
	}
	x, err := in.searchable(t)
	if err != nil {
		return dst, err
	}
	q, err := in.query(t, x, condition, projection)
	if err != nil {
		return dst, err
	}
	a.plan(t, nil)
	a.demand.work.Reads = searchReads
	if err := a.enter(); err != nil {
		return dst, err
	}
	// A search has no capacity units, so its account pays as for an eventually consistent read of as many bytes.
	read := throttle.Access{Table: t, Scan: true, OnlyAccount: true, MinUnits: readUnits(0, false)}
	if !a.admitted(&read) {
		return dst, read.Exception(a.ARNPrefix)
	}
	var size, memory int
	found, err := budget.Read(ctx, a.memory, func() (router.VectorResult, int, error) {
		found, err := a.store.SearchVectors(budget.WithAccount(ctx, a.memory), t, q)
		if err == nil {
			size, memory, err = projectMatches(found.Matches, projection)
		}
		return found, memory, err
	})
	if err != nil {
		a.Throttle.Settle(&read, 0, nil)
		a.recordVector(usage.Access{Table: t})
		return dst, err
	}
	consumed := max(found.ExaminedBytes+int64(size), limits.MinVectorBytes)
	a.Throttle.Settle(&read, readUnits(int(consumed), false), nil)
	a.recordVector(usage.Access{Table: t, Vector: usage.Vector{Index: x, Bytes: consumed, Returned: len(found.Matches)}})
	return in.appendResponse(growFor(dst, memory), found.Matches, consumed), nil
}

// projectMatches applies a projection, whose paths may be nested, and returns the size of the items
// and their footprint.
func projectMatches(matches []router.VectorMatch, p *expr.Projection) (size, memory int, err error) {
	for i := range matches {
		m := &matches[i]
		if p != nil {
			if m.Item, err = p.Apply(m.Item); err != nil {
				return 0, 0, err
			}
		}
		n, err := m.Item.Size()
		if err != nil {
			return 0, 0, err
		}
		size, memory = size+n, memory+footprint(m.Item, n)
	}
	if size > limits.MaxVectorResultSize {
		return 0, 0, awsjson.Validationf("The search results exceed the maximum response size of 16 MB. Lower TopK, or use a ProjectionExpression.")
	}
	return size, memory, nil
}

func (in *searchRequest) appendResponse(dst []byte, matches []router.VectorMatch, consumed int64) []byte {
	w := writer{b: dst}
	w.begin()
	if in.capacity.Or("NONE") != "NONE" {
		w.member("ConsumedCapacity")
		w.begin()
		w.double("VectorSearchRequestBytes", float64(consumed))
		w.end()
	}
	w.member("SearchResults")
	w.b = append(w.b, '[')
	for i, m := range matches {
		if i > 0 {
			w.b = append(w.b, ',')
		}
		w.begin()
		w.member("Item")
		w.b = awsjson.AppendItem(w.b, m.Item)
		w.double("Score", m.Score)
		w.end()
	}
	w.b = append(w.b, ']')
	w.end()
	return w.b
}

// double writes a finite number as a member. It always has a fraction, so that clients read a float.
func (w *writer) double(name string, f float64) {
	w.member(name)
	start := len(w.b)
	if w.b = strconv.AppendFloat(w.b, f, 'f', -1, 64); bytes.IndexByte(w.b[start:], '.') < 0 {
		w.b = append(w.b, ".0"...)
	}
}
