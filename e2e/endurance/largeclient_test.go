package endurance_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
)

// storeClient is the only writer of its model's keys.
type storeClient struct {
	*wire.Client
	run    *largeStore
	model  *storeModel
	random *rand.Rand
	body   []byte
}

// call repeats a request with the table's name and further members until it succeeds.
func (c *storeClient) call(ctx context.Context, operation, members string, into any) error {
	for began := time.Now(); ; {
		response, err := c.Call(ctx, operation, []byte(`{"TableName":"large",`+members+`}`))
		if err == nil {
			return json.Unmarshal(response, into)
		}
		c.run.noteRefusal(operation, err)
		if time.Since(began) > stallTimeout || !loop.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("%s: %w", operation, err)
		}
	}
}

func (c *storeClient) keyMembers(key int) string {
	return fmt.Sprintf(`"pk":{"S":%q},"sk":{"S":%q}`, c.model.partitionKey(key), sortKey(key))
}

// grow writes until the model holds that many bytes, and reads a sample meanwhile.
func (c *storeClient) grow(ctx context.Context, size int64) error {
	var previous []int
	for acknowledged := time.Now(); c.model.bytes < size; {
		before := c.model.bytes
		keys, err := c.writeBatch(ctx)
		sample := []int{c.random.IntN(len(c.model.versions)), keys[0]}
		if err == nil {
			acknowledged, previous = time.Now(), keys
		} else {
			c.run.unacknowledged.Add(1)
			c.run.noteRefusal("BatchWriteItem", err)
			if time.Since(acknowledged) > stallTimeout || !loop.Sleep(ctx, 200*time.Millisecond) {
				return fmt.Errorf("no batch was acknowledged for %v: %w", time.Since(acknowledged), err)
			}
			// A crash is most likely to lose the last acknowledged writes.
			sample, previous = slices.Concat(keys, previous), nil
		}
		for _, key := range sample {
			if err := c.checkKey(ctx, key); err != nil {
				return err
			}
		}
		c.run.live.Add(c.model.bytes - before)
	}
	return nil
}

// writeBatch sends 70% new items, 22% overwrites and 8% deletions. Old keys are drawn uniformly, so most lie in deep levels.
func (c *storeClient) writeBatch(ctx context.Context) (keys []int, _ error) {
	m := c.model
	var versions []version
	c.body = append(c.body[:0], `{"RequestItems":{"large":[`...)
	for len(keys) < 25 {
		percent, key := c.random.IntN(100), c.random.IntN(len(m.versions)+1)
		if percent >= 30 || key == len(m.versions) || slices.Contains(keys, key) {
			key = m.newKey()
		}
		v := m.begin(key, percent >= 8)
		keys, versions = append(keys, key), append(versions, v)
		if v.exists() {
			c.body = fmt.Appendf(c.body, `{"PutRequest":{"Item":{%s,"version":{"S":"%d"},"value":{"S":"%s"}}}},`, c.keyMembers(key), v, m.value(key, v))
		} else {
			c.body = fmt.Appendf(c.body, `{"DeleteRequest":{"Key":{%s}}},`, c.keyMembers(key))
		}
	}
	response, err := c.Call(ctx, "BatchWriteItem", append(c.body[:len(c.body)-1], "]}}"...))
	if err != nil {
		return keys, err
	}
	for i, key := range keys {
		if bytes.Contains(response, []byte(`"`+sortKey(key)+`"`)) {
			err = errors.New("some items were not processed")
		} else {
			m.confirm(key, versions[i])
		}
	}
	return keys, err
}

func (c *storeClient) checkKey(ctx context.Context, key int) error {
	var response struct{ Item storedItem }
	if err := c.call(ctx, "GetItem", `"ConsistentRead":true,"Key":{`+c.keyMembers(key)+`}`, &response); err != nil {
		return err
	}
	c.run.checked.Add(1)
	return c.model.check(key, response.Item)
}

// list visits the items of all pages of a consistent Scan or Query.
func (c *storeClient) list(ctx context.Context, operation, members string, visit func(storedItem) error) error {
	for start := ""; ; {
		var page struct {
			Items            []storedItem
			LastEvaluatedKey json.RawMessage
		}
		if err := c.call(ctx, operation, `"ConsistentRead":true,`+members+start, &page); err != nil {
			return err
		}
		for _, item := range page.Items {
			if err := visit(item); err != nil {
				return fmt.Errorf("%s: %w", operation, err)
			}
		}
		c.run.checked.Add(int64(len(page.Items)))
		if page.LastEvaluatedKey == nil {
			return nil
		}
		start = `,"ExclusiveStartKey":` + string(page.LastEvaluatedKey)
	}
}

func (c *storeClient) checkReverseQueries(ctx context.Context) error {
	for _, collection := range c.random.Perm(collections)[:8] {
		l := c.model.listing(true)
		members := fmt.Sprintf(`"ScanIndexForward":false,"KeyConditionExpression":"pk = :k","ExpressionAttributeValues":{":k":{"S":%q}}`, c.model.partitionKey(collection))
		if err := c.list(ctx, "Query", members, l.add); err != nil {
			return err
		}
		if err := l.checkMissing(collection, collections); err != nil {
			return fmt.Errorf("missing from a reverse Query: %w", err)
		}
	}
	return nil
}
