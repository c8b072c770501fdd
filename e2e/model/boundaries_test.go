package model

import (
	"fmt"
	"math"
	"strings"

	"github.com/go-json-experiment/json"
)

// A boundary is a limit of the API. Its action tries n = limit+1 and then n = limit.
type boundary struct {
	name  string
	kinds kind
	limit int
	try   attempt
}

// An attempt sends a request of measure n and checks the outcome.
type attempt func(r *run, n int, legal bool)

func (b boundary) action() action {
	return action{"limit/" + b.name, b.kinds, 0, func(r *run) {
		b.try(r, b.limit+1, false)
		b.try(r, b.limit, true)
	}}
}

var boundaries = []boundary{
	{"item-size", anyKind, maxItem, ofItem(func(r *run, n int) item { return r.largeItem(r.drawKey(), n) })},
	{"hash-key", anyKind, maxHashKey, ofItem(func(r *run, n int) item { return r.withKey(item{}, r.table.keySchema, n, maxRangeKey) })},
	{"range-key", anyKind, maxRangeKey, ofItem(func(r *run, n int) item { return r.withKey(item{}, r.table.keySchema, maxHashKey, n) })},
	{"index-hash-key", anyKind, maxHashKey, ofItem(func(r *run, n int) item { return r.withKey(r.longestKey(), r.someIndex().keySchema, n, maxRangeKey) })},
	{"index-range-key", anyKind, maxRangeKey, ofItem(func(r *run, n int) item { return r.withKey(r.longestKey(), r.someIndex().keySchema, maxHashKey, n) })},
	{"attribute-name", anyKind, maxName, ofItem(func(r *run, n int) item { return r.newItem().with(strings.Repeat("\x00", n), null) })},
	{"updated-item-size", anyKind, maxItem, growByUpdate},

	{"depth", anyKind, maxDepth, ofValue(nested)},
	{"number-digits", anyKind, 38, ofValue(func(n int) value { return decimal(strings.Repeat("9", n)) })},
	{"number-magnitude", anyKind, 125, ofValue(func(n int) value { return list(decimal("9"+strings.Repeat("0", n)), 1000) })},
	{"number-underflow", anyKind, 130, ofValue(func(n int) value { return list(decimal("0."+strings.Repeat("0", n-1)+"1"), 1000) })},

	{"expression-size", anyKind, 4096, ofCondition(func(n int) (string, item) { return fmt.Sprintf("%-*s", n, "z <> :v"), item{":v": null} })},
	{"placeholder", anyKind, 255, ofCondition(func(n int) (string, item) { return "z <> " + padded(":", n), item{padded(":", n): null} })},
	{"compared-depth", anyKind, maxDepth + 1, ofCondition(func(n int) (string, item) { return "z <> :v", item{":v": nested(n)} })},
	{"path-depth", anyKind, maxDepth, ofCondition(func(n int) (string, item) { return repeated("z", ".", n) + " <> :v", item{":v": null} })},
	{"in-operands", anyKind, 100, ofCondition(func(n int) (string, item) { return "NOT z IN (" + repeated(":v", ",", n) + ")", item{":v": null} })},
	{"operators", anyKind, 300, ofCondition(manyOperators)},
	{"expression-values", anyKind, 2 << 20, ofCondition(largeValues)},

	{"batch-write", anyKind, 25, ofItems(func(t *table, items []item) request { return t.batchPut(items...) })},
	{"transact-write", regional | global, 100, ofItems(func(t *table, items []item) request { return transaction(each(items, t.putItem)...) })},
	{"partiql-batch", anyKind, 25, ofItems(inserts("BatchExecuteStatement", "Statements"))},
	{"partiql-transaction", regional | global, 100, ofItems(inserts("ExecuteTransaction", "TransactStatements"))},
	{"transaction-size", regional | global, maxTransaction, largeTransaction},

	{"batch-get", anyKind, 100, ofRequest(func(r *run, n int) request { return r.table.batchGet(times(n, r.longestKey)) })},
	{"transact-get", regional | global, 100, ofRequest(func(r *run, n int) request { return r.table.transactGet(times(n, r.longestKey)) })},
	{"segments", anyKind, 1_000_000, ofRequest(func(r *run, n int) request {
		return r.table.request("Scan", object{"Segment": n - 1, "TotalSegments": n})
	})},
	{"page-limit", anyKind, math.MaxInt32, ofRequest(func(r *run, n int) request { return r.table.request("Scan", object{"Limit": n, "Select": "COUNT"}) })},
	{"statement-size", anyKind, 8192, ofRequest(longStatement)},
	{"client-token", regional | global, 36, ofRequest(longToken)},
	{"request-body", anyKind, 16 << 20, ofRequest(largeBody)},

	{"table-name", regional, maxSchemaName, ofTable(func(r *run, t *table, n int) { t.name = padded(t.name, n) })},
	{"key-name", regional, maxSchemaName, ofTable(func(r *run, t *table, n int) { t.hash[0].name = letters(n) })},
	{"gsi-count", regional, maxGSIs, ofTable(func(r *run, t *table, n int) { t.indexes = times(n, r.drawGSI) })},
	{"lsi-count", regional, maxLSIs, ofTable(func(r *run, t *table, n int) { t.indexes = times(n, func() index { return r.drawLSI(t) }) })},

	{"index-name", anyKind, maxSchemaName, ofIndex(func(r *run, x *index, n int) { x.name = padded(x.name, n) })},
	{"index-attributes", anyKind, 4, ofIndex(func(r *run, x *index, n int) { x.hash = r.drawAttributes(n, "S", "B", "N") })},
	{"projected-name", anyKind, maxSchemaName, ofIndex(projectedName)},

	{"tag-count", anyKind, 50, func(r *run, n int, legal bool) { r.tag(n, 128, 256, legal) }},
	{"tag-key", anyKind, 128, func(r *run, n int, legal bool) { r.tag(1, n, 256, legal) }},
	{"tag-value", anyKind, 256, func(r *run, n int, legal bool) { r.tag(1, 128, n, legal) }},
	{"policy-size", anyKind, 20 << 10, putPolicy},
}

func repeated(s, separator string, n int) string { return s + strings.Repeat(separator+s, n-1) }

// ofItem leaves the verdict to the model, because numeric keys cannot reach a size limit.
func ofItem(build func(r *run, n int) item) attempt {
	return func(r *run, n int, _ bool) { r.write(build(r, n)) }
}

// expectPut sends a request that stores items if it is legal.
func (r *run) expectPut(legal bool, req request, items ...item) {
	if r.expect(legal, req) {
		r.table.put(items...)
	}
	r.checkItem(pick(r, items...))
}

func ofValue(build func(n int) value) attempt {
	return func(r *run, n int, legal bool) {
		it := r.newItem().with("v", build(n))
		r.expectPut(legal, r.drawWrite(it), it)
	}
}

// ofCondition takes a condition that is true for every item, and uses it in a write
// and as a filter.
func ofCondition(build func(n int) (expression string, values item)) attempt {
	return func(r *run, n int, legal bool) {
		t, it := r.table, r.newItem()
		expression, values := build(n)
		req := t.request("PutItem", object{"Item": it, "ConditionExpression": expression, "ExpressionAttributeValues": values})
		if t.kind != strong {
			req = pick(r, req, req, r.twoTables(req))
		}
		r.expectPut(legal, req, it)
		r.expect(legal, t.request("Scan", object{"FilterExpression": expression, "ExpressionAttributeValues": values, "Limit": 1, "ConsistentRead": true}))
	}
}

// ofItems takes a request that stores n new items.
func ofItems(build func(*table, []item) request) attempt {
	return func(r *run, n int, legal bool) {
		items := times(n, r.newItem)
		r.expectPut(legal, build(r.table, items), items...)
	}
}

// ofRequest takes a request that changes nothing.
func ofRequest(build func(r *run, n int) request) attempt {
	return func(r *run, n int, legal bool) { r.expect(legal, build(r, n)) }
}

func ofTable(shape func(r *run, t *table, n int)) attempt {
	return func(r *run, n int, legal bool) {
		t := r.plainTable(r.table.kind)
		shape(r, t, n)
		if legal {
			r.withNewTable(t, func() { putItems(r) })
		} else {
			r.rejected(request{"CreateTable", t.definition()})
		}
	}
}

func ofIndex(shape func(r *run, x *index, n int)) attempt {
	return func(r *run, n int, legal bool) {
		x := r.drawGSI()
		shape(r, &x, n)
		r.addIndex(x, legal)
	}
}

func projectedName(_ *run, x *index, n int) {
	x.projection, x.included = "INCLUDE", []string{letters(n)}
}

func growByUpdate(r *run, n int, legal bool) {
	it, v := r.largeItem(r.shortKey(), maxItem-100), str(letters(n-(maxItem-100)-len("u")))
	r.fill(it)
	r.expectPut(legal, r.table.updateItem(it, "SET u = :v", item{":v": v}), it.with("u", v))
}

func manyOperators(n int) (string, item) {
	return strings.Repeat("NOT ", 1-n%2) + repeated("z<>:v", " OR ", (n+1)/2), item{":v": null}
}

func largeValues(n int) (string, item) {
	values := item{}
	for i := 0; values.size() < n; i++ {
		name := fmt.Sprint(":", i)
		values[name] = str(letters(min(400_000, n-values.size()-len(name))))
	}
	return "z <> " + strings.Join(values.names(), " AND z <> "), values
}

func inserts(operation, member string) func(*table, []item) request {
	return func(t *table, items []item) request { return request{operation, object{member: each(items, t.insert)}} }
}

func largeTransaction(r *run, n int, legal bool) {
	var items []item
	for ; n > 0; n -= maxItem {
		items = append(items, r.longestKey().grown(min(n, maxItem), plain))
	}
	r.expectPut(legal, transaction(each(items, r.table.putItem)...), items...)
}

func longStatement(r *run, n int) request {
	req := r.table.statement(fmt.Sprintf("SELECT * FROM %q", r.table.name), r.longestKey())
	req.body["Statement"] = fmt.Sprintf("%-*s", n, req.body["Statement"])
	return req
}

func longToken(r *run, n int) request {
	req := r.twoTables(r.table.deleteItem(r.longestKey()))
	req.body["ClientRequestToken"] = padded(fmt.Sprint(r.unique()), n)
	return req
}

func largeBody(r *run, n int) request {
	req := r.table.request("GetItem", object{"Key": r.shortKey(), "Ignored": ""})
	text, err := json.Marshal(req.body)
	r.must("encode", err)
	req.body["Ignored"] = letters(n - len(text))
	return req
}
