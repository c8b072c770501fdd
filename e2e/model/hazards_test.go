package model

import (
	"errors"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// A hazard is an input that is small for the API but large for a layer below it, or an
// operation that races with a backlog.

func hugeIndexKey(r *run) {
	x := r.textGSI(1, 0)
	r.addIndex(x, true)
	r.write(r.withKey(r.shortKey(), x.keySchema, 20_000, 0))
	r.write(r.withKey(r.shortKey(), x.keySchema, maxHashKey+1, 0))
}

func hugeIndexKeyBackfill(r *run) {
	x := r.textGSI(1, 0)
	r.write(r.withKey(r.shortKey(), x.keySchema, 20_000, 0))
	r.addIndex(x, true)
}

// widestIndexKey gives each of eight key attributes the size that a single one may have.
func widestIndexKey(r *run) {
	x := r.textGSI(4, 4)
	r.write(r.withKey(r.longestKey(), x.keySchema, 4*maxHashKey, 4*maxRangeKey))
	r.addIndex(x, true)
	r.write(r.withKey(r.longestKey(), x.keySchema, 4*maxHashKey, 4*maxRangeKey))
	r.write(r.withKey(r.longestKey(), x.keySchema, maxHashKey, maxRangeKey))
}

// almostMiB is an item whose encoding, at six bytes per set, is just below 1 MiB. That
// is the most that the storage engine keeps in one value, so a record that adds the
// key to the item crosses it.
func (r *run) almostMiB() item {
	key := r.longestKey()
	return key.with("v", list(tinySet, (1<<20-1200-key.size())/6))
}

func largeLock(r *run) {
	for _, it := range []item{r.almostMiB(), r.longestKey().grown(maxItem, tinySets)} {
		// The second long key makes the primary lock's key long, whichever table has it.
		side := r.side[r.table.home()]
		absent := r.withKey(item{}, side.keySchema, maxHashKey, maxRangeKey)
		r.expectPut(true, transaction(r.table.putItem(it), side.deleteItem(absent)), it)
	}
}

func largeConflict(r *run) {
	for _, it := range []item{r.almostMiB(), r.longestKey().grown(maxItem, tinySets)} {
		r.whileCut(func(other *local.Region) { r.conflict(other, it, r.drawItem(r.table.key(it))) })
	}
}

// assignments sets n attributes with short names to the same operand.
func assignments(n int, operand string) string {
	const initials = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	clauses := make([]string, n)
	for i := range clauses {
		clauses[i] = fmt.Sprintf("%c%d=%s", initials[i/10], i%10, operand)
	}
	return "SET " + strings.Join(clauses, ",")
}

func repeatedListAppend(r *run) {
	t, it := r.table, r.shortKey().with("l", list(null, 200_000))
	r.fill(it)
	update := assignments(200, "list_append(l,l)")
	r.rejected(t.updateItem(it, update, nil))
	r.rejected(t.statement(fmt.Sprintf("UPDATE %q %s", t.name, update), it))
	r.checkItem(it)
}

func repeatedCopies(r *run) {
	t := r.plainTable(regional)
	r.withNewTable(t, func() {
		v := str(letters(400_000))
		items := times(100, func() item { return r.shortKey().with("pk", str("one partition")).with("v", v) })
		r.fill(items...)
		r.rejected(transaction(each(items, func(it item) request { return t.updateItem(it, assignments(520, "v"), nil) })...))
	})
}

// hugeTransaction goes to every node, so that it also reaches the leader directly.
func hugeTransaction(r *run) {
	t, v := r.table, str(letters(400_000))
	shared := item{}
	if len(t.sort) > 0 {
		shared = r.withKey(shared, keySchema{hash: t.hash}, 0, 0)
	}
	items := times(40, func() item { return r.withKey(shared, t.keySchema, 0, 0).with("v", v) })
	for _, n := range t.home().Nodes {
		r.rejectedAt(n, transaction(each(items, t.putItem)...))
	}
	r.write(r.drawItem(t.key(items[0])))
}

func reusedValue(r *run) {
	t, it := r.table, r.newItem()
	for _, uses := range []int{45, 150} {
		for _, n := range t.home().Nodes {
			r.okAt(n, t.request("PutItem", object{
				"Item": it, "ConditionExpression": repeated("z <> :v", " AND ", uses),
				"ExpressionAttributeValues": item{":v": str(letters(400_000))},
			}))
		}
	}
	t.put(it)
}

func hugeProjectedName(r *run) {
	t, x := r.plainTable(regional), r.drawGSI()
	projectedName(r, &x, 400_000)
	t.indexes = []index{x}
	r.rejected(request{"CreateTable", t.definition()})
	r.addIndex(x, false)
}

func manySets(r *run) { r.write(r.shortKey().grown(320<<10, tinySets)) }

// manyTables creates more metadata than fits one message between regions.
func manyTables(r *run) {
	longName := func() string { return padded(r.drawName("name"), maxSchemaName) }
	longAttribute := func() attribute { return attribute{longName(), "S"} }
	tables := times(110, func() *table {
		t := r.plainTable(global)
		t.name, t.regions = longName(), []*local.Region{r.Regions[1]}
		t.indexes = times(maxGSIs, func() index {
			key := keySchema{times(4, longAttribute), times(4, longAttribute)}
			return index{keySchema: key, name: longName(), projection: "INCLUDE", included: times(5, longName)}
		})
		return t
	})
	// All tables change together, because each change of replicas takes seconds.
	changeAll := func(change func(*table)) {
		for _, t := range tables {
			r.using(t, func() { change(t) })
		}
		for _, t := range tables {
			r.using(t, r.awaitActive)
		}
	}
	changeAll(func(t *table) { r.ok(request{"CreateTable", t.definition()}) })
	changeAll(func(*table) { r.addReplica(r.Regions[2]) })
	r.using(pick(r, tables...), func() { backfillIndex(r) })
	for range 2 {
		changeAll(func(t *table) { r.deleteReplica(t.home()) })
	}
}

// deleteReplicaWithBacklog deletes the only replica that has most of the items.
func deleteReplicaWithBacklog(r *run) {
	t := r.plainTable(global)
	r.withNewTable(t, func() {
		source, others := t.home(), t.regions[1:]
		for _, other := range others {
			r.operate(other.Nodes[0], "replication", "pause", t.name, source.Name)
		}
		r.fill(times(5000, func() item { return r.shortKey().with("v", str(letters(200))) })...)
		r.deleteReplica(source)
		for _, other := range others {
			r.operate(other.Nodes[0], "replication", "resume", t.name, source.Name)
		}
		r.awaitActive()
	})
}

// disableTTLWithBacklog turns TTL off while it is deleting.
func disableTTLWithBacklog(r *run) {
	const items, inFlight = 20_000, 5000
	t := r.plainTable(regional)
	t.regions[0] = r.Regions[1]
	r.using(t, func() {
		n := r.node()
		r.createTable()
		r.fill(times(items, func() item { return r.shortKey().with(ttlAttribute, overdue) })...)
		r.setTTL(true)
		r.await("TTL to start", func() error {
			if r.count(n) == items {
				return errors.New("no item has expired")
			}
			return nil
		})
		r.setTTL(false)
		before := r.count(n)
		toggleStream(r) // once it is ACTIVE, every partition has the new settings
		if after := r.count(n); before-after > inFlight {
			r.t.Fatalf("%d items existed when TTL was DISABLED, and %d are left", before, after)
		}
		r.deleteTable()
	})
}

// readAbsent reads keys that nobody writes. Other writes must not cancel that, so the
// request is not retried.
func readAbsent(r *run) {
	for range 50 {
		body, err := json.Marshal(r.table.transactGet(times(10, r.shortKey)).body)
		if err == nil {
			_, err = r.post(r.ctx, r.node(), "TransactGetItems", body)
		}
		r.must("TransactGetItems of absent keys", err)
	}
}
