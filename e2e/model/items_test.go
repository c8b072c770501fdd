package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
)

func (t *table) putItem(it item) request { return t.request("PutItem", object{"Item": it}) }

func (t *table) deleteItem(it item) request { return t.request("DeleteItem", object{"Key": t.key(it)}) }

func (t *table) updateItem(it item, expression string, values item) request {
	req := t.request("UpdateItem", object{"Key": t.key(it), "UpdateExpression": expression})
	if len(values) > 0 {
		req.body["ExpressionAttributeValues"] = values
	}
	return req
}

// setAll is an UpdateItem that sets every attribute of an item.
func (t *table) setAll(it item) request {
	var clauses []string
	names, values := object{}, item{}
	for i, name := range it.names() {
		if !slices.Contains(t.names(), name) {
			clauses = append(clauses, fmt.Sprintf("#%d = :%d", i, i))
			names[fmt.Sprint("#", i)], values[fmt.Sprint(":", i)] = name, it[name]
		}
	}
	if len(clauses) == 0 {
		return t.putItem(it)
	}
	req := t.updateItem(it, "SET "+strings.Join(clauses, ", "), values)
	req.body["ExpressionAttributeNames"] = names
	return req
}

func each[In, Out any](all []In, convert func(In) Out) (converted []Out) {
	for _, one := range all {
		converted = append(converted, convert(one))
	}
	return converted
}

func (t *table) batchPut(items ...item) request {
	puts := each(items, func(it item) object { return object{"PutRequest": object{"Item": it}} })
	return request{"BatchWriteItem", object{"RequestItems": object{t.name: puts}}}
}

// transaction combines PutItem, UpdateItem and DeleteItem requests.
func transaction(writes ...request) request {
	items := each(writes, func(w request) object { return object{strings.TrimSuffix(w.operation, "Item"): w.body} })
	return request{"TransactWriteItems", object{"TransactItems": items}}
}

// insert is a PartiQL INSERT.
func (t *table) insert(it item) object {
	return object{
		"Statement":  fmt.Sprintf(`INSERT INTO "%s" VALUE {'%s': ?}`, t.name, strings.Join(it.names(), `': ?, '`)),
		"Parameters": each(it.names(), func(name string) value { return it[name] }),
	}
}

// statement appends the WHERE clause for an item's key to a PartiQL statement.
func (t *table) statement(text string, key item, parameters ...value) request {
	return request{"ExecuteStatement", object{
		"Statement":  fmt.Sprintf(`%s WHERE "%s" = ?`, text, strings.Join(t.names(), `" = ? AND "`)),
		"Parameters": append(parameters, each(t.names(), func(name string) value { return key[name] })...),
	}}
}

// twoTables puts a write into a transaction that needs two-phase commit.
func (r *run) twoTables(write request) request {
	return transaction(write, r.side[r.table.home()].deleteItem(item{"pk": str("absent"), "sk": str("absent")}))
}

// drawWrite draws one of the requests that store exactly this item.
func (r *run) drawWrite(it item) request {
	t := r.table
	ways := []request{t.putItem(it), t.batchPut(it)}
	transactional := []request{transaction(t.putItem(it)), r.twoTables(t.putItem(it))}
	if t.get(it) == nil && len(strings.Join(it.names(), "")) < 7000 { // fits a statement
		ways = append(ways, t.setAll(it), request{"ExecuteStatement", t.insert(it)},
			request{"BatchExecuteStatement", object{"Statements": []object{t.insert(it)}}})
		transactional = append(transactional, r.twoTables(t.setAll(it)),
			request{"ExecuteTransaction", object{"TransactStatements": []object{t.insert(it)}}})
	}
	if t.kind != strong {
		ways = append(ways, transactional...)
	}
	req := pick(r, ways...)
	req.body["ReturnConsumedCapacity"] = pick(r, "NONE", "INDEXES")
	return req
}

// write stores an item through a random operation. The model decides if that is legal.
func (r *run) write(it item) {
	if r.expect(r.table.accepts(it), r.drawWrite(it)) {
		r.table.put(it)
	}
	if r.table.covers(it) {
		r.checkItem(it)
	}
}

// fill stores legal items. It is idempotent, so it may run during a fault.
func (r *run) fill(items ...item) {
	for len(items) > 0 {
		n, bytes := 0, 0
		for ; n < min(len(items), 25) && bytes < 1<<20; n++ {
			bytes += items[n].jsonBytes()
		}
		r.ok(r.table.batchPut(items[:n]...))
		r.table.put(items[:n]...)
		items = items[n:]
	}
}

func (r *run) remove(key item) {
	r.ok(r.table.deleteItem(key))
	r.table.delete(key)
}

// prune deletes large items at random until comparing the table is cheap again.
func (r *run) prune() {
	large := slices.DeleteFunc(r.table.sorted(), func(it item) bool { return it.jsonBytes() < 100<<10 })
	for i, at := range r.rand.Perm(len(large)) {
		if i >= 2 {
			r.remove(large[at])
		}
	}
}

func putItems(r *run) {
	for range 10 {
		r.write(r.drawItem(r.drawKey()))
	}
}

// updateItems also reaches items that were left out of an index, which must stay writable.
func updateItems(r *run) {
	t := r.table
	for range 10 {
		key, v := r.drawKey(), str(letters(r.rand.IntN(100)))
		after, ways := key.with("u", v), []request{t.updateItem(key, "SET u = :v REMOVE n", item{":v": v})}
		if before := t.get(key); before != nil {
			after = before.with("u", v)
			ways = append(ways, t.statement(fmt.Sprintf("UPDATE %q SET u = ? REMOVE n", t.name), key, v))
		}
		delete(after, "n")
		if r.expect(after.size() <= maxItem, pick(r, ways...)) {
			t.put(after)
		}
		r.checkItem(key)
	}
}

func deleteItems(r *run) {
	t := r.table
	for range 5 {
		key := r.drawKey()
		ways := []request{t.deleteItem(key), t.statement(fmt.Sprintf("DELETE FROM %q", t.name), key)}
		if t.kind != strong {
			ways = append(ways, r.twoTables(t.deleteItem(key)))
		}
		r.ok(pick(r, ways...))
		t.delete(key)
		r.checkItem(key)
	}
}

// replaceLargest makes the responses of writes carry an item of the maximum size.
func replaceLargest(r *run) {
	t, key := r.table, r.longestKey()
	before, after := r.largeItem(key, maxItem), r.largeItem(key, maxItem)
	r.fill(before)
	failing := t.deleteItem(key)
	maps.Copy(failing.body, object{"ConditionExpression": "attribute_not_exists(v)", "ReturnValuesOnConditionCheckFailure": "ALL_OLD"})
	if t.kind != strong && r.oneIn(2) {
		failing = transaction(t.putItem(r.newItem()), failing)
	}
	r.failsAt(r.node(), failing, "ConditionalCheckFailedException", "ConditionalCheckFailed")
	r.must("ALL_OLD", before.compare(r.ok(t.request("PutItem", object{"Item": after, "ReturnValues": "ALL_OLD"})).Attributes))
	t.put(after)
}

func malformedKeys(r *run) {
	keys := append(each(r.table.indexes, func(x index) keySchema { return x.keySchema }), r.table.keySchema)
	for _, bad := range []value{str(""), binary(""), null, list(null, 1)} {
		k := pick(r, keys...)
		r.write(r.withKey(r.shortKey(), k, 0, 0).with(pick(r, k.names()...), bad))
	}
}

// queryItems pages through items that share the longest partition key of the table or a GSI.
func queryItems(r *run) {
	t := r.table
	x := pick(r, append(t.gsis(), index{keySchema: t.keySchema, projection: "ALL"})...)
	hash := r.withKey(item{}, keySchema{hash: x.hash}, maxHashKey, 0)
	r.fill(r.withKey(r.shortKey(), x.keySchema, 0, 0))
	for range 3 {
		r.write(r.withKey(r.withKey(hash, x.keySchema, 0, maxRangeKey), t.keySchema, maxHashKey, maxRangeKey))
	}
	want := t.indexed(x)
	maps.DeleteFunc(want, func(_ string, it item) bool { return !maps.Equal(it.only(hash.names()), hash) })
	var conditions []string
	names, values := object{}, item{}
	for i, a := range x.hash {
		conditions = append(conditions, fmt.Sprintf("#%d = :%d", i, i))
		names[fmt.Sprint("#", i)], values[fmt.Sprint(":", i)] = a.name, hash[a.name]
	}
	body := object{
		"KeyConditionExpression": strings.Join(conditions, " AND "), "Limit": 1, "ScanIndexForward": r.oneIn(2),
		"ExpressionAttributeNames": names, "ExpressionAttributeValues": values,
	}
	if x.name != "" {
		body["IndexName"] = x.name
	}
	n := r.node()
	r.await("Query to match the model", func() error { return t.compare(want, r.pages(n, t.request("Query", maps.Clone(body)))) })
}

func (t *table) batchGet(keys []item) request {
	return request{"BatchGetItem", object{"RequestItems": object{t.name: object{"Keys": each(keys, t.key), "ConsistentRead": true}}}}
}

func (t *table) transactGet(keys []item) request {
	gets := each(keys, func(key item) object { return object{"Get": object{"TableName": t.name, "Key": t.key(key)}} })
	return request{"TransactGetItems", object{"TransactItems": gets}}
}

// checkReads reads existing items by BatchGetItem, TransactGetItems and PartiQL.
func (r *run) checkReads(items []item) {
	t, n := r.table, r.node()
	want := map[string]item{}
	for _, it := range items {
		want[t.id(it)] = it
	}
	var got []rawItem
	for req, more := t.batchGet(items), true; more; {
		res := r.okAt(n, req)
		var byTable map[string][]rawItem
		r.must("BatchGetItem", json.Unmarshal(res.Responses, &byTable))
		got = append(got, byTable[t.name]...)
		req.body["RequestItems"], more = res.UnprocessedKeys, len(res.UnprocessedKeys) > 0
	}
	r.must("BatchGetItem", t.compare(want, got))

	if t.kind != strong {
		var gets []response
		r.must("TransactGetItems", json.Unmarshal(r.ok(t.transactGet(items)).Responses, &gets))
		r.must("TransactGetItems", t.compare(want, each(gets, func(res response) rawItem { return res.Item })))
	}

	req := t.statement(fmt.Sprintf("SELECT * FROM %q", t.name), items[0])
	req.body["ConsistentRead"] = true
	r.must("SELECT", t.compare(map[string]item{t.id(items[0]): items[0]}, r.ok(req).Items))
}

func readItems(r *run) {
	r.fill(r.newItem())
	items := r.table.sorted()
	r.checkReads(items[:min(len(items), 100)])
}

// largestMessages fills a request body, and then a transactional read, with one encoding.
func largestMessages(r *run) {
	t, e := r.table, pick(r, tinySets, pick(r, encodings...))
	r.note("%s", e.name)
	items := times(10, func() item { return r.longestKey().grown(maxItem, e) })
	fit := min(len(items), 15<<20/items[0].jsonBytes())
	req := t.batchPut(items[:fit]...)
	if t.kind != strong && !r.oneIn(3) {
		req = transaction(each(items[:fit], t.putItem)...)
	}
	r.ok(req)
	t.put(items[:fit]...)
	r.fill(items[fit:]...)
	r.checkReads(items)
}
