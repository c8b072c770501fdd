package process_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// streamedOrders enables the stream of table "orders", writes 40 items and returns the stream's ARN.
func streamedOrders(t *testing.T, r *region) *string {
	t.Helper()
	out, err := r.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName:           aws.String("orders"),
		StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage},
	})
	if err != nil {
		t.Fatal(err)
	}
	r.until(t, "the stream", func(s *catalog.State) bool {
		return s.Tables["orders"].OpenStream() != nil && s.Tables["orders"].Status == catalog.Active
	})
	for i := range 40 {
		in := &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": str(fmt.Sprint(i))}}
		if _, err := r.client.PutItem(t.Context(), in); err != nil {
			t.Fatal(err)
		}
	}
	return out.TableDescription.LatestStreamArn
}

func expectPurge(t *testing.T, r *region, path, want string) {
	t.Helper()
	resp, err := http.Post(r.url+"/purge/"+path, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), want) {
		t.Errorf("purge %s: %s, %v; want %s", path, body, err, want)
	}
}

// openReader takes an iterator at the start of a stream. The result checks that it was trimmed.
func openReader(t *testing.T, r *region, arn *string) (expectTrimmed func()) {
	t.Helper()
	client := dynamodbstreams.New(dynamodbstreams.Options{
		Region: r.name, BaseEndpoint: &r.url, Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
	stream, err := client.DescribeStream(t.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: arn})
	if err != nil {
		t.Fatal(err)
	}
	it, err := client.GetShardIterator(t.Context(), &dynamodbstreams.GetShardIteratorInput{
		StreamArn: arn, ShardId: stream.StreamDescription.Shards[0].ShardId, ShardIteratorType: streamtypes.ShardIteratorTypeTrimHorizon,
	})
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		_, err := client.GetRecords(t.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: it.ShardIterator})
		if _, ok := errors.AsType[*streamtypes.TrimmedDataAccessException](err); !ok {
			t.Errorf("a reader of purged records got %v", err)
		}
	}
}

func TestPurgeSeparatesDeletedFromExistingTables(t *testing.T) {
	regions := start(t, "eu")
	r := regions[0]
	table(t, regions, "orders")
	oldTrimmed := openReader(t, r, streamedOrders(t, r))
	expectPurge(t, r, "orders/stream?deleted=true", "no deleted table")
	if _, err := r.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")}); err != nil {
		t.Fatal(err)
	}
	r.until(t, "the deletion", func(s *catalog.State) bool { return len(s.Past) == 1 })
	expectPurge(t, r, "orders/stream", "use --deleted")
	expectPurge(t, r, "other/stream", "not found")
	table(t, regions, "orders")
	newTrimmed := openReader(t, r, streamedOrders(t, r))

	shows(t, r, `roundtable_stream_retained_records{table="orders"} 80`)
	var status status.Status
	if err := json.Unmarshal([]byte(get(t, r.url+"/status")), &status); err != nil ||
		len(status.DeletedTables) != 1 || status.DeletedTables[0].Partitions[0].Retained.StreamBytes == 0 {
		t.Errorf("deleted tables: %+v, %v", status.DeletedTables, err)
	}
	expectPurge(t, r, "orders/conflicts", `"records":0,`)
	expectPurge(t, r, "orders/stream?older-than=1h", `"records":0,`)
	expectPurge(t, r, "orders/stream?deleted=true", `"records":40,`)
	oldTrimmed()
	expectPurge(t, r, "orders/stream", `"records":40,`)
	newTrimmed()
	shows(t, r, `roundtable_stream_retained_bytes{table="orders"} 0`, `roundtable_table_items{table="orders"} 40`)
}

func TestPurgeStrongTable(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	table(t, regions[:1], "orders")
	strengthen(t, regions, "orders")
	expectTrimmed := openReader(t, regions[0], streamedOrders(t, regions[0]))
	expectPurge(t, regions[1], "orders/stream", `"records":40,`)
	expectTrimmed()
}
