package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Requests that are written by hand: for tables that are too large to be filled
// again for each round, pages, and probes.

// wire is a fast client of one of the endpoints.
func (e *endpoints) wire(n int) (*wire.Client, error) {
	u, err := url.Parse(e.urls[n%len(e.urls)])
	if err != nil {
		return nil, err
	}
	access, secret := e.keys()
	return wire.New(wire.Options{URL: u, TLS: e.tls, Region: e.region, AccessKey: access, SecretKey: secret}), nil
}

// caller makes one kind of request after the other on a connection.
type caller struct {
	*wire.Client
	random  *rand.Rand
	request func(c *caller) (target string, check func(answer []byte) error)
	body    bytes.Buffer
}

// hasCode reports whether a response has one of the codes, as its exception or a cancellation reason.
func hasCode(err error, codes ...string) bool {
	type reason struct{ Code string }
	var body struct {
		Type                string `json:"__type"`
		CancellationReasons []reason
	}
	if response, ok := errors.AsType[*wire.StatusError](err); !ok || json.Unmarshal([]byte(response.Body), &body) != nil {
		return false
	}
	return slices.ContainsFunc(codes, func(code string) bool {
		return strings.HasSuffix(body.Type, "#"+code) || slices.Contains(body.CancellationReasons, reason{code})
	})
}

// Do makes the next request, and again as long as others are at its items.
func (c *caller) Do(ctx context.Context) error {
	c.body.Reset()
	target, check := c.request(c)
	answer, err := c.Call(ctx, target, c.body.Bytes())
	for err != nil && hasCode(err, "TransactionConflictException", "TransactionConflict") {
		answer, err = c.Call(ctx, target, c.body.Bytes())
	}
	if err != nil {
		return err
	}
	return check(answer)
}

// callers makes clients of all endpoints, which make requests.
func (e *endpoints) callers(request func(c *caller) (string, func([]byte) error)) func(n int) (load.Client, error) {
	return func(n int) (load.Client, error) {
		w, err := e.wire(n)
		if err != nil {
			return nil, err
		}
		// Another seed in each round: to put again what the last round has put there
		// changes nothing, and is less work.
		random := rand.New(rand.NewPCG(uint64(n), rand.Uint64()))
		return &caller{Client: w, random: random, request: request}, nil
	}
}

// value returns n random letters.
func (c *caller) value(n int) string { return dataset.Letters(c.random.Uint64(), n) }

// plainValue is the size of v in an item of the usual size.
const plainValue = peer.ItemBytes - len("pk") - len("user000000000000") - len("v")

// get writes a request for an item.
func (c *caller) get(key string, strong bool) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}},"ConsistentRead":%t}`, table, key, strong)
}

// put writes a request for an item of the usual size.
func (c *caller) put(table, key string) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Item":{"pk":{"S":%q},"v":{"S":%q}}}`, table, key, c.value(plainValue))
}

func anything([]byte) error { return nil }

func hasItem(answer []byte) error {
	if !bytes.Contains(answer, []byte(`"Item"`)) {
		return errors.New("an item that was written is not there")
	}
	return nil
}

// batchItems is as many as BatchWriteItem takes.
const batchItems = 25

// fill writes items 0 to n-1, which name puts after "Item": in a request.
func (e *endpoints) fill(ctx context.Context, l *lab, n int, name func(i int) string) error {
	return e.writeRange(ctx, l, 0, n, putRequests(name))
}

func putRequests(item func(i int) string) func(int) string {
	return func(i int) string { return `{"PutRequest":{"Item":` + item(i) + `}}` }
}

// writeRange sends the write requests from first to n-1 in batches.
func (e *endpoints) writeRange(ctx context.Context, l *lab, first, n int, request func(i int) string) error {
	const writers = 32
	return e.inParallel(ctx, writers, (n-first+batchItems-1)/batchItems, func(ctx context.Context, c *wire.Client, batch int) error {
		from := first + batch*batchItems
		if batch%40 == 0 {
			l.progress.tick("%s: write item %d of %d", e.name, from, n)
		}
		return writeBatch(ctx, c, table, from, min(n, from+batchItems), request)
	})
}

// inParallel shares the steps from 0 to n-1 among clients, until one fails.
func (e *endpoints) inParallel(ctx context.Context, clients, n int, step func(ctx context.Context, c *wire.Client, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for w := range clients {
		wire, err := e.wire(w)
		if err != nil {
			return err
		}
		wg.Go(func() {
			defer wire.Close()
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if err := step(ctx, wire, i); err != nil {
					cancel(fmt.Errorf("%s: fill: %w", e.name, err))
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func batchBody(table string, from, to int, request func(i int) string) []byte {
	body := fmt.Appendf(make([]byte, 0, 32<<10), `{"RequestItems":{%q:[`, table)
	for i := from; i < to; i++ {
		body = append(append(body, request(i)...), ',')
	}
	return append(body[:len(body)-1], `]}}`...)
}

// sendBatch fails unless all items were written.
func sendBatch(ctx context.Context, c *wire.Client, body []byte) error {
	answer, err := c.Call(ctx, "BatchWriteItem", body)
	if err == nil && !bytes.Contains(answer, []byte(`"UnprocessedItems":{}`)) {
		return errors.New("some items were not written")
	}
	return err
}

func writeBatch(ctx context.Context, c *wire.Client, table string, from, to int, request func(i int) string) error {
	body := batchBody(table, from, to, request)
	var err error
	for attempt := range 10 {
		if err = sendBatch(ctx, c, body); err == nil {
			return nil
		}
		if !loop.Sleep(ctx, 20*time.Millisecond<<attempt) {
			return ctx.Err()
		}
	}
	return err
}

// plainItem is item i of a table without a sort key.
func plainItem(i int) string {
	return fmt.Sprintf(`{"pk":{"S":%q},"v":{"S":%q}}`, peer.Key(uint64(i)), fixedValue(i, plainValue))
}

func fixedValue(i, n int) string { return dataset.Letters(uint64(i)<<16^uint64(n), n) }

// page is what an answer to Query or Scan says of itself.
type page struct {
	count int
	last  json.RawMessage // nil at the end
}

// parsePage looks for what a reader needs, and does not read the items: that
// would measure this program.
func parsePage(answer []byte) (page, error) {
	var p page
	found, err := field(answer, `"Count":`, &p.count)
	if err == nil && !found {
		err = errors.New("a page has no count")
	}
	if err != nil {
		return p, err
	}
	_, err = field(answer, `"LastEvaluatedKey":`, &p.last)
	return p, err
}

// field decodes what follows a name in an answer. No attribute of the items is
// called like that. Forwards, the search takes many bytes at a time; backwards it
// would take one.
func field(answer []byte, name string, into any) (bool, error) {
	at := bytes.Index(answer, []byte(name))
	if at < 0 {
		return false, nil
	}
	return true, json.NewDecoder(bytes.NewReader(answer[at+len(name):])).Decode(into)
}

// smallKeys is the number of keys that itemRequest uses.
const smallKeys = 10_000

// itemRequest makes a PutItem or an eventually consistent GetItem.
func itemRequest(operation string) func(*caller) (string, func([]byte) error) {
	return func(c *caller) (string, func([]byte) error) {
		key := peer.Key(c.random.Uint64N(smallKeys))
		if operation == "GetItem" {
			c.get(key, false)
			return operation, hasItem
		}
		c.put(table, key)
		return operation, anything
	}
}
