package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
)

const (
	// probe is the key prefix of the items that are written to measure stream lag.
	probe      = "probe-"
	probeEvery = 20 * time.Millisecond
)

// follower reads a table's whole stream, and looks for its own probe items.
type follower struct {
	streams *dynamodbstreams.Client
	service *Service
	lag     func(time.Duration)
	arn     *string
	group   *errgroup.Group

	// listing guards started, the IDs of the shards that have had a reader.
	listing sync.Mutex
	started map[string]bool

	mu sync.Mutex
	// times holds when each item was acknowledged, or seen in the stream if that came first.
	times map[string]time.Time
}

// Follow periodically puts an item until ctx ends, and calls lag with the delay from its acknowledgement to its
// appearance in the table's stream.
func Follow(ctx context.Context, o wire.Options, lag func(time.Duration)) error {
	f := &follower{service: NewService(o, 8), lag: lag, times: map[string]time.Time{}, started: map[string]bool{}}
	f.streams = dynamodbstreams.New(dynamodbstreams.Options{
		Region: o.Region, BaseEndpoint: aws.String(o.URL.String()), Credentials: credentials.NewStaticCredentialsProvider(o.AccessKey, o.SecretKey, ""),
	})
	f.group, ctx = errgroup.WithContext(ctx)
	f.group.Go(func() error {
		if err := f.begin(ctx); err != nil {
			return err
		}
		return f.write(ctx)
	})
	return f.ended(ctx, f.group.Wait())
}

// ended returns Follow's result. Cancellation is not an error.
func (f *follower) ended(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return fmt.Errorf("follow the stream of %s: %w", f.service.Table, err)
}

// begin starts reading the shards at their current ends.
func (f *follower) begin(ctx context.Context) error {
	table, err := f.service.client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &f.service.Table})
	if err != nil {
		return err
	}
	if f.arn = table.Table.LatestStreamArn; f.arn == nil {
		return errors.New("the table has no stream")
	}
	return f.readNewShards(ctx, streamtypes.ShardIteratorTypeLatest)
}

// readNewShards starts a reader for each shard that has none.
func (f *follower) readNewShards(ctx context.Context, from streamtypes.ShardIteratorType) error {
	f.listing.Lock()
	defer f.listing.Unlock()
	for in := (&dynamodbstreams.DescribeStreamInput{StreamArn: f.arn}); ; {
		described, err := f.streams.DescribeStream(ctx, in)
		if err != nil {
			return err
		}
		for _, shard := range described.StreamDescription.Shards {
			if f.started[*shard.ShardId] {
				continue
			}
			f.started[*shard.ShardId] = true
			it, err := f.streams.GetShardIterator(ctx, &dynamodbstreams.GetShardIteratorInput{StreamArn: f.arn, ShardId: shard.ShardId, ShardIteratorType: from})
			if err != nil {
				return err
			}
			f.group.Go(func() error { return f.read(ctx, it.ShardIterator) })
		}
		if in.ExclusiveStartShardId = described.StreamDescription.LastEvaluatedShardId; in.ExclusiveStartShardId == nil {
			return nil
		}
	}
}

// read reads a shard to its end, and then starts its children.
func (f *follower) read(ctx context.Context, iterator *string) error {
	for iterator != nil {
		page, err := f.streams.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: iterator})
		if err != nil {
			return err
		}
		now := time.Now()
		for _, r := range page.Records {
			if key, ok := r.Dynamodb.Keys["pk"].(*streamtypes.AttributeValueMemberS); ok && strings.HasPrefix(key.Value, probe) {
				f.note(key.Value, now, 1)
			}
		}
		iterator = page.NextShardIterator
	}
	return f.readNewShards(ctx, streamtypes.ShardIteratorTypeTrimHorizon)
}

func (f *follower) write(ctx context.Context) error {
	run := time.Now().UnixNano()
	for range loop.Ticks(ctx, probeEvery) {
		key := fmt.Sprint(probe, run, "-", time.Now().UnixNano())
		_, err := f.service.client.PutItem(ctx, &dynamodb.PutItemInput{
			TableName: &f.service.Table, Item: map[string]types.AttributeValue{"pk": text(key), "sk": text(key)},
		})
		if err != nil {
			return err
		}
		f.note(key, time.Now(), -1)
	}
	return ctx.Err()
}

// note records that an item was seen (1) or acknowledged (-1). The second of the two events determines the lag,
// which is 0 if the item was seen first.
func (f *follower) note(key string, now time.Time, sign time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before, known := f.times[key]
	if !known {
		f.times[key] = now
		return
	}
	delete(f.times, key)
	f.lag(max(0, sign*now.Sub(before)))
}
