package process_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
)

// splitTable is the table "orders" as an operator and its clients see it at one node.
type splitTable struct {
	*testing.T
	*processtest.Node
	d *processtest.Deployment
}

const splitTableName = "orders"

func (s splitTable) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// operate calls a route under /partitions/ as a local caller, and returns the status and the body.
func (s splitTable) operate(method, path string) (int, []byte) {
	s.Helper()
	r, err := http.NewRequestWithContext(s.Context(), method, s.OperationsURL+"/partitions/"+path, nil)
	s.must(err)
	r.Host = "localhost"
	resp, err := s.d.HTTP.Do(r)
	s.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	s.must(err)
	return resp.StatusCode, body
}

func (s splitTable) list() (list admin.PartitionList) {
	s.Helper()
	if status, body := s.operate(http.MethodGet, splitTableName); json.Unmarshal(body, &list) != nil {
		s.Fatalf("list: %d %s", status, body)
	}
	return list
}

// splitAll splits every partition once.
func (s splitTable) splitAll() {
	s.Helper()
	for _, p := range s.list().Partitions {
		var progress admin.SplitProgress
		for query := ""; !progress.Done; query = fmt.Sprintf("?left=%d", uint64(progress.Left)) {
			status, body := s.operate(http.MethodPost, fmt.Sprintf("%s/%d/split%s", splitTableName, uint64(p.Group), query))
			if json.Unmarshal(body, &progress) != nil {
				s.Fatalf("split %v: %d %s", p.Group, status, body)
			}
		}
	}
}

func withSortKeyIndexAndStream(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("sk"), AttributeType: types.ScalarAttributeTypeS})
	in.KeySchema = append(in.KeySchema, types.KeySchemaElement{AttributeName: aws.String("sk"), KeyType: types.KeyTypeRange})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{IndexName: aws.String("same"), KeySchema: in.KeySchema, Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly}}}
	in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage}
}

// The table has one item collection, so every split is inside it.
const collectionSize = 24

func orderKey(i int) processtest.Item {
	return processtest.Item{"pk": processtest.S("one"), "sk": processtest.S(fmt.Sprintf("%02d", i))}
}

// increment adds 1 to two items: in a transaction, or one after the other.
func (s splitTable) increment(a, b int, together bool) error {
	update, one := aws.String("ADD n :one"), processtest.Item{":one": &types.AttributeValueMemberN{Value: "1"}}
	var updates []types.TransactWriteItem
	for _, i := range []int{a, b} {
		if together {
			updates = append(updates, types.TransactWriteItem{Update: &types.Update{TableName: aws.String(splitTableName), Key: orderKey(i), UpdateExpression: update, ExpressionAttributeValues: one}})
			continue
		}
		if _, err := s.Client.UpdateItem(s.Context(), &dynamodb.UpdateItemInput{TableName: aws.String(splitTableName), Key: orderKey(i), UpdateExpression: update, ExpressionAttributeValues: one}); err != nil {
			return err
		}
	}
	if !together {
		return nil
	}
	_, err := s.Client.TransactWriteItems(s.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: updates})
	return err
}

func sortKeys(items []processtest.Item) (keys []string) {
	for _, it := range items {
		keys = append(keys, it["sk"].(*types.AttributeValueMemberS).Value)
	}
	return keys
}

// readers returns functions that each read the next page of the whole table, in order. A function
// reports whether there is another page.
func (s splitTable) readers() map[string]func() ([]processtest.Item, bool, error) {
	table, limit := aws.String(splitTableName), aws.Int32(5)
	query := func(index *string, forward bool) func() ([]processtest.Item, bool, error) {
		pages := dynamodb.NewQueryPaginator(s.Client, &dynamodb.QueryInput{
			TableName: table, IndexName: index, Limit: limit, ScanIndexForward: &forward, ConsistentRead: aws.Bool(index == nil),
			KeyConditionExpression: aws.String("pk = :pk"), ExpressionAttributeValues: processtest.Item{":pk": processtest.S("one")},
		})
		return func() ([]processtest.Item, bool, error) {
			page, err := pages.NextPage(s.Context())
			if err != nil {
				return nil, false, err
			}
			return page.Items, pages.HasMorePages(), nil
		}
	}
	scan := &dynamodb.ScanInput{TableName: table, Limit: limit, Segment: aws.Int32(0), TotalSegments: aws.Int32(3)}
	statement := &dynamodb.ExecuteStatementInput{Statement: aws.String("SELECT * FROM orders WHERE pk = 'one'"), Limit: limit}
	return map[string]func() ([]processtest.Item, bool, error){
		"Query": query(nil, true), "reverse Query": query(nil, false), "GSI Query": query(aws.String("same"), true),
		"parallel Scan": func() ([]processtest.Item, bool, error) {
			page, err := s.Client.Scan(s.Context(), scan)
			if err != nil {
				return nil, false, err
			}
			if scan.ExclusiveStartKey = page.LastEvaluatedKey; page.LastEvaluatedKey == nil {
				*scan.Segment++
			}
			return page.Items, *scan.Segment < *scan.TotalSegments, nil
		},
		"PartiQL": func() ([]processtest.Item, bool, error) {
			page, err := s.Client.ExecuteStatement(s.Context(), statement)
			if err != nil {
				return nil, false, err
			}
			statement.NextToken = page.NextToken
			return page.Items, page.NextToken != nil, nil
		},
	}
}

// streamReader follows a stream from parents to children, and checks that each item counts up by 1.
type streamReader struct {
	splitTable
	client  *dynamodbstreams.Client
	arn     *string
	counts  map[string]int
	numbers map[string]*big.Int
}

func (s splitTable) streamReader() *streamReader {
	described, err := s.Client.DescribeTable(s.Context(), &dynamodb.DescribeTableInput{TableName: aws.String(splitTableName)})
	s.must(err)
	o := s.Client.Options()
	client := dynamodbstreams.New(dynamodbstreams.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, Credentials: o.Credentials, HTTPClient: o.HTTPClient, RetryMaxAttempts: 1})
	return &streamReader{s, client, described.Table.LatestStreamArn, map[string]int{}, map[string]*big.Int{}}
}

// readChildren reads the shards with a parent, which is nil for the first ones, and their descendants.
// It returns how many shards that were.
func (r *streamReader) readChildren(parent *string) (shards int) {
	in := &dynamodbstreams.DescribeStreamInput{StreamArn: r.arn}
	if parent != nil {
		in.ShardFilter = &streamtypes.ShardFilter{Type: streamtypes.ShardFilterTypeChildShards, ShardId: parent}
	}
	out, err := r.client.DescribeStream(r.Context(), in)
	r.must(err)
	for _, shard := range out.StreamDescription.Shards {
		if aws.ToString(shard.ParentShardId) != aws.ToString(parent) {
			continue
		}
		if shards++; r.readShard(shard.ShardId) {
			shards += r.readChildren(shard.ShardId)
		}
	}
	return shards
}

func (r *streamReader) readShard(id *string) (closed bool) {
	start, err := r.client.GetShardIterator(r.Context(), &dynamodbstreams.GetShardIteratorInput{StreamArn: r.arn, ShardId: id, ShardIteratorType: streamtypes.ShardIteratorTypeTrimHorizon})
	r.must(err)
	for iterator := start.ShardIterator; iterator != nil; {
		page, err := r.client.GetRecords(r.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: iterator, Limit: aws.Int32(20)})
		r.must(err)
		for _, record := range page.Records {
			r.check(record.Dynamodb)
		}
		if iterator = page.NextShardIterator; iterator != nil && len(page.Records) == 0 {
			return false
		}
	}
	return true
}

func (r *streamReader) check(record *streamtypes.StreamRecord) {
	key := record.Keys["sk"].(*streamtypes.AttributeValueMemberS).Value
	count := record.NewImage["n"].(*streamtypes.AttributeValueMemberN).Value
	number, _ := new(big.Int).SetString(*record.SequenceNumber, 10)
	if r.counts[key]++; count != strconv.Itoa(r.counts[key]) || r.numbers[key] != nil && number.Cmp(r.numbers[key]) <= 0 {
		r.Errorf("record %d of item %s has the count %s, and the number %v after %v", r.counts[key], key, count, number, r.numbers[key])
	}
	r.numbers[key] = number
}

// splitUnderLoad splits every partition twice while each node's client writes. It adds the writes
// of each item to counts.
func (s splitTable) splitUnderLoad(writers []string, counts []int) {
	ctx, stop := context.WithCancel(s.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for i, name := range writers {
		wg.Go(func() {
			client := splitTable{s.T, s.d.At(name), s.d}
			for round, a, b := 0, i, collectionSize-1-i; ctx.Err() == nil; round++ {
				if err := client.increment(a, b, round%2 == 0); err != nil {
					s.Errorf("a write at %s: %v", name, err)
					return
				}
				counts[a]++
				counts[b]++
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	s.splitAll()
	s.splitAll()
}

// The clients do not retry. One of the four nodes has no peer of the parent.
func TestRequestsPassThroughSplits(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		s := splitTable{t, d.At("eu-4"), d}
		s.CreateTable(splitTableName, withSortKeyIndexAndStream)
		counts, want := make([]int, collectionSize), make([]string, collectionSize)
		for i := range collectionSize {
			counts[i], want[i] = 1, fmt.Sprintf("%02d", i)
			if i%2 == 0 {
				s.must(s.increment(i, i+1, true))
			}
		}
		time.Sleep(time.Second) // eventually consistent reads must find every item
		readers, seen := s.readers(), map[string][]string{}
		for name, next := range readers {
			items, _, err := next()
			s.must(err)
			seen[name] = sortKeys(items)
		}

		s.splitUnderLoad(d.NodesOf("eu"), counts)

		for name, next := range readers {
			for more := true; more; {
				items, again, err := next()
				s.must(err)
				seen[name], more = append(seen[name], sortKeys(items)...), again
			}
			if name == "reverse Query" {
				slices.Reverse(seen[name])
			}
			if !slices.Equal(seen[name], want) {
				t.Errorf("%s read %v", name, seen[name])
			}
		}
		for i, it := range s.Scan(splitTableName) {
			if got := it["n"].(*types.AttributeValueMemberN).Value; got != strconv.Itoa(counts[i]) {
				t.Errorf("item %d counts %s after %d writes", i, got, counts[i])
			}
		}
		stream := splitTable{t, d.At("eu-1"), d}.streamReader()
		if shards := stream.readChildren(nil); shards != 7 {
			t.Errorf("the stream has %d shards", shards)
		}
		for i, key := range want {
			if stream.counts[key] != counts[i] {
				t.Errorf("item %s has %d records of %d writes", key, stream.counts[key], counts[i])
			}
		}
		s.checkListAndErrors()
	})
}

func (s splitTable) checkListAndErrors() {
	list := s.list()
	if len(list.Partitions) != 4 || len(list.Retired) != 3 {
		s.Fatalf("the partitions are %+v", list)
	}
	first, second, last := list.Partitions[0], list.Partitions[1], list.Partitions[3]
	if first.FirstHash != "0000000000000000" || first.LastHash != second.FirstHash || first.LastHash != last.FirstHash || last.LastHash != "ffffffffffffffff" || first.Items == 0 {
		s.Errorf("the partitions are %+v", list.Partitions)
	}
	for path, want := range map[string]string{
		fmt.Sprintf("orders/%d/split", uint64(list.Retired[0].Group)): "409 partition",
		fmt.Sprintf("orders/%d/split?left=99", uint64(first.Group)):   "503 the split",
		"orders/1/split":  "400 table orders has no partition g1",
		"missing/2/split": "400",
	} {
		status, body := s.operate(http.MethodPost, path)
		if got := fmt.Sprintf("%d %s", status, body); !strings.HasPrefix(got, want) {
			s.Errorf("%s: %s", path, got)
		}
	}
}

// A strong table splits in all of its regions, and a global table in one.
func TestSplitReplicatedTables(t *testing.T) {
	for kind, shared := range map[string]int{"strong": 2, "global": 1} {
		regions := map[string]int{"eu": 1, "us": 1}
		if kind == "strong" {
			regions["ap"] = 1
		}
		processtest.Run(t, processtest.Options{Regions: regions, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
			eu, us := splitTable{t, d.At("eu"), d}, splitTable{t, d.At("us"), d}
			reader := eu
			if kind == "strong" {
				eu.createStrong()
				reader = us
			} else {
				eu.CreateTable(splitTableName, withSortKeyIndexAndStream)
				eu.AddReplicas(splitTableName, "us")
			}
			eu.must(eu.increment(0, 1, false))
			eu.splitAll()
			eu.must(eu.increment(0, 1, false))
			if here, there := len(eu.list().Partitions), len(us.list().Partitions); here != 2 || there != shared {
				t.Errorf("%s: %d and %d partitions", kind, here, there)
			}
			reader.streamReader().expectTwoWrites()
		})
	}
}

// createStrong enables the stream last, because a table with one cannot be converted.
func (s splitTable) createStrong() {
	update := &dynamodb.UpdateTableInput{TableName: aws.String(splitTableName)}
	s.CreateTable(splitTableName, withSortKeyIndexAndStream, func(in *dynamodb.CreateTableInput) {
		update.StreamSpecification, in.StreamSpecification = in.StreamSpecification, nil
	})
	s.MakeStrong(splitTableName, "ap", "us")
	_, err := s.Client.UpdateTable(s.Context(), update)
	s.must(err)
	s.d.Await("the stream in every region", func() bool {
		for _, region := range []string{"ap", "eu", "us"} {
			out, err := s.d.At(region).Client.DescribeTable(s.Context(), &dynamodb.DescribeTableInput{TableName: update.TableName})
			if err != nil || out.Table.LatestStreamArn == nil || out.Table.TableStatus != types.TableStatusActive {
				return false
			}
		}
		return true
	})
}

// expectTwoWrites reads a parent and its children, where two items were written twice.
func (r *streamReader) expectTwoWrites() {
	r.Helper()
	if shards := r.readChildren(nil); shards != 3 || r.counts["00"] != 2 || r.counts["01"] != 2 {
		r.Errorf("%d shards with the records %v", shards, r.counts)
	}
}

func TestSplitStreamOutlivesItsTable(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		s := splitTable{t, d.At("eu"), d}
		s.CreateTable(splitTableName, withSortKeyIndexAndStream)
		s.must(s.increment(0, 1, true))
		s.splitAll()
		s.must(s.increment(0, 1, false))
		stream := s.streamReader()
		_, err := s.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(splitTableName)})
		s.must(err)
		d.Await("the deletion", func() bool { return s.Record(splitTableName) == nil })
		stream.expectTwoWrites()
	})
}
