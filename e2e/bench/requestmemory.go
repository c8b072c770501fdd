package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// request-memory: the nodes' peak anonymous memory while 500 clients repeat one operation at its largest size.

const (
	requestMemoryClients    = 500
	requestMemoryPartitions = 8
	requestMemoryTime       = 15 * time.Second
	// requestMemoryGrace is how long the requests in flight may take after that.
	requestMemoryGrace = 30 * time.Second

	itemAPI    = "DynamoDB_20120810."
	streamsAPI = "DynamoDBStreams_20120810."
)

func (l *lab) memoryBudgets() []int {
	if l.settings.memoryMB > 0 {
		return []int{l.settings.memoryMB}
	}
	return []int{256, 1024}
}

func durationOfRequestMemory(l *lab) time.Duration {
	operations, _ := chooseCases(l.settings, largestOperations) // checked at the start
	return time.Duration(len(l.memoryBudgets())*len(operations)) * (l.loadTime(requestMemoryTime) + 5*time.Second)
}

func measureRequestMemory(ctx context.Context, l *lab) error {
	for _, budget := range l.memoryBudgets() {
		if err := errors.Join(l.requestMemoryAt(ctx, budget), l.cleanUp()); err != nil {
			return fmt.Errorf("--memory-mb %d: %w", budget, err)
		}
	}
	return nil
}

func (l *lab) requestMemoryAt(ctx context.Context, budget int) error {
	operations, err := chooseCases(l.settings, largestOperations)
	if err != nil {
		return err
	}
	r, err := l.profiledRegion(ctx, filepath.Join(l.dir, "region"), requestMemoryPartitions, fmt.Sprint("--memory-mb=", budget))
	if err != nil {
		return err
	}
	c := &largeClient{endpoints: endpointsOf(r), signer: v4.NewSigner(), transport: &http.Transport{MaxIdleConnsPerHost: l.settings.clients, DisableCompression: true}}
	defer c.transport.CloseIdleConnections()
	if err := c.createTables(ctx); err != nil {
		return err
	}
	d := l.loadTime(requestMemoryTime)
	for _, operation := range operations {
		variants, err := c.prepare(ctx, operation)
		if err != nil {
			return fmt.Errorf("%v: %w", operation, err)
		}
		c.awaitIdle(ctx, l)
		before, err := mostMemory(c.processes)
		if err != nil {
			return err
		}
		awaitProfile := l.profile(ctx, r, fmt.Sprintf("%d-%v", budget, operation), d)
		stop := watchMemoryEvery(ctx, c.processes, 20*time.Millisecond)
		results := c.repeat(ctx, operation, variants, l.settings.clients, d)
		peak := stop()
		awaitProfile()
		if err := errors.Join(ctx.Err(), r.Ended()); err != nil {
			return fmt.Errorf("%v: %w", operation, err)
		}
		row := l.ratioRow(fmt.Sprintf("%v, %d clients", operation, l.settings.clients), "MiB", mebibytes(peak.Anonymous), "--memory-mb", float64(budget), judge.AtMost(1.25))
		if results.succeeded.Load() == 0 {
			row.Met, row.Note = new(false), "no request succeeded"
		}
		l.report(row.With("%.0f MiB before; %v", mebibytes(before.Anonymous), results))
	}
	return nil
}

func mebibytes(n int64) float64 { return float64(n) / (1 << 20) }

// prebuilt is a request whose body is hashed once and shared by all clients.
type prebuilt struct{ target, body, hash string }

func prebuild(target, body string) prebuilt {
	return prebuilt{target, body, fmt.Sprintf("%x", sha256.Sum256([]byte(body)))}
}

// largeClient sends prebuilt requests. Unlike wire.Client, it discards large responses, and sees a
// rejection that arrives before the body is sent.
type largeClient struct {
	endpoints
	signer    *v4.Signer
	transport *http.Transport
	streamARN string
}

// send returns the size of the response and its first 16 KiB.
func (c *largeClient) send(ctx context.Context, node int, p prebuilt) (size int64, start []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.urls[node%len(c.urls)], strings.NewReader(p.body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.0")
	request.Header.Set("X-Amz-Target", p.target)
	keys := aws.Credentials{AccessKeyID: server.AccessKey, SecretAccessKey: server.SecretKey}
	if err := c.signer.SignHTTP(ctx, keys, request, p.hash, "dynamodb", c.region, time.Now()); err != nil {
		return 0, nil, err
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if start, err = io.ReadAll(io.LimitReader(response.Body, 16<<10)); err != nil {
		return 0, nil, err
	}
	size, err = io.Copy(io.Discard, response.Body)
	if response.StatusCode != http.StatusOK {
		err = &wire.StatusError{Status: response.StatusCode, Body: string(start)}
	}
	return size + int64(len(start)), start, err
}

// call decodes a small response, and retries failures.
func (c *largeClient) call(ctx context.Context, target, body string, response any) error {
	return retry(ctx, func() error {
		_, text, err := c.send(ctx, 0, prebuild(target, body))
		if err != nil || response == nil {
			return err
		}
		return json.Unmarshal(text, response)
	})
}

// createTables loads a table with a GSI and a stream, and one with a sort key for Query.
func (c *largeClient) createTables(ctx context.Context) error {
	var created struct {
		TableDescription struct{ LatestStreamArn string }
	}
	if err := c.call(ctx, itemAPI+"CreateTable", `{`+inTable+`,"BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"StreamSpecification":{"StreamEnabled":true,"StreamViewType":"NEW_AND_OLD_IMAGES"},
		"GlobalSecondaryIndexes":[{"IndexName":"by-g","KeySchema":[{"AttributeName":"g","KeyType":"HASH"}],"Projection":{"ProjectionType":"ALL"}}]}`, &created); err != nil {
		return err
	}
	c.streamARN = created.TableDescription.LatestStreamArn
	err := errors.Join(c.awaitTable(ctx, table), c.createTable(ctx, otherTable, ranged))
	put := func(table, item string) {
		if err == nil {
			err = c.call(ctx, itemAPI+"PutItem", fmt.Sprintf(`{"TableName":%q,"Item":%s}`, table, item), nil)
		}
	}
	for i := range largestItems {
		put(table, largestItem(i))
	}
	put(table, listItem(0))
	for i := range 4 {
		put(otherTable, fmt.Sprintf(`{"pk":{"S":"p"},"sk":{"S":"%d"},"v":%s}`, i, largestBinary(i)))
	}
	return err
}

func (c *largeClient) createSearchedTable(ctx context.Context) error {
	err := c.call(ctx, itemAPI+"CreateTable", `{"TableName":"`+searchedTable+`","BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"VectorIndexes":[{"IndexName":"near","VectorAttribute":{"AttributeName":"e"},"Dimensions":2,"DistanceFunction":"EUCLIDEAN","Projection":{"ProjectionType":"ALL"}}]}`, nil)
	if err == nil {
		err = c.awaitTable(ctx, searchedTable)
	}
	for i := 0; i < searchedItems && err == nil; i++ {
		item := fmt.Sprintf(`{"pk":{"S":"%d"},"e":{"L":[{"N":"%[1]d"},{"N":"1"}]},"v":%s}`, i, largestBinary(i))
		err = c.call(ctx, itemAPI+"PutItem", `{"TableName":"`+searchedTable+`","Item":`+item+`}`, nil)
	}
	return err
}

// prepare builds an operation's variants. Each is a sequence of requests that ends with the operation.
func (c *largeClient) prepare(ctx context.Context, o largestOperation) ([][]prebuilt, error) {
	if o.body == nil {
		return c.prepareGetRecords(ctx)
	}
	name, _, _ := strings.Cut(o.name, "-")
	if name == "SearchVectors" {
		if err := c.createSearchedTable(ctx); err != nil {
			return nil, err
		}
	}
	variants := make([][]prebuilt, largestVariants)
	for n := range variants {
		if name == "DeleteItem" {
			variants[n] = []prebuilt{prebuild(itemAPI+"PutItem", `{`+inTable+`,"Item":`+largestItemAt(fmt.Sprint("deleted-", n), n)+`}`)}
		}
		variants[n] = append(variants[n], prebuild(itemAPI+name, o.body(n)))
	}
	return variants, nil
}

func (c *largeClient) prepareGetRecords(ctx context.Context) (variants [][]prebuilt, err error) {
	var stream struct {
		StreamDescription struct{ Shards []struct{ ShardID string } }
	}
	if err := c.call(ctx, streamsAPI+"DescribeStream", fmt.Sprintf(`{"StreamArn":%q}`, c.streamARN), &stream); err != nil {
		return nil, err
	}
	for _, shard := range stream.StreamDescription.Shards {
		var iterator json.RawMessage // also a valid request of GetRecords
		body := fmt.Sprintf(`{"StreamArn":%q,"ShardId":%q,"ShardIteratorType":"TRIM_HORIZON"}`, c.streamARN, shard.ShardID)
		if err := c.call(ctx, streamsAPI+"GetShardIterator", body, &iterator); err != nil {
			return nil, err
		}
		variants = append(variants, []prebuilt{prebuild(streamsAPI+"GetRecords", string(iterator))})
	}
	if len(variants) == 0 {
		return nil, errors.New("the stream has no shards")
	}
	return variants, nil
}

// repeat starts requests for d, at least one per client, and waits for their responses.
func (c *largeClient) repeat(ctx context.Context, o largestOperation, variants [][]prebuilt, concurrency int, d time.Duration) *outcomes {
	ctx, cancel := context.WithTimeout(ctx, d+requestMemoryGrace)
	defer cancel()
	results, end := &outcomes{}, time.Now().Add(d)
	var clients sync.WaitGroup
	for client := range concurrency {
		clients.Go(func() {
			for n := client; n == client || ctx.Err() == nil && time.Now().Before(end); n++ {
				err := c.sendVariant(ctx, client, o, variants[n%len(variants)])
				if errors.Is(err, errAlreadyDeleted) {
					continue
				}
				results.count(err)
				if err != nil {
					duty.Sleep(ctx, 100*time.Millisecond)
				}
			}
		})
	}
	clients.Wait()
	return results
}

// errAlreadyDeleted is neither a success nor a failure: the clients share their keys.
var errAlreadyDeleted = errors.New("another client has deleted the item")

func (c *largeClient) sendVariant(ctx context.Context, node int, o largestOperation, requests []prebuilt) error {
	for i, request := range requests {
		size, start, err := c.send(ctx, node, request)
		if err != nil {
			return err
		}
		if o.name == "DeleteItem" && i > 0 && string(start) == "{}" {
			return errAlreadyDeleted
		}
		if i == len(requests)-1 && !o.served(size, start) {
			return &wire.StatusError{Status: http.StatusOK, Body: "no item was read or written: " + string(start)}
		}
	}
	return nil
}
