package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	batchItems = 25
	batchBytes = 4 << 20
	// fullResponseBytes of items may leave keys unprocessed without any throttling: a partition returns at most 1 MB.
	fullResponseBytes = 1<<20 - maxItemBytes
)

// cursor is the position of one segment of a parallel scan.
type cursor struct {
	After json.RawMessage `json:"after,omitempty"`
	Done  bool            `json:"done"`
	Items int64           `json:"items"`
}

type scanRequest struct {
	TableName              string
	Segment, TotalSegments int
	ConsistentRead         bool
	ReturnConsumedCapacity string
	Limit                  int             `json:",omitempty"`
	ExclusiveStartKey      json.RawMessage `json:",omitempty"`
}

// scanPage returns the page at a cursor and advances the cursor.
func (c *Client) scanPage(ctx context.Context, request scanRequest, at *cursor) ([]item.Encoded, error) {
	m := c.currentMeter(ctx, request.TableName)
	limit, units := m.planScan(request.Limit)
	request.ConsistentRead, request.ReturnConsumedCapacity, request.Limit, request.ExclusiveStartKey = true, "TOTAL", limit, at.After
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	body, reservation, err := c.callPaced(ctx, "Scan", body, m.reads, units)
	if err != nil {
		return nil, err
	}
	var items []item.Encoded
	var after, capacity json.RawMessage
	r := awsjson.NewReader(body)
	for r.Struct("ScanOutput") {
		switch string(r.Name()) {
		case "Items":
			items = readItems(r)
		case "ConsumedCapacity":
			capacity = r.Raw()
		case "LastEvaluatedKey":
			if key := r.Raw(); string(key) != "{}" {
				after = append(after, key...)
			}
		default:
			r.Skip()
		}
	}
	if err := r.End(); err != nil {
		return nil, c.malformed("Scan", err)
	}
	bytes := 0
	for _, it := range items {
		bytes += sizeOf(it)
	}
	m.observe(len(items), bytes)
	reservation.Settle(consumed(capacity, readUnits(float64(bytes))))
	*at = cursor{After: after, Done: after == nil, Items: at.Items + int64(len(items))}
	return items, nil
}

func readItems(r *awsjson.Reader) (items []item.Encoded) {
	for r.List() {
		it, invalid := r.Item()
		if it == nil {
			r.Fail(cmp.Or(invalid, errors.New("an item is null")))
		}
		items = append(items, it)
	}
	return items
}

// keyOf returns an item's key attributes.
func keyOf(it item.Encoded, attributes []schema.KeyAttribute) (item.Encoded, error) {
	var key []item.Attribute
	for _, k := range attributes {
		if v, found, err := it.Attribute(k.Name); err != nil {
			return nil, err
		} else if found {
			key = append(key, item.Attribute{Name: k.Name, Value: v})
		}
	}
	return item.Encode(item.NewItem(key...)), nil
}

// getAll reads up to 100 distinct keys consistently, and returns the existing items by key.
func (c *Client) getAll(ctx context.Context, table string, attributes []schema.KeyAttribute, keys []item.Encoded) (map[string]item.Encoded, error) {
	found := make(map[string]item.Encoded, len(keys))
	for b := (backoff{}); len(keys) > 0; {
		m := c.currentMeter(ctx, table)
		count, units := m.planGet(len(keys))
		items, left, err := c.getBatch(ctx, table, keys[:count], m, units)
		for _, it := range items {
			key, invalid := keyOf(it, attributes)
			found[string(key)], err = it, cmp.Or(err, invalid)
		}
		if keys = append(left, keys[count:]...); err != nil {
			return nil, err
		}
		if len(left) == 0 {
			b = backoff{}
		} else if err := c.awaitRetry(ctx, &b, len(left) < count); err != nil {
			return nil, fmt.Errorf("table %s has left %d keys unprocessed: %w", table, len(left), err)
		}
	}
	return found, nil
}

// awaitRetry waits before the unprocessed part of a batch is sent again.
func (c *Client) awaitRetry(ctx context.Context, b *backoff, progressed bool) error {
	if progressed {
		b.exclude(time.Since(b.since))
	}
	if !b.wait(ctx, throttleTimeout) {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("no progress for %v", throttleTimeout))
	}
	c.retries.Add(1)
	return nil
}

func (c *Client) getBatch(ctx context.Context, table string, keys []item.Encoded, m *meter, units float64) (items, unprocessed []item.Encoded, _ error) {
	body := append(awsjson.AppendString([]byte(`{"ReturnConsumedCapacity":"TOTAL","RequestItems":{`), table), `:{"ConsistentRead":true,"Keys":[`...)
	for _, key := range keys {
		body = append(awsjson.AppendItem(body, key), ',')
	}
	body, reservation, err := c.callPaced(ctx, "BatchGetItem", append(body[:len(body)-1], "]}}}"...), m.reads, units)
	if err != nil {
		return nil, nil, err
	}
	var capacity []byte
	r := awsjson.NewReader(body)
	for r.Struct("BatchGetItemOutput") {
		switch string(r.Name()) {
		case "Responses":
			for r.ListMap("AttributeMap") {
				items = readItems(r)
			}
		case "ConsumedCapacity":
			capacity = r.Raw()
		case "UnprocessedKeys":
			for r.Map("KeysAndAttributes") {
				for r.Struct("KeysAndAttributes") {
					if string(r.Name()) == "Keys" {
						unprocessed = readItems(r)
					} else {
						r.Skip()
					}
				}
			}
		default:
			r.Skip()
		}
	}
	if err := r.End(); err != nil {
		return nil, nil, c.malformed("BatchGetItem", err)
	}
	bytes, estimate := 0, float64(len(keys)-len(unprocessed)-len(items)) // a missing item costs one unit
	for _, it := range items {
		bytes, estimate = bytes+sizeOf(it), estimate+readUnits(float64(sizeOf(it)))
	}
	m.observe(len(keys)-len(unprocessed), bytes)
	if reservation.Settle(consumed(capacity, estimate)); len(unprocessed) > 0 && bytes < fullResponseBytes {
		reservation.Throttled()
	}
	return items, unprocessed, nil
}

func (c *Client) isEmpty(ctx context.Context, table string) (bool, error) {
	var at cursor
	for !at.Done && at.Items == 0 {
		if _, err := c.scanPage(ctx, scanRequest{TableName: table, TotalSegments: 1, Limit: 1}, &at); err != nil {
			return false, err
		}
	}
	return at.Items == 0, nil
}

// change puts image or, if that is nil, deletes key.
type change struct{ key, image item.Encoded }

func puts(items []item.Encoded) []change {
	changes := make([]change, len(items))
	for i, it := range items {
		changes[i].image = it
	}
	return changes
}

func (c change) appendRequest(body []byte) []byte {
	if c.image == nil {
		return append(awsjson.AppendItem(append(body, `{"DeleteRequest":{"Key":`...), c.key), "}}"...)
	}
	return append(awsjson.AppendItem(append(body, `{"PutRequest":{"Item":`...), c.image), "}}"...)
}

// write changes items, which must have distinct keys.
func (c *Client) write(ctx context.Context, table string, items []change) error {
	for len(items) > 0 {
		body := append(awsjson.AppendString([]byte(`{"ReturnConsumedCapacity":"INDEXES","RequestItems":{`), table), ":["...)
		n, units, portion := 0, 0.0, c.currentMeter(ctx, table).writes.Portion()
		for ; n < min(batchItems, len(items)) && len(body) < batchBytes; n++ {
			cost := float64(item.WriteUnits(0, sizeOf(items[n].image)))
			if n > 0 && units+cost > portion {
				break
			}
			body, units = append(items[n].appendRequest(body), ','), units+cost
		}
		if err := c.writeBatch(ctx, table, append(body[:len(body)-1], "]}}"...), n, units/float64(n)); err != nil {
			return err
		}
		items = items[n:]
	}
	return nil
}

// writeBatch resends unprocessed items until none is left. The request has count items of about unitsEach.
func (c *Client) writeBatch(ctx context.Context, table string, request []byte, count int, unitsEach float64) error {
	for b := (backoff{}); ; {
		body, reservation, err := c.callPaced(ctx, "BatchWriteItem", request, c.meter(table).writes, float64(count)*unitsEach)
		if err != nil {
			return err
		}
		var response struct {
			UnprocessedItems map[string][]json.RawMessage
			ConsumedCapacity json.RawMessage
		}
		if err := json.Unmarshal(body, &response); err != nil {
			return c.malformed("BatchWriteItem", err)
		}
		left := 0
		for _, requests := range response.UnprocessedItems {
			left += len(requests)
		}
		if reservation.Settle(consumed(response.ConsumedCapacity, float64(max(0, count-left))*unitsEach)); left == 0 {
			return nil
		}
		reservation.Throttled()
		if err := c.awaitRetry(ctx, &b, left < count); err != nil {
			return fmt.Errorf("table %s has left %d items unprocessed: %w", table, left, err)
		}
		count = left
		if request, err = json.Marshal(map[string]any{"ReturnConsumedCapacity": "INDEXES", "RequestItems": response.UnprocessedItems}); err != nil {
			return err
		}
	}
}
