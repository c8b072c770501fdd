package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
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
			for r.List() {
				it, invalid := r.Item()
				if it == nil {
					r.Fail(cmp.Or(invalid, errors.New("an item is null")))
				}
				items = append(items, it)
			}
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

func (c *Client) isEmpty(ctx context.Context, table string) (bool, error) {
	var at cursor
	for !at.Done && at.Items == 0 {
		if _, err := c.scanPage(ctx, scanRequest{TableName: table, TotalSegments: 1, Limit: 1}, &at); err != nil {
			return false, err
		}
	}
	return at.Items == 0, nil
}

// put writes items, which must have distinct keys.
func (c *Client) put(ctx context.Context, table string, items []item.Encoded) error {
	for len(items) > 0 {
		body := append(awsjson.AppendString([]byte(`{"RequestItems":{`), table), ":["...)
		n := 0
		for ; n < min(batchItems, len(items)) && len(body) < batchBytes; n++ {
			body = append(awsjson.AppendItem(append(body, `{"PutRequest":{"Item":`...), items[n]), "}},"...)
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
