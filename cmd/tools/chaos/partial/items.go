package partial

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// writer owns one item. Each write adds its serial number to a set, so no later write hides the loss of an earlier one.
type writer struct {
	table     Table
	node      *Node
	partition int
	large     bool
	key       string
	attempts  int

	mu    sync.Mutex
	acked []ack
}

type ack struct {
	serial string
	at     time.Time
}

// storedItem has the attribute types that are read back.
type storedItem map[string]struct {
	S  string
	NS []string
}

var errMissingWrite = errors.New("an acknowledged write is missing")

// replaceWriters deletes the items of the previous round, and gives each node a small and a large one in each partition.
func (t *Test) replaceWriters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, err := range loop.Map(t.writers, func(w *writer) error {
		return t.retry(ctx, func(ctx context.Context) error {
			return w.node.Call(ctx, "DeleteItem", w.table.request(w.key, ""), nil)
		})
	}) {
		if err != nil {
			return fmt.Errorf("delete the items of the previous round: %w", err)
		}
	}
	t.writers = nil
	for _, table := range t.Tables {
		for _, n := range t.nodesIn(table.Regions...) {
			for i := range 2 * table.Partitions {
				w := &writer{table: table, node: n, partition: i / 2, large: i%2 == 1}
				if err := t.retry(ctx, func(ctx context.Context) (err error) {
					w.key, err = table.findKey(ctx, n, w.partition, fmt.Sprintf("%d.%d", t.rounds, len(t.writers)))
					return err
				}); err != nil {
					return fmt.Errorf("find a key for the %v: %w", w, err)
				}
				t.writers = append(t.writers, w)
			}
		}
	}
	return nil
}

func (t *Test) nodesIn(regions ...string) []*Node {
	return slices.DeleteFunc(slices.Clone(t.Nodes), func(n *Node) bool { return !slices.Contains(regions, n.Region) })
}

func (t *Test) writersOf(table Table) []*writer {
	return slices.DeleteFunc(slices.Clone(t.writers), func(w *writer) bool { return w.table.Name != table.Name })
}

// findKey returns a key in one of the partitions of a node's region. The hash function is secret, but a parallel
// Scan accepts only start keys in its segment.
func (t Table) findKey(ctx context.Context, n *Node, partition int, prefix string) (string, error) {
	for i := 0; ; i++ {
		key := prefix + "." + strconv.Itoa(i)
		err := n.Call(ctx, "Scan", fmt.Sprintf(`{"TableName": %q, "Limit": 1, "Segment": %d, "TotalSegments": %d, "ExclusiveStartKey": {%q: {"S": %q}}}`,
			t.Name, partition, t.Partitions, t.Key, key), nil)
		if err == nil || !strings.Contains(err.Error(), "ValidationException") {
			return key, err
		}
	}
}

// request returns the body of a request for one item. Each further parameter begins with a comma.
func (t Table) request(key, parameters string) string {
	return fmt.Sprintf(`{"TableName": %q, "Key": {%q: {"S": %q}}%s}`, t.Name, t.Key, key, parameters)
}

func (w *writer) String() string {
	return fmt.Sprintf("%s at %s to %s", w.operation(), w.node.Name, w.table.Partition(w.node.Region, w.partition))
}

func (w *writer) operation() string {
	if w.large {
		return "large writes"
	}
	return "small writes"
}

func (w *writer) write(ctx context.Context) error {
	padding := make([]byte, 1)
	if w.large {
		padding = make([]byte, 2*MTU)
	}
	rand.Read(padding) // links between regions compress
	w.attempts++
	serial := strconv.Itoa(w.attempts)
	err := w.node.Call(ctx, "UpdateItem", w.table.request(w.key, fmt.Sprintf(
		`, "UpdateExpression": "ADD serials :s SET filler = :p", "ExpressionAttributeValues": {":s": {"NS": [%q]}, ":p": {"B": "%s"}}`,
		serial, base64.StdEncoding.EncodeToString(padding))), nil)
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.acked = append(w.acked, ack{serial, time.Now()})
	}
	return err
}

// readAt reads the item consistently through a node.
func (w *writer) readAt(ctx context.Context, n *Node) error {
	var out struct{ Item storedItem }
	began := time.Now()
	if err := n.Call(ctx, "GetItem", w.table.request(w.key, `, "ConsistentRead": true`), &out); err != nil {
		return err
	}
	return w.containedIn(out.Item, began)
}

// containedIn checks that a copy of the item has the writes that were acknowledged by some time.
func (w *writer) containedIn(it storedItem, by time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.acked {
		if !a.at.After(by) && !slices.Contains(it["serials"].NS, a.serial) {
			return fmt.Errorf("%w after %s: number %s of the %v", errMissingWrite, seconds(time.Since(a.at)), a.serial, w)
		}
	}
	return nil
}

// itemsAt returns the writers' items by key, without their padding. A scan also finds deleted items that have returned.
func (t *Test) itemsAt(ctx context.Context, table Table, n *Node) (map[string]storedItem, error) {
	if !table.Filled {
		return table.scan(ctx, n)
	}
	const maxBatchKeys = 100
	items := map[string]storedItem{}
	for writers := range slices.Chunk(t.writersOf(table), maxBatchKeys) {
		var keys []string
		for _, w := range writers {
			keys = append(keys, fmt.Sprintf(`{%q: {"S": %q}}`, table.Key, w.key))
		}
		var out struct {
			Responses       map[string][]storedItem
			UnprocessedKeys map[string]any
		}
		body := fmt.Sprintf(`{"RequestItems": {%q: {%s, "Keys": [%s]}}}`, table.Name, table.readParameters(), strings.Join(keys, ","))
		if err := n.Call(ctx, "BatchGetItem", body, &out); err != nil {
			return nil, fmt.Errorf("read of %s at %s: %w", table.Name, n.Name, err)
		}
		if len(out.UnprocessedKeys) > 0 {
			return nil, fmt.Errorf("read of %s at %s: some keys were not processed", table.Name, n.Name)
		}
		for _, it := range out.Responses[table.Name] {
			items[it[table.Key].S] = it
		}
	}
	return items, nil
}

func (t Table) readParameters() string {
	return fmt.Sprintf(`"ConsistentRead": true, "ProjectionExpression": "#k, serials", "ExpressionAttributeNames": {"#k": %q}`, t.Key)
}

func (t Table) scan(ctx context.Context, n *Node) (map[string]storedItem, error) {
	items := map[string]storedItem{}
	for from := ""; ; {
		var out struct {
			Items            []storedItem
			LastEvaluatedKey storedItem
		}
		body := fmt.Sprintf(`{"TableName": %q, %s%s}`, t.Name, t.readParameters(), from)
		if err := n.Call(ctx, "Scan", body, &out); err != nil {
			return nil, fmt.Errorf("scan of %s at %s: %w", t.Name, n.Name, err)
		}
		for _, it := range out.Items {
			items[it[t.Key].S] = it
		}
		if out.LastEvaluatedKey == nil {
			return items, nil
		}
		from = fmt.Sprintf(`, "ExclusiveStartKey": {%q: {"S": %q}}`, t.Key, out.LastEvaluatedKey[t.Key].S)
	}
}

// converged checks that the replicas are equal, and have every acknowledged write.
func (t *Test) converged(ctx context.Context, table Table) error {
	replicas := map[string]map[string]string{}
	for _, region := range table.Regions {
		items, err := t.itemsAt(ctx, table, t.nodesIn(region)[0])
		if err != nil {
			return err
		}
		for _, w := range t.writersOf(table) {
			if err := w.containedIn(items[w.key], time.Now()); err != nil {
				return fmt.Errorf("in %s, %w", region, err)
			}
		}
		replicas[region] = map[string]string{}
		for key, it := range items {
			replicas[region][key] = fmt.Sprint(slices.Sorted(slices.Values(it["serials"].NS)))
		}
	}
	return check.Converged(replicas)
}
