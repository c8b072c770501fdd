package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// using makes t the table of all requests while do runs.
func (r *run) using(t *table, do func()) {
	previous := r.table
	r.table = t
	do()
	r.table = previous
}

// withNewTable runs do on a table that exists only for it.
func (r *run) withNewTable(t *table, do func()) {
	r.using(t, func() {
		r.createTable()
		do()
		r.checkTable()
		r.deleteTable()
	})
}

func regionUpdates(verb string, regions ...*local.Region) []object {
	return each(regions, func(region *local.Region) object { return object{verb: object{"RegionName": region.Name}} })
}

func without(regions []*local.Region, excluded ...*local.Region) []*local.Region {
	return slices.DeleteFunc(slices.Clone(regions), func(region *local.Region) bool { return slices.Contains(excluded, region) })
}

// strongUpdate creates or deletes all other replicas of a strong table, and its witness.
func (t *table) strongUpdate(verb string) request {
	req := t.request("UpdateTable", object{"ReplicaUpdates": regionUpdates(verb, t.regions[1:]...)})
	if t.witness != nil {
		req.body["GlobalTableWitnessUpdates"] = regionUpdates(verb, t.witness)
	}
	return req
}

func (r *run) createTable() {
	t := r.table
	body := t.definition()
	if r.encrypted {
		body["SSESpecification"] = object{"Enabled": true}
	}
	r.ok(request{"CreateTable", body})
	r.awaitActive()
	switch others := without(r.Regions, t.home(), t.witness); t.kind {
	case global:
		for _, region := range others {
			r.addReplica(region)
			r.awaitActive()
		}
	case strong:
		t.regions = append(t.regions, others...)
		req := t.strongUpdate("Create")
		req.body["MultiRegionConsistency"] = "STRONG"
		r.ok(req)
		r.awaitActive()
	}
}

func (r *run) deleteTable() {
	t := r.table
	if t.kind == strong {
		r.ok(t.strongUpdate("Delete"))
		t.regions = t.regions[:1]
		r.awaitActive()
	}
	for len(t.regions) > 0 {
		r.deleteReplica(pick(r, t.regions...))
		r.awaitActive()
	}
}

// addReplica starts the creation of a replica.
func (r *run) addReplica(region *local.Region) {
	t := r.table
	r.ok(t.request("UpdateTable", object{"ReplicaUpdates": regionUpdates("Create", region)}))
	t.regions = append(t.regions, region)
	r.fill(times(5, r.newItem)...) // races with the initial copy
}

// deleteReplica starts the deletion, from the replica's own region or from another.
func (r *run) deleteReplica(region *local.Region) {
	t := r.table
	if t.regions = without(t.regions, region); len(t.regions) == 0 || r.oneIn(2) {
		r.okAt(pick(r, region.Nodes...), t.request("DeleteTable", object{}))
	} else {
		r.ok(t.request("UpdateTable", object{"ReplicaUpdates": regionUpdates("Delete", region)}))
	}
}

// replaceReplica deletes a replica right after writes, and adds it again.
func replaceReplica(r *run) {
	region := pick(r, r.table.regions...)
	r.note("%s", region.Name)
	r.fill(times(25, r.newItem)...)
	r.deleteReplica(region)
	r.awaitActive()
	r.checkTable()
	r.addReplica(region)
	r.awaitActive()
	r.checkTable()
}

// switchRegion sends the following requests to another replica.
func switchRegion(r *run) {
	r.awaitReplication()
	r.checkTable()
	t := r.table
	next := r.Regions[0] // has several nodes, so it gets most requests
	if t.home() == next {
		next = pick(r, t.regions[1:]...)
	}
	t.regions = append([]*local.Region{next}, without(t.regions, next)...)
	r.note("to %s", next.Name)
}

func (r *run) addIndex(x index, legal bool) {
	t := r.table
	if len(t.gsis()) == maxGSIs {
		deleteIndex(r)
	}
	if r.expect(legal, t.request("UpdateTable", object{
		"AttributeDefinitions":        attributeDefinitions(x.attributes()),
		"GlobalSecondaryIndexUpdates": []object{{"Create": x.definition()}},
	})) {
		t.indexes = append(t.indexes, x)
		r.fill(r.withKey(r.shortKey(), x.keySchema, 0, 0)) // races with the backfill
	}
	r.awaitActive()
}

// backfillIndex adds an index over items of which only some belong in it.
func backfillIndex(r *run) {
	x := r.drawGSI()
	r.write(r.withKey(r.longestKey(), x.keySchema, maxHashKey, maxRangeKey))
	r.write(r.withKey(r.shortKey(), x.keySchema, maxHashKey+1, 0))
	r.write(r.withKey(r.shortKey(), x.keySchema, 0, maxRangeKey+1))
	r.write(r.withKey(r.shortKey(), x.keySchema, 0, 0).with(pick(r, x.names()...), pick(r, null, str(""))))
	r.addIndex(x, true)
	r.checkTable()
}

func (r *run) someIndex() index {
	if len(r.table.indexes) == 0 {
		r.addIndex(r.drawGSI(), true)
	}
	return pick(r, r.table.indexes...)
}

func deleteIndex(r *run) {
	t := r.table
	if len(t.gsis()) == 0 {
		r.addIndex(r.drawGSI(), true)
	}
	name := pick(r, t.gsis()...).name
	r.ok(t.request("UpdateTable", object{"GlobalSecondaryIndexUpdates": []object{{"Delete": object{"IndexName": name}}}}))
	t.indexes = slices.DeleteFunc(t.indexes, func(x index) bool { return x.name == name })
	r.awaitActive()
}

// toggleStream is not for global tables, whose stream is always on.
func toggleStream(r *run) {
	specification := object{"StreamEnabled": false}
	if r.describe().StreamSpecification.StreamViewType == "" {
		specification = object{"StreamEnabled": true, "StreamViewType": pick(r, "NEW_AND_OLD_IMAGES", "NEW_IMAGE", "OLD_IMAGE", "KEYS_ONLY")}
	}
	r.note("%v", specification)
	r.ok(r.table.request("UpdateTable", object{"StreamSpecification": specification}))
	r.awaitActive()
}

// openStream enables the stream if needed, and returns an iterator at the end of each shard.
func (r *run) openStream(n *local.Node) (iterators []string) {
	if r.describe().StreamSpecification.StreamViewType == "" {
		toggleStream(r)
	}
	iterators = r.iterators(n, "LATEST")
	r.awaitActive()
	return iterators
}

func (r *run) iterators(n *local.Node, position string) (iterators []string) {
	arn := r.describe().LatestStreamArn
	for _, shard := range r.okAt(n, request{"DescribeStream", object{"StreamArn": arn}}).StreamDescription.Shards {
		res := r.okAt(n, request{"GetShardIterator", object{"StreamArn": arn, "ShardId": shard.ID, "ShardIteratorType": position}})
		iterators = append(iterators, res.ShardIterator)
	}
	return iterators
}

// readStream checks the records of inserting, replacing and deleting a largest item.
func readStream(r *run) {
	t, n, key := r.table, r.node(), r.longestKey()
	iterators := r.openStream(n)
	states := []item{nil, r.largeItem(key, maxItem), r.largeItem(key, maxItem), nil}
	r.fill(states[1])
	r.fill(states[2])
	r.remove(key)
	var changes []change
	r.await("stream records", func() error {
		for i := range iterators {
			res := r.okAt(n, request{"GetRecords", object{"ShardIterator": iterators[i]}})
			iterators[i] = res.NextShardIterator
			for _, record := range res.Records {
				if t.rawID(record.Change.Keys) == t.id(key) {
					changes = append(changes, record.Change)
				}
			}
			if len(changes) > 0 {
				iterators = iterators[i : i+1] // the others would each wait for records
				break
			}
		}
		return equal(len(changes), len(states)-1)
	})
	view := r.describe().StreamSpecification.StreamViewType
	for i, c := range changes {
		var before, after item
		if strings.Contains(view, "OLD") {
			before = states[i]
		}
		if strings.Contains(view, "NEW") {
			after = states[i+1]
		}
		r.must(fmt.Sprint("stream record ", i), errors.Join(before.compare(c.OldImage), after.compare(c.NewImage)))
	}
}

func equal[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %.200s, want %.200s", fmt.Sprint(got), fmt.Sprint(want))
	}
	return nil
}

const ttlAttribute = "expires"

// overdue is an hour ago. Its last digit keeps the size of the number constant.
var overdue = number(int(time.Now().Add(-time.Hour).Unix()) | 1)

func (r *run) setTTL(enabled bool) {
	r.note("TTL %s", ttlStatus[enabled])
	r.ok(r.table.request("UpdateTimeToLive", object{"TimeToLiveSpecification": object{"Enabled": enabled, "AttributeName": ttlAttribute}}))
	r.table.ttl = enabled
	r.awaitActive()
}

// toggleTTL checks that overdue items are deleted if and only if TTL is enabled.
func toggleTTL(r *run) {
	t := r.table
	r.setTTL(!t.ttl)
	for _, when := range []value{overdue, str("never"), decimal(strings.Repeat("9", 38))} {
		r.fill(r.drawItem(r.longestKey()).with(ttlAttribute, when))
	}
	for _, it := range t.sorted() {
		if t.ttl && it[ttlAttribute] == overdue {
			t.delete(it)
			n := r.node()
			r.await("an item to expire", func() error {
				return item(nil).compare(r.okAt(n, t.request("GetItem", object{"Key": t.key(it), "ConsistentRead": true})).Item)
			})
		}
	}
}

// tag replaces the table's tags. Their limits count characters, here of four bytes each.
func (r *run) tag(count, keyLength, valueLength int, legal bool) {
	const wide = "\U00020000"
	arn := r.describe().TableArn
	list := request{"ListTagsOfResource", object{"ResourceArn": arn}}
	if old := r.ok(list).Tags; len(old) > 0 {
		r.ok(request{"UntagResource", object{"ResourceArn": arn, "TagKeys": each(old, func(t tag) string { return t.Key })}})
	}
	tags := times(count, func() tag {
		return tag{fmt.Sprintf("%08d", r.unique()) + strings.Repeat(wide, keyLength-8), strings.Repeat(wide, valueLength)}
	})
	if !r.expect(legal, request{"TagResource", object{"ResourceArn": arn, "Tags": tags}}) {
		tags = nil
	}
	for _, n := range r.table.home().Nodes {
		r.await("tags", func() error {
			got := r.okAt(n, list).Tags
			slices.SortFunc(got, func(a, b tag) int { return strings.Compare(a.Key, b.Key) })
			return equal(fmt.Sprint(got), fmt.Sprint(tags))
		})
	}
}

func putPolicy(r *run, size int, legal bool) {
	const document = `{"Version":"2012-10-17","Statement":[{"Sid":"%s","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::000000000000:root"},"Action":"dynamodb:GetItem","Resource":"%s"}]}`
	arn, n := r.describe().TableArn, r.node()
	policy := fmt.Sprintf(document, letters(size-len(fmt.Sprintf(document, "", arn))), arn)
	if !r.expect(legal, request{"PutResourcePolicy", object{"ResourceArn": arn, "Policy": policy}}) {
		return
	}
	r.await("the policy", func() error {
		res, err := r.send(n, request{"GetResourcePolicy", object{"ResourceArn": arn}})
		return errors.Join(err, equal(res.Policy, policy))
	})
	if r.oneIn(2) {
		r.ok(request{"DeleteResourcePolicy", object{"ResourceArn": arn}})
	}
}

// reuseName creates a table under the name of one that has just been deleted.
func reuseName(r *run) {
	first, second := r.plainTable(r.table.kind), r.plainTable(r.table.kind)
	second.name = first.name
	r.withNewTable(first, func() { putItems(r) })
	r.withNewTable(second, func() { putItems(r) })
}

// readDeletedStream reads records after the deletion of their table.
func readDeletedStream(r *run) {
	var n *local.Node
	var iterators []string
	r.withNewTable(r.plainTable(r.table.kind), func() {
		n = r.node()
		iterators = r.openStream(n)
		r.fill(times(5, r.newItem)...)
	})
	records := 0
	r.await("the records of the deleted table", func() error {
		for i, iterator := range iterators {
			if iterator != "" {
				res := r.okAt(n, request{"GetRecords", object{"ShardIterator": iterator}})
				records, iterators[i] = records+len(res.Records), res.NextShardIterator
			}
		}
		return equal(records, 5)
	})
}
