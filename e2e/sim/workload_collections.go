package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// carts is a regional table with an LSI, which the shared table lacks.
	carts, cartsIndex = "carts", "by-weight"
	// An item collection has the sort keys from 1 to collectionLines.
	collectionPrefix, collectionLines = "collection ", 6
	// Clients share activeCollections at a time. They move on to new ones, which keeps each history short.
	activeCollections, collectionLifetime = 3, 5 * time.Second
)

// collections puts and deletes adjacent items, mostly in transactions that span two item collections, and reads
// them with consistent Queries and Scans that have a Limit. The history of each item must be linearizable.
var collections = &workloadKind{
	name: "item collections", percent: 60,
	draw: func(d *drawer) {
		if d.IntN(2) == 0 && !d.plan.has(PutBack) { // a rollback is detected only if the other nodes are reachable
			d.add(Event{Kind: requestStalls, Amount: d.plan.Storm})
		}
	},
	build: func(s *simulation) workload {
		c := &collectionRun{simulation: s, history: check.NewHistory(), used: map[string]collection{}}
		return workload{
			setUp: c.createCarts, run: c.run, check: c.readAll,
			report: func() int {
				s.rec.Histories[carts] = c.history.Operations()
				return int(c.pages.Load())
			},
		}
	},
	verdict: func(rec *Record) error { return labeled("item collections", checkCollections(rec.Histories[carts])) },
}

type collectionRun struct {
	*simulation
	history       *check.History
	writes, pages atomic.Int64

	mu   sync.Mutex
	used map[string]collection
}

// collection is the items with one partition key.
type collection struct{ table, id string }

func (c collection) key(line int) string {
	return fmt.Sprintf(`"id": {"S": %q}, "line": {"N": "%d"}`, c.id, line)
}

func (c collection) name(line int) string { return fmt.Sprint(c.id, " line ", line) }

// weight is the sort key of the LSI, a permutation of the lines.
func weight(line int) int { return 3 * line % (collectionLines + 1) }

// createCarts does nothing beside a strong table, with which a regional one cannot share a transaction.
func (c *collectionRun) createCarts(ctx context.Context) error {
	if c.plan.Strong != nil {
		return c.enableStrongExtensions(ctx)
	}
	return c.Regions[0].create(ctx, carts, func(t *schema.Table) {
		by := schema.KeyAttribute{Name: "weight", Kind: item.N}
		t.Attributes, t.Streams, t.LastIndex = []schema.KeyAttribute{t.Partition, *t.Sort, by}, nil, 1
		t.Indexes = []schema.Index{{Name: cartsIndex, ID: 1, Local: true, Projection: schema.ProjectAll,
			Partition: []schema.KeyAttribute{t.Partition}, Sort: []schema.KeyAttribute{by}}}
	})
}

// run keeps the clients of a global table in one region, because only that region's writes are linearizable.
func (c *collectionRun) run(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.plan.Storm)
	defer cancel()
	regions := []*Region{c.Regions[0], c.Regions[0]}
	if c.plan.Strong != nil {
		regions = c.replicas()
	}
	var clients sync.WaitGroup
	for i, r := range regions {
		client := collectionClient{c, r.newSDKClient(fmt.Sprint("collections ", i)), i}
		clients.Go(func() {
			for loop.Sleep(ctx, upTo(client.sdk.random, 2*c.plan.Pause)) {
				client.step(ctx)
			}
		})
	}
	clients.Wait()
}

// active returns one of the collections that the clients now use.
func (c *collectionRun) active(i int) collection {
	at := collection{c.plan.sharedTable(), fmt.Sprintf("%s%d.%d", collectionPrefix, time.Since(c.stormBegan)/collectionLifetime, i)}
	if c.plan.Strong == nil && (i > 0 || c.noSortKey) {
		at.table = carts
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used[at.id] = at
	return at
}

// readAll ends the history of each item with a read.
func (c *collectionRun) readAll(ctx context.Context) error {
	client := collectionClient{c, c.Regions[0].newSDKClient("final reader"), -1}
	for _, id := range slices.Sorted(maps.Keys(c.used)) {
		if err := c.retry(ctx, func(ctx context.Context) error {
			_, err := client.read(ctx, pageRequest{collection: c.used[id], limit: collectionLines})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

type collectionClient struct {
	run *collectionRun
	sdk *sdkClient
	id  int
}

// step writes, and at once reads the same collections, as an application that shows the result would.
func (c collectionClient) step(ctx context.Context) {
	random := c.sdk.random
	var targets []lineRange
	for _, i := range random.Perm(activeCollections)[:2] {
		count := 2 + random.IntN(3)
		first := 1 + random.IntN(collectionLines-count+1)
		targets = append(targets, lineRange{c.run.active(i), first, first + count - 1})
	}
	switch random.IntN(6) {
	case 0:
		c.write(ctx, lineWrite{targets[0].collection, targets[0].first, c.drawValue()})
	case 1:
		c.transact(ctx, targets[:1])
	default:
		c.transact(ctx, targets)
	}
	for _, at := range targets {
		time.Sleep(time.Microsecond) // or the checker would take the read to overlap the previous request
		req := drawPageRequest(random, at)
		c.sdk.retry(ctx, func() (check.Outcome, error) { return c.read(ctx, req) })
	}
}

// lineRange is adjacent items.
type lineRange struct {
	collection
	first, last int
}

// lineWrite puts an item, or deletes it if the value is empty.
type lineWrite struct {
	collection
	line  int
	value string
}

func (c collectionClient) drawValue() string {
	if c.sdk.random.IntN(5) < 2 {
		return ""
	}
	return fmt.Sprint("value ", c.run.writes.Add(1))
}

func (w lineWrite) request() (action, parameters string) {
	if w.value == "" {
		return "Delete", fmt.Sprintf(`"TableName": %q, "Key": {%s}`, w.table, w.key(w.line))
	}
	return "Put", fmt.Sprintf(`"TableName": %q, "Item": {%s, %q: {"S": %q}, "weight": {"N": "%d"}}`, w.table, w.key(w.line), attributeValue, w.value, weight(w.line))
}

func (c collectionClient) begin(w lineWrite) check.Operation {
	op := check.Operation{Client: c.id, Key: w.name(w.line), Kind: check.Write, Value: w.value}
	if w.value == "" {
		op.Kind = check.Delete
	}
	return c.run.history.Begin(op)
}

// write records each attempt as an operation, because without a token each may take effect.
func (c collectionClient) write(ctx context.Context, w lineWrite) {
	action, parameters := w.request()
	c.sdk.retry(ctx, func() (_ check.Outcome, err error) {
		op := c.begin(w)
		op.Outcome, err = c.sdk.attempt(ctx, action+"Item", "{"+parameters+"}", nil)
		c.run.history.End(op)
		return op.Outcome, err
	})
}

// transact writes adjacent items of each collection. A third of the transactions have a condition, whose
// result another client may change between two attempts.
func (c collectionClient) transact(ctx context.Context, targets []lineRange) {
	var actions []string
	var ops []check.Operation
	random := c.sdk.random
	for _, at := range targets {
		value := c.drawValue()
		for line := at.first; line <= at.last; line++ {
			w := lineWrite{at.collection, line, value}
			action, parameters := w.request()
			op := c.begin(w)
			if len(ops) == 0 && random.IntN(3) == 0 {
				op.Kind = check.Swap
				parameters += `, "ConditionExpression": "attribute_not_exists(id)"`
			}
			actions, ops = append(actions, fmt.Sprintf(`{%q: {%s}}`, action, parameters)), append(ops, op)
		}
	}
	var token check.Token
	c.sdk.transact(ctx, &token, fmt.Sprintf(`{"ClientRequestToken": "lines-%d", "TransactItems": [%s]}`, c.run.writes.Add(1), strings.Join(actions, ", ")))
	for _, op := range ops {
		op.Outcome = token.Outcome()
		c.run.history.End(op)
	}
}

// read records a page as one read of each item that it covers. As in DynamoDB, a page need not be a snapshot.
func (c collectionClient) read(ctx context.Context, req pageRequest) (check.Outcome, error) {
	var page pageResponse
	op := c.run.history.Begin(check.Operation{Client: c.id, Kind: check.Read, Outcome: check.Done})
	operation, body := req.encode()
	if outcome, err := c.sdk.attempt(ctx, operation, body, &page); err != nil {
		if isException(err, "ValidationException") {
			c.run.unexpected(labeled(body, err))
		}
		return outcome, err
	}
	c.run.pages.Add(1)
	seen, err := req.covered(page)
	if err != nil {
		c.run.unexpected(labeled(body, err))
	}
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		op.Key, op.Seen = name, seen[name]
		c.run.history.End(op)
	}
	return check.Done, nil
}
