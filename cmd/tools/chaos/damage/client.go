package damage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

var tableNames = [clients]string{"disk-damage", "disk-damage-2", "disk-damage-3"}

const (
	// itemsPerClient fill several dozen SSTable blocks in all.
	itemsPerClient = 150
	// Every largeEvery-th item is large enough for the value log.
	largeEvery           = 30
	smallSize, largeSize = 500, 17 << 10
	batchSize            = 25
)

// client is the only writer of its items, and repeats each request until it has a response. It
// therefore knows the one correct response. It avoids the AWS SDK, which would need more CPU time
// than the nodes.
type client struct {
	mu     sync.Mutex
	table  string
	prefix string
	random *rand.Rand
	nodes  []*local.Node
	conns  []*wire.Client
	items  [itemsPerClient]state
	// version is the last one written, to any item.
	version int
	// checked counts correct responses, and retried the retryable errors.
	checked, retried int
}

// state is the content of an item. The zero state is an item that does not exist.
type state struct {
	// put is the version that determines the payload. Updates advance only version.
	put, version int
}

// item is an item as the API returns it.
type item struct {
	PK, V        struct{ S string }
	Put, Version struct{ N string }
}

type response struct {
	Type             string `json:"__type"`
	Item, Attributes *item
	Items            []item
	LastEvaluatedKey json.RawMessage
	UnprocessedItems map[string]json.RawMessage

	node string
	// repeated is set if an earlier attempt failed, and may have taken effect.
	repeated bool
}

func newClient(r *local.Region, table string, id int, seed uint64) *client {
	c := &client{table: table, prefix: prefixOf(id), random: rand.New(rand.NewPCG(seed, uint64(id))), nodes: r.Nodes}
	for _, n := range r.Nodes {
		c.conns = append(c.conns, wire.New(wire.Options{
			URL: &url.URL{Scheme: "http", Host: n.API}, Region: r.Name, AccessKey: "anybody", SecretKey: "anything",
		}))
	}
	return c
}

// prefixOf returns what begins a client's keys, and each word of its payloads.
func prefixOf(id int) string { return fmt.Sprintf("%d-", id) }

func (c *client) key(i int) string { return fmt.Sprintf(`"pk":{"S":"%s%d"}`, c.prefix, i) }

// wordLetters is how many random letters follow the prefix in each word of a payload.
const wordLetters = 12

// payload does not compress, so that it fills files and findPayload recognizes it in them.
func (c *client) payload(i, put int) string {
	size := smallSize
	if i%largeEvery == 0 {
		size = largeSize
	}
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	random, text := rand.New(rand.NewPCG(uint64(i), uint64(put))), make([]byte, 0, size)
	for len(text)+len(c.prefix)+wordLetters <= size {
		text = append(text, c.prefix...)
		for range wordLetters {
			text = append(text, letters[random.IntN(len(letters))])
		}
	}
	return string(text)
}

func (c *client) encode(i int, s state) string {
	return fmt.Sprintf(`{%s,"put":{"N":"%d"},"version":{"N":"%d"},"v":{"S":"%s"}}`, c.key(i), s.put, s.version, c.payload(i, s.put))
}

func wrong(format string, args ...any) error {
	return &check.Violation{Promise: "a damaged disk never causes a wrong response", Detail: fmt.Sprintf(format, args...)}
}

// decode returns the state of item i, or an error if nobody has written such an item.
func (c *client) decode(i int, got *item, from string) (s state, _ error) {
	if got == nil {
		return s, nil
	}
	s.put, _ = strconv.Atoi(got.Put.N)
	s.version, _ = strconv.Atoi(got.Version.N)
	if got.PK.S != c.prefix+strconv.Itoa(i) || got.V.S != c.payload(i, s.put) || s.version < s.put || s.version > c.version {
		return s, wrong("%s returned item %s%d as %.200v, which was never written", from, c.prefix, i, *got)
	}
	return s, nil
}

// expect checks a copy of item i against the model.
func (c *client) expect(i int, got *item, from string) error {
	s, err := c.decode(i, got, from)
	if err == nil && s != c.items[i] {
		return wrong("%s returned item %s%d as %+v, want %+v (zero means absent)", from, c.prefix, i, s, c.items[i])
	}
	return err
}

// call sends a request to one node after the other, until the response is not a retryable error.
func (c *client) call(ctx context.Context, node int, operation, body string) (response, error) {
	for attempt := 0; ; attempt++ {
		at := (node + attempt) % len(c.conns)
		r := response{node: operation + " on " + c.nodes[at].Name(), repeated: attempt > 0}
		response, err := c.conns[at].Call(ctx, operation, []byte(body))
		if status, ok := errors.AsType[*wire.StatusError](err); ok && status.Status < 500 && !strings.Contains(status.Body, "ThrottlingException") {
			if !strings.Contains(status.Body, "ConditionalCheckFailedException") {
				return r, wrong("%s failed with an error that is not retryable: %v", r.node, err)
			}
			response, err = []byte(status.Body), nil
		}
		if err == nil {
			if err := json.Unmarshal(response, &r); err != nil {
				return r, wrong("%s returned %.200q: %v", r.node, response, err)
			}
			if len(r.UnprocessedItems) == 0 {
				c.checked++
				return r, nil
			}
			err = errors.New("some items are unprocessed")
		}
		c.retried++
		if attempt > 0 && !loop.Sleep(ctx, loop.Backoff{Min: 20 * time.Millisecond, Max: 500 * time.Millisecond}.Delay(attempt/len(c.conns))) {
			return r, fmt.Errorf("no node completed a request; the last attempt was %s: %w", r.node, err)
		}
	}
}

func (c *client) burst(ctx context.Context, node int) (err error) {
	for i := 0; i < burst && err == nil; i++ {
		err = c.step(ctx, node)
	}
	return err
}

// step makes one random request, preferably to the given node.
func (c *client) step(ctx context.Context, node int) error {
	if c.random.IntN(3) == 0 {
		node = c.random.IntN(len(c.nodes))
	}
	i := c.random.IntN(itemsPerClient)
	switch n := c.random.IntN(100); {
	case n == 0:
		return c.scan(ctx, node)
	case n < 50:
		return c.get(ctx, node, i, n >= 10)
	default:
		return c.write(ctx, node, i, n < 60)
	}
}

func (c *client) get(ctx context.Context, node, i int, consistent bool) error {
	r, err := c.call(ctx, node, "GetItem", fmt.Sprintf(`{"TableName":%q,"Key":{%s},"ConsistentRead":%t}`, c.table, c.key(i), consistent))
	if err != nil {
		return err
	}
	if consistent {
		return c.expect(i, r.Item, r.node)
	}
	_, err = c.decode(i, r.Item, r.node) // any earlier state is correct
	return err
}

// write creates, updates or deletes an item. Each write is conditional on the item's version, so a
// peer that reads an older one diverges, and a repeated request has no effect.
func (c *client) write(ctx context.Context, node, i int, remove bool) error {
	old := c.items[i]
	c.version++
	condition := fmt.Sprintf(`"Key":{%s},"ConditionExpression":"version = :old","ExpressionAttributeValues":{":old":{"N":"%d"}`, c.key(i), old.version)
	var operation, fields string
	switch {
	case old == state{}:
		c.items[i] = state{c.version, c.version}
		operation, fields = "PutItem", `"ConditionExpression":"attribute_not_exists(pk)","Item":`+c.encode(i, c.items[i])
	case remove:
		c.items[i] = state{}
		operation, fields = "DeleteItem", condition+"}"
	default:
		c.items[i].version = c.version
		operation = "UpdateItem"
		fields = fmt.Sprintf(`%s,":more":{"N":"%d"}},"UpdateExpression":"ADD version :more","ReturnValues":"ALL_NEW"`, condition, c.version-old.version)
	}
	r, err := c.call(ctx, node, operation, fmt.Sprintf(`{"TableName":%q,"ReturnValuesOnConditionCheckFailure":"ALL_OLD",%s}`, c.table, fields))
	switch {
	case err != nil:
		return err
	case r.Type != "" && !r.repeated:
		return wrong("%s failed its condition on item %s%d, which is %+v", r.node, c.prefix, i, old)
	case r.Type != "":
		return c.expect(i, r.Item, r.node)
	case operation == "UpdateItem":
		return c.expect(i, r.Attributes, r.node)
	}
	return nil
}

// scan checks all of the client's items.
func (c *client) scan(ctx context.Context, node int) error {
	var found [itemsPerClient]*item
	var from string
	for start := ""; ; {
		r, err := c.call(ctx, node, "Scan", fmt.Sprintf(
			`{"TableName":%q,"ConsistentRead":true,"FilterExpression":"begins_with(pk, :p)","ExpressionAttributeValues":{":p":{"S":%q}}%s}`, c.table, c.prefix, start))
		if err != nil {
			return err
		}
		from = r.node
		for _, got := range r.Items {
			i, err := strconv.ParseUint(strings.TrimPrefix(got.PK.S, c.prefix), 10, 16)
			if err != nil || i >= itemsPerClient || found[i] != nil {
				return wrong("%s returned the unknown or repeated key %q", from, got.PK.S)
			}
			found[i] = &got
		}
		if r.LastEvaluatedKey == nil {
			break
		}
		start = `,"ExclusiveStartKey":` + string(r.LastEvaluatedKey)
	}
	for i, got := range found {
		if err := c.expect(i, got, from); err != nil {
			return err
		}
	}
	return nil
}

// rewrite gives every item a new state, and deletes a tenth of them.
func (c *client) rewrite(ctx context.Context, node int) error {
	for first := 0; first < itemsPerClient; first += batchSize {
		var requests []string
		for i := first; i < first+batchSize; i++ {
			c.version++
			c.items[i] = state{c.version, c.version}
			request := fmt.Sprintf(`{"PutRequest":{"Item":%s}}`, c.encode(i, c.items[i]))
			if c.random.IntN(10) == 0 {
				c.items[i], request = state{}, fmt.Sprintf(`{"DeleteRequest":{"Key":{%s}}}`, c.key(i))
			}
			requests = append(requests, request)
		}
		if _, err := c.call(ctx, node, "BatchWriteItem", fmt.Sprintf(`{"RequestItems":{%q:[%s]}}`, c.table, strings.Join(requests, ","))); err != nil {
			return err
		}
	}
	return nil
}
