package items

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The API's names of the requests.
const (
	queryInput = "QueryInput"
	scanInput  = "ScanInput"
)

// pageRequest is a request of Query or Scan.
type pageRequest struct {
	isQuery        bool
	table, index   awsjson.Text
	consistent     awsjson.Flag
	selects        awsjson.Text
	limit          awsjson.Int
	startKey       request.Attributes
	forward        awsjson.Flag // Query
	segment, total awsjson.Int  // Scan
	capacity       awsjson.Text

	request.Expressions
	request.Legacy
}

func readPageRequest(body []byte, class string) (*pageRequest, error) {
	in := &pageRequest{isQuery: class == queryInput}
	r := awsjson.NewReader(body)
	in.Words = request.Bare
	for r.Struct(class) {
		switch string(r.Name()) {
		case "TableName":
			in.table = r.Text()
		case "IndexName":
			in.index = r.Text()
		case "ConsistentRead":
			in.consistent = r.Flag()
		case "Select":
			in.selects = r.Text()
		case "Limit":
			in.limit = r.Int("Integer")
		case "ExclusiveStartKey":
			in.startKey = request.ReadAttributes(r)
		case "ScanIndexForward":
			in.forward = r.Flag()
		case "Segment":
			in.segment = r.Int("Integer")
		case "TotalSegments":
			in.total = r.Int("Integer")
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		default:
			if !in.Expressions.Read(r) && !in.Legacy.Read(r) {
				r.Skip()
			}
		}
	}
	return in, r.End()
}

// check is what DynamoDB checks first of both operations: the numbers, and only if
// they are right, the names.
func (in *pageRequest) check() error {
	var c validate.Set
	const least, most = "Member must have value greater than or equal to ", "Member must have value less than or equal to "
	c.RequireUnshown(!in.limit.Set || in.limit.Value >= 1, "Limit", least+"1")
	c.RequireUnshown(!in.segment.Set || in.segment.Value >= 0, "Segment", least+"0")
	c.RequireUnshown(!in.segment.Set || in.segment.Value < query.MaxSegments, "Segment", most+strconv.Itoa(query.MaxSegments-1))
	c.RequireUnshown(!in.total.Set || in.total.Value >= 1, "TotalSegments", least+"1")
	c.RequireUnshown(!in.total.Set || in.total.Value <= query.MaxSegments, "TotalSegments", most+strconv.Itoa(query.MaxSegments))
	if in.table.Set && in.table.Value == "" {
		return emptyTableName(&c)
	}
	if err := c.Err(); err != nil {
		return err
	}
	c.ItemTable(in.table)
	c.Name(in.index, "indexName")
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	return c.Err()
}

// checkModel is what comes after the members that do not go together.
func (in *pageRequest) checkModel() error {
	if err := in.Legacy.CheckJoined(); err != nil {
		return err
	}
	var c validate.Set
	c.Enum(in.selects, "select", selects)
	if err := c.Err(); err != nil {
		return err
	}
	in.Legacy.Require(&c, in.Words)
	if err := c.Err(); err != nil {
		return err
	}
	return in.Legacy.CheckComparisons()
}

// checkSelect checks Select against what else says which attributes are wanted.
func (in *pageRequest) checkSelect() error {
	list := ""
	switch {
	case in.Projection.Set:
		list = "ProjectionExpression"
	case in.AttributesToGet != nil:
		list = "AttributesToGet"
	}
	var err error
	switch s := in.selects.Value; {
	case s == "SPECIFIC_ATTRIBUTES" && list == "":
		err = awsjson.Validationf("Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES")
	case s == "COUNT" && list != "":
		err = awsjson.Validationf("Cannot specify the %s when choosing to get only the Count", list)
	case in.selects.Set && s != "SPECIFIC_ATTRIBUTES" && list != "":
		err = awsjson.Validationf("Cannot specify the %s when choosing to get %s", list, s)
	case s == "ALL_PROJECTED_ATTRIBUTES" && !in.index.Set:
		err = awsjson.Validationf("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName")
	}
	if err != nil {
		// Here, of all their refusals, Query and Scan speak as the writes do.
		return request.Envelop(err)
	}
	return nil
}

func (a *apiCall) query(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readPageRequest(r.Body, queryInput)
	if err != nil {
		return dst, err
	}
	condition, page, err := in.queryPage()
	if err != nil {
		return dst, err
	}
	v, err := a.viewOf(in)
	if err != nil {
		return dst, err
	}
	var keys query.Range
	if v.index != nil {
		keys, err = in.indexRange(v, condition)
	} else {
		keys, err = in.queryRange(&v.table.Table, condition)
	}
	if err != nil {
		return dst, err
	}
	if err := keysWhole(v, page.Projection.Paths()); err != nil {
		return dst, err
	}
	if err := in.checkFilter(v.keys(), page.Filter); err != nil {
		return dst, err
	}
	// DynamoDB refuses this for a local index too. There we can fetch the attributes.
	if v.index != nil && !v.index.Local {
		if err := v.checkProjected(page.Filter); err != nil {
			return dst, err
		}
	}
	return a.page(ctx, in, v, keys, page, dst)
}

// queryPage checks a Query as far as that goes without its table, and returns
// its key condition and what else the page depends on.
func (in *pageRequest) queryPage() (*expr.KeyCondition, machine.PageRequest, error) {
	var page machine.PageRequest
	if err := in.check(); err != nil {
		return nil, page, err
	}
	old := []string{"AttributesToGet", "QueryFilter", "ConditionalOperator"}
	if in.KeyCondition.Set {
		// Otherwise KeyConditions go with a filter expression.
		old = append(old, "KeyConditions")
	}
	err := in.Expressions.Check(&in.Legacy,
		[]string{request.ProjectionExpression, "FilterExpression", "KeyConditionExpression"}, old)
	if err != nil {
		return nil, page, err
	}
	if err := in.checkModel(); err != nil {
		return nil, page, err
	}
	if page.Filter, err = in.FilterCondition(); err != nil {
		return nil, page, err
	}
	if page.Projection, err = in.AttributeProjection(); err != nil {
		return nil, page, err
	}
	if err := in.checkStartValues(); err != nil {
		return nil, page, err
	}
	condition, err := in.ConditionOfKeys(in.index.Set)
	if err != nil {
		return nil, page, err
	}
	if !in.KeyCondition.Set && condition == nil {
		return nil, page, awsjson.Validationf("Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.")
	}
	b, err := in.Bindings()
	if err != nil {
		return nil, page, err
	}
	page.Reverse = in.forward.Set && !in.forward.Value
	if condition != nil {
		return condition, page, in.parsePage(&page, b)
	}
	parsed, err := expr.ParseKeyExpression(in.KeyCondition.Value, b)
	if err != nil {
		return nil, page, err
	}
	if err := in.parsePage(&page, b); err != nil {
		return nil, page, err
	}
	condition, err = parsed.KeyCondition()
	return condition, page, err
}

// parsePage parses what expressions both operations have: a filter and a
// projection.
func (in *pageRequest) parsePage(page *machine.PageRequest, b *expr.Bindings) (err error) {
	if in.Filter.Set {
		if page.Filter, err = expr.ParseFilter(in.Filter.Value, b); err != nil {
			return err
		}
	}
	if in.Projection.Set {
		if page.Projection, err = expr.ParseProjection(in.Projection.Value, b); err != nil {
			return err
		}
	}
	page.Limit = int(in.limit.Value)
	page.MaxBytes = machine.MaxPageBytes
	page.CountOnly = in.selects.Value == "COUNT"
	if err := b.Unused(); err != nil {
		return err
	}
	return in.checkSelect()
}

// checkFilter refuses a filter of a Query that looks at key attributes: they
// belong into the key condition.
func (in *pageRequest) checkFilter(keys []schema.KeyAttribute, filter *expr.Condition) error {
	member := "Filter Expression"
	if in.Comparisons != nil {
		member = in.FilterName
	}
	for _, path := range filter.Paths() {
		name := path[0].Name
		if slices.ContainsFunc(keys, func(k schema.KeyAttribute) bool { return k.Name == name }) {
			return awsjson.Validationf("%s can only contain non-primary key attributes: Primary key attribute: %s", member, name)
		}
	}
	return nil
}

func (a *apiCall) scan(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readPageRequest(r.Body, scanInput)
	if err != nil {
		return dst, err
	}
	page, err := in.scanPage()
	if err != nil {
		return dst, err
	}
	v, err := a.viewOf(in)
	if err != nil {
		return dst, err
	}
	keys, err := in.scanRange(v)
	if err != nil {
		return dst, err
	}
	if err := keysWhole(v, page.Projection.Paths()); err != nil {
		return dst, err
	}
	if err := keysWhole(v, page.Filter.Paths()); err != nil {
		return dst, err
	}
	return a.page(ctx, in, v, keys, page, dst)
}

// scanPage checks a Scan as far as that goes without its table.
func (in *pageRequest) scanPage() (machine.PageRequest, error) {
	var page machine.PageRequest
	if err := in.check(); err != nil {
		return page, err
	}
	err := in.Expressions.Check(&in.Legacy,
		[]string{request.ProjectionExpression, "FilterExpression"},
		[]string{"AttributesToGet", "ScanFilter", "ConditionalOperator"})
	if err != nil {
		return page, err
	}
	if err := in.checkModel(); err != nil {
		return page, err
	}
	if page.Projection, err = in.AttributeProjection(); err != nil {
		return page, err
	}
	if page.Filter, err = in.FilterCondition(); err != nil {
		return page, err
	}
	if err := in.checkStartValues(); err != nil {
		return page, err
	}
	if err := in.checkSegments(); err != nil {
		return page, err
	}
	b, err := in.Bindings()
	if err != nil {
		return page, err
	}
	return page, in.parsePage(&page, b)
}

// checkSegments checks the members of a parallel scan against each other.
func (in *pageRequest) checkSegments() error {
	switch {
	case in.segment.Set && !in.total.Set:
		return awsjson.Validationf("The TotalSegments parameter is required but was not present in the request when Segment parameter is present")
	case in.total.Set && !in.segment.Set:
		return awsjson.Validationf("The Segment parameter is required but was not present in the request when parameter TotalSegments is present")
	case in.total.Set && in.segment.Value >= in.total.Value:
		return awsjson.Validationf("The Segment parameter is zero-based and must be less than parameter TotalSegments")
	}
	return nil
}

// page reads a page and writes the answer.
func (a *apiCall) page(ctx context.Context, in *pageRequest, v view, keys query.Range, req machine.PageRequest, dst []byte) ([]byte, error) {
	if err := v.show(in, &req); err != nil {
		return dst, err
	}
	req.Lo, req.Hi, req.MaxGarbage = keys.Lo, keys.Hi, machine.MaxPageGarbage
	x := pageOf(v, keys.Lo, !in.isQuery, in.consistent.Value)
	if err := a.admit(&x); err != nil {
		return dst, err
	}
	found, err := a.meteredPage(ctx, &x, req, in.consistent.Value)
	if err != nil {
		return dst, err
	}
	w := writer{b: dst}
	w.begin()
	w.number("Count", found.Count)
	if !req.CountOnly {
		w.member("Items")
		w.b = awsjson.AppendItems(w.b, found.Items)
	}
	if found.More && found.Last == nil {
		return dst, storage.Errorf(storage.Internal, "a truncated page has no last evaluated key")
	}
	if found.More && !keys.Ends(found.Last, req.Reverse) {
		last, err := v.last(found.Last)
		if err != nil {
			return dst, err
		}
		w.key("LastEvaluatedKey", last)
	}
	w.number("ScannedCount", found.Scanned)
	w.consumed(in.capacity, in.table.Value, v.units(readUnits(found.ScannedBytes, in.consistent.Value)))
	w.end()
	return w.b, nil
}

// meteredPage reads a page that was admitted. An empty range is charged like an empty page.
func (a *apiCall) meteredPage(ctx context.Context, x *throttle.Access, req machine.PageRequest, consistent bool) (page machine.Page, err error) {
	if !(query.Range{Lo: req.Lo, Hi: req.Hi}).Empty() {
		page, err = a.readPage(ctx, x.Table, req, consistent)
	}
	if err != nil {
		a.recordFailure(x, err)
		return page, err
	}
	a.recordPage(x, &page, readUnits(page.ScannedBytes, consistent))
	return page, nil
}

// longRead is how long the long part of a page may take. A partition that cannot be
// read would keep others from their turn.
const longRead = 5 * time.Second

// readPage reads a page. Most are short and read at once. Of others the rest is read
// when its turn has come; if it does not come, the page ends where it is, which a
// client must expect of any page.
func (a *apiCall) readPage(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	first := req
	first.MaxBytes = min(req.MaxBytes, fairshare.SmallRead)
	page, err := a.firstSlice(ctx, t, first, consistent)
	if _, more := remainder(req, &page); err != nil || !more {
		return page, err
	}
	// The slot comes first, because its holders may be waiting for memory.
	if !a.demand.entered && pageFootprint(&page) > fairshare.SmallRead && !a.request.Use.TryAcquireSlot() {
		a.memory.Refund(pageFootprint(&page))
		a.memory.Trim()
		page = machine.Page{}
		ok, _ := a.beginLongRead()
		if page, err = a.chargedPage(ctx, t, first, consistent); err != nil || !ok {
			return page, err
		}
	}
	if ok, err := a.beginLongRead(); !ok {
		return page, err
	}
	err = a.reservePage(ctx, t, first, &page, req.MaxBytes, consistent)
	if rest, more := remainder(req, &page); err == nil && more && a.memory.TryReserve(rest.MaxBytes) {
		a.finishPage(ctx, t, req, &page, consistent)
	}
	return page, err
}
