package endurance

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

const (
	// The nine writers offer 375 puts a second.
	batchSize, batchInterval = 25, 600 * time.Millisecond
	// Each writer has this many items. One batch in largeEvery has a large one.
	largeItems, smallItems, largeEvery = 1000, 2000, 8
	// Each batch also has a new item that expires after lifetime.
	lifetime = 45 * time.Second
	// failedBatch is the latency that counts for an error, however fast that was.
	failedBatch = sdk.Patience
)

// payloadBytes has the size of each class of items. A key begins with its class.
var payloadBytes = map[string]int{"large": 32 << 10, "small": 64, "expiring": 64}

// payload returns incompressible text that depends on an item's key and number.
func payload(key string, n int) string {
	class, _, _ := strings.Cut(key, "-")
	b := make([]byte, payloadBytes[class]/4*3)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, key, " ", n))).Read(b) // it cannot fail
	return base64.URLEncoding.EncodeToString(b)
}

func checkPayload(i item) error {
	if i["payload"].S != payload(i["id"].S, i.number()) {
		return fmt.Errorf("%s has a payload that was not written with its number %d", i["id"].S, i.number())
	}
	return nil
}

// writer is the only client that writes its items. It reads each one before it writes the next number, so an
// overwrite cannot hide a lost write.
type writer struct {
	load   *load
	table  *table
	region int
	call   sdk.Call
	random *rand.Rand
	// numbers has the last attempt for each key.
	numbers map[string]int
	// expiring has the acknowledged items with a TTL.
	expiring []string
	// batches counts those that were acknowledged entirely.
	batches atomic.Int64
}

func (w *writer) key(class string, i int) string { return fmt.Sprintf("%s-%d-%d", class, w.region, i) }

func (w *writer) fill(ctx context.Context) error {
	var keys []string
	for i := range smallItems {
		if keys = append(keys, w.key("small", i)); i < largeItems {
			keys = append(keys, w.key("large", i))
		}
	}
	for batch := range slices.Chunk(keys, batchSize) {
		if err := eventually(ctx, func() error {
			_, err := w.put(ctx, batch, "")
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) run(ctx context.Context) {
	loop.Sleep(ctx, time.Duration(w.random.Int64N(int64(batchInterval))))
	attempts := 0
	for range loop.Ticks(ctx, batchInterval) {
		var keys []string
		if attempts%largeEvery == 0 {
			keys = append(keys, w.key("large", w.random.IntN(largeItems)))
		}
		for len(keys) < batchSize-1 {
			if key := w.key("small", w.random.IntN(smallItems)); !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
		attempts++
		start, took := time.Now(), failedBatch
		// A request in flight is finished, or it could take effect during the final checks.
		if ctx := context.WithoutCancel(ctx); w.read(ctx, keys) {
			acknowledged, err := w.put(ctx, keys, w.key("expiring", attempts))
			if err == nil {
				took = time.Since(start)
			}
			w.load.acknowledged.Add(int64(acknowledged))
		}
		w.table.latencies.add(took)
	}
}

// retryable matches the client errors that faults and overload may cause.
var retryable = regexp.MustCompile(`ThrottlingException|ProvisionedThroughputExceededException|RequestLimitExceeded`)

func (w *writer) request(ctx context.Context, operation, request string, out any) error {
	outcome, err := w.call(ctx, w.region, operation, fmt.Sprintf(`{"RequestItems": {%q: %s}}`, w.table.name, request), out)
	if outcome == check.Refused && !retryable.MatchString(err.Error()) {
		w.fail(err)
	}
	return err
}

func (w *writer) fail(err error) {
	err = fmt.Errorf("%s in %s: %w", w.table.name, local.Regions[w.region], err)
	w.load.unexpected.CompareAndSwap(nil, &err)
}

// read checks the current state of items, and reports whether it could.
func (w *writer) read(ctx context.Context, keys []string) bool {
	var out struct {
		Responses       map[string][]item
		UnprocessedKeys map[string]any
	}
	request := `{"ConsistentRead": true, "Keys": [{"id": {"S": "` + strings.Join(keys, `"}}, {"id": {"S": "`) + `"}}]}`
	if w.request(ctx, "BatchGetItem", request, &out) != nil || len(out.UnprocessedKeys) > 0 {
		return false
	}
	found := map[string]int{}
	for _, i := range out.Responses[w.table.name] {
		found[i["id"].S] = i.number()
		if err := checkPayload(i); err != nil {
			w.fail(err)
		}
	}
	for _, key := range keys {
		w.table.writes.Read(key, found[key])
	}
	return true
}

// put writes the next number of each key, and an item with a TTL unless expiring is empty. It returns an error unless
// all were acknowledged.
func (w *writer) put(ctx context.Context, keys []string, expiring string) (acknowledged int, _ error) {
	var puts []string
	add := func(key string, n int, more string) {
		puts = append(puts, fmt.Sprintf(`{"PutRequest": {"Item": {"id": {"S": "%s"}, "n": {"N": "%d"}, "payload": {"S": "%s"}%s}}}`, key, n, payload(key, n), more))
	}
	for _, key := range keys {
		w.numbers[key]++
		w.table.writes.Try(key, w.numbers[key])
		add(key, w.numbers[key], "")
	}
	if expiring != "" {
		add(expiring, 1, fmt.Sprintf(`, %q: {"N": "%d"}`, traffic.MergeExpiry, time.Now().Add(lifetime).Unix()))
	}
	var out struct {
		UnprocessedItems map[string][]struct{ PutRequest struct{ Item item } }
	}
	err := w.request(ctx, "BatchWriteItem", "["+strings.Join(puts, ",")+"]", &out)
	unprocessed := map[string]bool{}
	for _, u := range out.UnprocessedItems[w.table.name] {
		unprocessed[u.PutRequest.Item["id"].S] = true
	}
	for _, key := range keys {
		if err != nil || unprocessed[key] {
			w.table.writes.Doubt(key, w.numbers[key])
		} else {
			w.table.writes.Ack(key, w.numbers[key])
		}
	}
	if err != nil {
		return 0, err
	}
	if expiring != "" && !unprocessed[expiring] {
		w.expiring = append(w.expiring, expiring)
	}
	if len(unprocessed) > 0 {
		return len(puts) - len(unprocessed), fmt.Errorf("%d items were not processed", len(unprocessed))
	}
	w.batches.Add(1)
	return len(puts), nil
}
