package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// index-queries: on 64 partitions, a query for one item takes at most 1.5 times the CPU time that it
// takes on one partition for an LSI, and twice for a partitioned GSI. At half load that GSI lags
// by less than 150 ms (p99).

const (
	manyPartitions    = 64
	indexQueryItems   = 2000
	indexQueryClients = 32
)

// queriedTable has two indexes, each with one item for each value of its partition key.
const queriedTable = `
	"AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}, {"AttributeName": "sk", "AttributeType": "S"},
		{"AttributeName": "g", "AttributeType": "S"}],
	"KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
	"LocalSecondaryIndexes": [{"IndexName": "LSI", "Projection": {"ProjectionType": "ALL"},
		"KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "g", "KeyType": "RANGE"}]}],
	"GlobalSecondaryIndexes": [{"IndexName": "GSI", "Projection": {"ProjectionType": "ALL"},
		"KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}]}]`

func indexQueries(l *lab) *comparison {
	create := func(e *endpoints, ctx context.Context) error {
		if err := e.createTableWith(ctx, queriedTable); err != nil {
			return err
		}
		return e.fill(ctx, l, indexQueryItems, func(i int) string {
			return fmt.Sprintf(`{"pk":{"S":"%d"},"sk":{"S":"s"},"g":{"S":"%[1]d"}}`, i)
		})
	}
	one := &setup{arguments: []string{"--partitions=1"}, create: create}
	many := &setup{arguments: []string{fmt.Sprint("--partitions=", manyPartitions)}, create: create}
	partitioned := &setup{arguments: append([]string{"--partitioned-indexes"}, many.arguments...), create: create, prepare: (*endpoints).awaitPartitionedIndex}
	lsi, gsi := l.clients(indexQueryClients, queryOneItem("LSI", "pk")), l.clients(indexQueryClients, queryOneItem("GSI", "g"))

	c, onMany := &comparison{extra: l.durationOf(2) + 15*time.Second}, fmt.Sprintf(" on %d partitions", manyPartitions)
	compare := func(ours, theirs *loadCase, target judge.Target) {
		c.figures = append(c.figures, figure{"CPU per Query, " + ours.name, "µs", series.serverCPU, ours, "one partition", theirs, target})
	}
	oneLSI, oneGSI := c.add("LSI on one partition", one, lsi), c.add("GSI on one partition", one, gsi)
	compare(c.add("LSI"+onMany, many, lsi), oneLSI, judge.AtMost(1.5))
	compare(c.add("GSI"+onMany, many, gsi), oneGSI, judge.Target{})
	moved := c.add("partitioned GSI"+onMany, partitioned, gsi)
	compare(moved, oneGSI, judge.AtMost(2))
	c.then = func(ctx context.Context) error { return l.indexLag(ctx, moved.region) }
	return c
}

func queryOneItem(index, partitionKey string) func(*caller) (string, func([]byte) error) {
	oneItem := func(answer []byte) error {
		if !bytes.Contains(answer, []byte(`"Count":1`)) {
			return errors.New("a query missed its item")
		}
		return nil
	}
	return func(c *caller) (string, func([]byte) error) {
		fmt.Fprintf(&c.body, `{"TableName":%q,"IndexName":%q,"KeyConditionExpression":"%s = :k","ExpressionAttributeValues":{":k":{"S":"%d"}}}`,
			table, index, partitionKey, c.random.IntN(indexQueryItems))
		return "Query", oneItem
	}
}
