package released

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// split gives a table two more partitions, once the cluster version allows it.
func split(ctx context.Context, t *testing.T, r *local.Region, table string) {
	t.Helper()
	n := r.Nodes[0]
	list, err := harness.Partitions(ctx, n, table)
	must.Succeed(t, err)
	must.Succeed(t, harness.Until(ctx, "the split of "+table+" in "+r.Name, func(ctx context.Context) (bool, error) {
		err := harness.Split(ctx, n, table, len(list.Partitions)+2)
		if err != nil && !strings.Contains(err.Error(), "cluster version") {
			return false, &local.GiveUp{Reason: err.Error()}
		}
		return err == nil, err
	}))
}

// splitsWhole splits the tables of an archive in its first region, and checks items, indexes and the stream.
// The archive's own stream records have expired. TestKilledRegionsOpen covers those of an earlier release.
func (c *contents) splitsWhole(ctx context.Context, t *testing.T, regions []*local.Region) {
	t.Helper()
	m := markers{region: regions[0], table: "orders"}
	m.write(ctx, t)
	for table := range c.Items {
		split(ctx, t, regions[0], table)
	}
	m.write(ctx, t)
	m.remove(ctx, t)
	m.expectInStream(ctx, t)
	for _, r := range regions {
		eventually(ctx, t, "the items in "+r.Name+" after the splits", func() error { return c.checkItems(ctx, sdk.Client(r)) })
	}
}

// enableStream enables the stream of a table that has a replica in every region.
func (u *upgrade) enableStream(r *local.Region, table string) {
	_, err := sdk.Client(r).UpdateTable(u.ctx, &dynamodb.UpdateTableInput{
		TableName:           &table,
		StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages},
	})
	must.Succeed(u.t, err)
	must.Succeed(u.t, sdk.AwaitActive(u.ctx, sdk.Client(r), table, len(u.Regions)-1))
}

const (
	markerCount  = 24
	markerPrefix = "marker-"
)

// markers are items that are spread over a table's partitions, and whose stream records a test checks.
type markers struct {
	region *local.Region
	table  string
	// events are the records that each of them must have.
	events []streamtypes.OperationType
}

func (m *markers) key(i int) map[string]types.AttributeValue {
	return primaryKey(fmt.Sprint(markerPrefix, i), "1")
}

// write inserts the markers, or modifies them.
func (m *markers) write(ctx context.Context, t *testing.T) {
	t.Helper()
	c := sdk.Client(m.region)
	for i := range markerCount {
		it := m.key(i)
		it["round"] = &types.AttributeValueMemberN{Value: fmt.Sprint(len(m.events))}
		_, err := c.PutItem(ctx, &dynamodb.PutItemInput{TableName: &m.table, Item: it})
		must.Succeed(t, err)
	}
	event := streamtypes.OperationTypeModify
	if len(m.events) == 0 {
		event = streamtypes.OperationTypeInsert
	}
	m.events = append(m.events, event)
}

// remove deletes the markers from a table that has a sort key.
func (m *markers) remove(ctx context.Context, t *testing.T) {
	t.Helper()
	c := sdk.Client(m.region)
	for i := range markerCount {
		_, err := c.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: &m.table, Key: m.key(i)})
		must.Succeed(t, err)
	}
	m.events = append(m.events, streamtypes.OperationTypeRemove)
}

func (m *markers) expectInStream(ctx context.Context, t *testing.T) {
	t.Helper()
	want := map[string][]streamtypes.OperationType{}
	for i := range markerCount {
		want[fmt.Sprint(markerPrefix, i)] = m.events
	}
	described, err := sdk.Client(m.region).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &m.table})
	must.Succeed(t, err)
	c := streamsClient(m.region, m.region.Nodes[0])
	eventually(ctx, t, "the stream of "+m.table, func() error {
		records, err := readStream(ctx, c, described.Table.LatestStreamArn)
		if err != nil {
			return err
		}
		got := map[string][]streamtypes.OperationType{}
		for _, r := range records {
			if key := r.Dynamodb.Keys["pk"].(*streamtypes.AttributeValueMemberS).Value; strings.HasPrefix(key, markerPrefix) {
				got[key] = append(got[key], r.EventName)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			return fmt.Errorf("records (-written +found):\n%.4000s", diff)
		}
		return nil
	})
}

func streamsClient(r *local.Region, n *local.Node) *dynamodbstreams.Client {
	return dynamodbstreams.New(dynamodbstreams.Options{
		Region: r.Name, BaseEndpoint: aws.String(n.Endpoint()),
		Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
	})
}

// readsStreamAcross alternates a reader's requests between two nodes of the first region, as a load
// balancer may. Each node must accept the other's sequence numbers and iterators.
func (u *upgrade) readsStreamAcross(upgraded, old *local.Node) {
	ctx, region := u.ctx, u.Regions[0]
	table, err := sdk.Client(region).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String("shared")})
	must.Succeed(u.t, err)
	stream := table.Table.LatestStreamArn
	read := func(a, b *dynamodbstreams.Client) error {
		described, err := a.DescribeStream(ctx, &dynamodbstreams.DescribeStreamInput{StreamArn: stream})
		if err != nil {
			return err
		}
		shard := described.StreamDescription.Shards[0]
		start, err := b.GetShardIterator(ctx, &dynamodbstreams.GetShardIteratorInput{
			StreamArn: stream, ShardId: shard.ShardId, ShardIteratorType: streamtypes.ShardIteratorTypeAtSequenceNumber,
			SequenceNumber: shard.SequenceNumberRange.StartingSequenceNumber,
		})
		if err != nil {
			return err
		}
		iterator := start.ShardIterator
		for _, c := range []*dynamodbstreams.Client{a, b, a} {
			page, err := c.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: iterator, Limit: aws.Int32(1)})
			if err != nil {
				return err
			}
			iterator = page.NextShardIterator
		}
		return nil
	}
	a, b := streamsClient(region, upgraded), streamsClient(region, old)
	eventually(ctx, u.t, "reading a stream through two releases", func() error { return errors.Join(read(a, b), read(b, a)) })
}

// readStream returns the records that a stream has now, those of a parent shard before its children's.
func readStream(ctx context.Context, c *dynamodbstreams.Client, stream *string) (records []streamtypes.Record, _ error) {
	described, err := c.DescribeStream(ctx, &dynamodbstreams.DescribeStreamInput{StreamArn: stream})
	if err != nil {
		return nil, err
	}
	// A shard whose parent has expired is read like one without a parent.
	listed := map[string]string{}
	for _, shard := range described.StreamDescription.Shards {
		listed[*shard.ShardId] = *shard.ShardId
	}
	for parents := []string{""}; len(parents) > 0; parents = parents[1:] {
		for _, shard := range described.StreamDescription.Shards {
			if listed[aws.ToString(shard.ParentShardId)] != parents[0] {
				continue
			}
			more, err := readShard(ctx, c, stream, shard.ShardId)
			if err != nil {
				return nil, err
			}
			records = append(records, more...)
			parents = append(parents, *shard.ShardId)
		}
	}
	return records, nil
}

func readShard(ctx context.Context, c *dynamodbstreams.Client, stream, shard *string) (records []streamtypes.Record, _ error) {
	start, err := c.GetShardIterator(ctx, &dynamodbstreams.GetShardIteratorInput{
		StreamArn: stream, ShardId: shard, ShardIteratorType: streamtypes.ShardIteratorTypeTrimHorizon,
	})
	if err != nil {
		return nil, err
	}
	for iterator := start.ShardIterator; iterator != nil; {
		page, err := c.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: iterator})
		if err != nil || len(page.Records) == 0 {
			return records, err
		}
		records, iterator = append(records, page.Records...), page.NextShardIterator
	}
	return records, nil
}
