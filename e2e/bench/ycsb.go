package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/workload"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// The table of the large-table and overload benchmarks: 32 partitions, items of 1 KB and one GSI.

const (
	productionPartitions = 32
	productionClients    = 64
	// An update replaces one field of fieldBytes, as in YCSB, and the GSI's key.
	fieldBytes    = 100
	indexKeyBytes = 16
	otherBytes    = 1000 - len("pk") - len("user000000000000") - len("gfv") - fieldBytes - indexKeyBytes
)

var productionWorkloads = []string{"ycsb-a", "ycsb-b"}

func (e *endpoints) createIndexedTable(ctx context.Context) error {
	return e.createTableWith(ctx, `
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"GlobalSecondaryIndexes":[{"IndexName":"by-g","KeySchema":[{"AttributeName":"g","KeyType":"HASH"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}]`)
}

func productionItem(i int) string {
	return `{"pk":{"S":"` + peer.Key(uint64(i)) + `"},"g":{"S":"` + fixedValue(i, indexKeyBytes) +
		`"},"f":{"S":"` + fixedValue(i+1, fieldBytes) + `"},"v":{"S":"` + fixedValue(i+2, otherBytes) + `"}}`
}

// ycsbRequests returns a generator for each client of a workload, with Zipfian keys.
func ycsbRequests(name string, items int) (func(client int) *workload.Generator, error) {
	mix, err := workload.ParseMix(name)
	if err != nil {
		return nil, err
	}
	sizes, err := workload.OneSize(fieldBytes)
	if err != nil {
		return nil, err
	}
	values, err := workload.NewItems(sizes, items)
	keys := workload.NewKeys(items)
	return func(n int) *workload.Generator {
		return workload.NewGenerator(mix, values, keys, true, uint64(n), rand.Uint64())
	}, err
}

// ycsb returns clients that read consistently and update.
func (e *endpoints) ycsb(name string, items int) (func(int) (load.Client, error), error) {
	read := func(c *caller, i int) (string, func([]byte) error) {
		c.get(peer.Key(uint64(i)), true)
		return "GetItem", hasItem
	}
	return e.ycsbOf(name, items, read, func(c *caller, i int) (string, func([]byte) error) {
		c.update(peer.Key(uint64(i)))
		return "UpdateItem", anything
	})
}

// ycsbOf returns clients of a workload, for which read and write build the requests for item i.
func (e *endpoints) ycsbOf(name string, items int, read, write func(c *caller, i int) (string, func([]byte) error)) (func(int) (load.Client, error), error) {
	generator, err := ycsbRequests(name, items)
	return func(n int) (load.Client, error) {
		requests := generator(n)
		return e.callers(func(c *caller) (string, func([]byte) error) {
			q := requests.Next()
			if q.Op.Writes() {
				return write(c, int(q.Keys[0]))
			}
			return read(c, int(q.Keys[0]))
		})(n)
	}, err
}

// update writes a request that replaces a field and the GSI's key of a productionItem.
func (c *caller) update(key string) {
	fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}},"UpdateExpression":"SET f = :f, g = :g","ExpressionAttributeValues":{":f":{"S":"%s"},":g":{"S":"%s"}}}`,
		table, key, c.value(fieldBytes), c.value(indexKeyBytes))
}
