package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	batchItems = 25
	batchBytes = 4 << 20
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
	Limit                  int             `json:",omitempty"`
	ExclusiveStartKey      json.RawMessage `json:",omitempty"`
}

// scanPage returns the page at a cursor and advances the cursor.
func (c *Client) scanPage(ctx context.Context, request scanRequest, at *cursor) ([]item.Encoded, error) {
	request.ConsistentRead, request.ExclusiveStartKey = true, at.After
	body, err := json.Marshal(request)
	if err == nil {
		body, err = c.call(ctx, "Scan", body)
	}
	if err != nil {
		return nil, err
	}
	var items []item.Encoded
	var after json.RawMessage
	r := awsjson.NewReader(body)
	for r.Struct("ScanOutput") {
		switch string(r.Name()) {
		case "Items":
			items = readItems(r)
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
	for b := (backoff{}); ; c.retries.Add(1) {
		items, left, err := c.getBatch(ctx, table, keys)
		for _, it := range items {
			key, invalid := keyOf(it, attributes)
			found[string(key)], err = it, cmp.Or(err, invalid)
		}
		if keys = left; err != nil || len(left) == 0 {
			return found, err
		}
		if !b.wait(ctx, throttleTimeout) {
			return nil, cmp.Or(context.Cause(ctx), fmt.Errorf("table %s has left %d keys unprocessed for %v", table, len(left), throttleTimeout))
		}
	}
}

func (c *Client) getBatch(ctx context.Context, table string, keys []item.Encoded) (items, unprocessed []item.Encoded, _ error) {
	body := append(awsjson.AppendString([]byte(`{"RequestItems":{`), table), `:{"ConsistentRead":true,"Keys":[`...)
	for _, key := range keys {
		body = append(awsjson.AppendItem(body, key), ',')
	}
	body, err := c.call(ctx, "BatchGetItem", append(body[:len(body)-1], "]}}}"...))
	if err != nil {
		return nil, nil, err
	}
	r := awsjson.NewReader(body)
	for r.Struct("BatchGetItemOutput") {
		switch string(r.Name()) {
		case "Responses":
			for r.ListMap("AttributeMap") {
				items = readItems(r)
			}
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
		body := append(awsjson.AppendString([]byte(`{"RequestItems":{`), table), ":["...)
		n := 0
		for ; n < min(batchItems, len(items)) && len(body) < batchBytes; n++ {
			body = append(items[n].appendRequest(body), ',')
		}
		if err := c.writeBatch(ctx, table, append(body[:len(body)-1], "]}}"...)); err != nil {
			return err
		}
		items = items[n:]
	}
	return nil
}

// writeBatch resends unprocessed items until none is left.
func (c *Client) writeBatch(ctx context.Context, table string, request []byte) error {
	for b := (backoff{}); ; c.retries.Add(1) {
		body, err := c.call(ctx, "BatchWriteItem", request)
		if err != nil {
			return err
		}
		var response struct{ UnprocessedItems map[string][]json.RawMessage }
		if err := json.Unmarshal(body, &response); err != nil {
			return c.malformed("BatchWriteItem", err)
		}
		left := 0
		for _, requests := range response.UnprocessedItems {
			left += len(requests)
		}
		if left == 0 {
			return nil
		}
		if !b.wait(ctx, throttleTimeout) {
			return cmp.Or(context.Cause(ctx), fmt.Errorf("table %s has left %d items unprocessed for %v", table, left, throttleTimeout))
		}
		if request, err = json.Marshal(map[string]any{"RequestItems": response.UnprocessedItems}); err != nil {
			return err
		}
	}
}
