package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

const streamedItems = 8

// follower resumes reading a stream, for a number of non-empty pages. With 0 pages it reads until every shard is
// closed and finished. It returns all changes that it has ever seen, in order: the item's id, the event type and
// the new n.
type follower func(stream string, pages int) []string

// followed lets a follower read a stream while others write to the table. It is stopped
// twice and begins again, and has to see every change once, and those of an item in order.
func followed(t *testing.T, endpoint, name string, follow follower) {
	ctx := within(t, 2*time.Minute)
	c := harness.DefaultClient("eu-central-1", endpoint)
	created, err := c.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName: &name, BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("id"), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
		StreamSpecification:  &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages},
	})
	must(t, err)
	busy, enough := context.WithCancel(ctx)
	defer enough()
	var writers errgroup.Group
	wrote := make([][]string, streamedItems)
	writers.Go(func() error { return writeStreamed(ctx, busy, c, name, wrote) })
	stream := *created.TableDescription.LatestStreamArn
	follow(stream, 3)
	follow(stream, 4)
	enough()
	seen := follow(stream, 0)
	must(t, writers.Wait())

	want, got := map[string][]string{}, map[string][]string{}
	for i := range wrote {
		want[fmt.Sprint(i)] = wrote[i]
	}
	for _, change := range seen {
		id, what, _ := strings.Cut(change, " ")
		got[id] = append(got[id], what)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("changes by item (-want +got):\n%s", diff)
	}
	_, err = c.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: &name})
	must(t, err)
}

// writeStreamed changes all items at once until busy ends, and turns the stream off, which
// closes its shards. wrote gets the changes of each item.
func writeStreamed(ctx, busy context.Context, c *dynamodb.Client, table string, wrote [][]string) error {
	var items errgroup.Group
	for i := range wrote {
		items.Go(func() (err error) {
			wrote[i], err = writeOne(ctx, busy, c, table, fmt.Sprint(i))
			return err
		})
	}
	if err := items.Wait(); err != nil {
		return err
	}
	_, err := c.UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName: &table, StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(false)},
	})
	return err
}

func writeOne(ctx, busy context.Context, c *dynamodb.Client, table, id string) ([]string, error) {
	key := map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: id}}
	put := &dynamodb.PutItemInput{TableName: &table, Item: map[string]types.AttributeValue{"id": key["id"], "n": number(0)}}
	for range 2 { // the second changes nothing, and is in no stream
		if _, err := c.PutItem(ctx, put); err != nil {
			return nil, err
		}
	}
	wrote := []string{"INSERT 0"}
	for n := 1; n <= 20 || busy.Err() == nil; n++ {
		if _, err := c.UpdateItem(ctx, &dynamodb.UpdateItemInput{
			TableName: &table, Key: key, UpdateExpression: aws.String("ADD n :one"),
			ExpressionAttributeValues: map[string]types.AttributeValue{":one": number(1)},
		}); err != nil {
			return nil, err
		}
		wrote = append(wrote, fmt.Sprintf("MODIFY %d", n))
		pause := 5 * time.Millisecond
		if n > 20 {
			pause = 200 * time.Millisecond // or a reader that takes seconds to start has thousands to read
		}
		time.Sleep(pause)
	}
	_, err := c.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: &table, Key: key})
	return append(wrote, "REMOVE"), err
}

// boto3Stream starts a new process each time, which finds its place in a file.
func boto3Stream(t *testing.T, endpoint, reader string) {
	folder := t.TempDir()
	followed(t, endpoint, "followed-by-boto3", func(stream string, pages int) []string {
		program(t, nil, "python3", reader, endpoint, stream, folder, fmt.Sprint(pages))
		seen, err := os.ReadFile(filepath.Join(folder, "seen"))
		must(t, err)
		return strings.Split(strings.TrimSpace(string(seen)), "\n")
	})
}

// goStream makes a new client each time, and keeps only the places.
func goStream(t *testing.T, endpoint string) {
	ctx := within(t, 2*time.Minute)
	places := map[string]*string{}
	var seen []string
	followed(t, endpoint, "followed-by-go", func(stream string, pages int) []string {
		r := newReader(endpoint, stream, places)
		must(t, r.read(ctx, pages, func(record streamtypes.Record) { seen = append(seen, changeOf(record)) }))
		return seen
	})
}

// reader reads a stream with aws-sdk-go-v2.
type reader struct {
	*dynamodbstreams.Client
	stream string
	// places has the last sequence number that was seen of each shard.
	places map[string]*string
}

func newReader(endpoint, stream string, places map[string]*string) reader {
	return reader{stream: stream, places: places, Client: dynamodbstreams.New(dynamodbstreams.Options{
		Region: "eu-central-1", BaseEndpoint: aws.String(endpoint), Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
	})}
}

func changeOf(record streamtypes.Record) string {
	change := record.Dynamodb.Keys["id"].(*streamtypes.AttributeValueMemberS).Value + " " + string(record.EventName)
	if n, ok := record.Dynamodb.NewImage["n"].(*streamtypes.AttributeValueMemberN); ok {
		change += " " + n.Value
	}
	return change
}

// read reads the open shards round-robin, one page at a time.
func (r reader) read(ctx context.Context, pages int, see func(streamtypes.Record)) error {
	iterators, err := r.begin(ctx)
	if err != nil {
		return err
	}
	for read := 0; len(iterators) > 0; {
		for shard, iterator := range iterators {
			page, err := r.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: iterator, Limit: aws.Int32(7)})
			if err != nil {
				return err
			}
			if iterators[shard] = page.NextShardIterator; page.NextShardIterator == nil {
				delete(iterators, shard)
			}
			for _, record := range page.Records {
				see(record)
				r.places[shard] = record.Dynamodb.SequenceNumber
			}
			if len(page.Records) == 0 {
				continue
			}
			if read++; read == pages {
				return nil
			}
		}
	}
	return nil
}

// begin is an iterator of each shard.
func (r reader) begin(ctx context.Context) (map[string]*string, error) {
	shards, err := r.shards(ctx)
	iterators := map[string]*string{}
	for _, shard := range shards {
		if iterators[*shard.ShardId], err = r.iterator(ctx, *shard.ShardId); err != nil {
			return nil, err
		}
	}
	return iterators, err
}

// iterator begins after the place in a shard, or at its first change.
func (r reader) iterator(ctx context.Context, shard string) (*string, error) {
	in := &dynamodbstreams.GetShardIteratorInput{StreamArn: &r.stream, ShardId: &shard, ShardIteratorType: streamtypes.ShardIteratorTypeTrimHorizon}
	if place := r.places[shard]; place != nil {
		in.ShardIteratorType, in.SequenceNumber = streamtypes.ShardIteratorTypeAfterSequenceNumber, place
	}
	out, err := r.GetShardIterator(ctx, in)
	if err != nil {
		return nil, err
	}
	return out.ShardIterator, nil
}

// shards is all shards, by pages of one.
func (r reader) shards(ctx context.Context) (all []streamtypes.Shard, _ error) {
	in := &dynamodbstreams.DescribeStreamInput{StreamArn: &r.stream, Limit: aws.Int32(1)}
	for {
		out, err := r.DescribeStream(ctx, in)
		if err != nil {
			return nil, err
		}
		all = append(all, out.StreamDescription.Shards...)
		if in.ExclusiveStartShardId = out.StreamDescription.LastEvaluatedShardId; in.ExclusiveStartShardId == nil {
			return all, nil
		}
	}
}
