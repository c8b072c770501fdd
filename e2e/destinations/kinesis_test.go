package destinations

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestKinesisGetsEveryChangeInOrder(t *testing.T) {
	t.Parallel()
	ctx, server, table, stream := t.Context(), servers.Kinesis(t), "orders", "changes"
	must.Succeed(t, server.CreateStream(ctx, stream, 2))
	summary, err := server.Client.DescribeStreamSummary(ctx, &kinesis.DescribeStreamSummaryInput{StreamName: &stream})
	must.Succeed(t, err)
	region, c := startRegion(t, "--kinesis-endpoint", server.Endpoint)
	must.Succeed(t, sdk.CreateTable(ctx, c, table))

	awaitStatus := func(status types.DestinationStatus, description string) {
		t.Helper()
		await(t, fmt.Sprint(status, " ", description), func(ctx context.Context) (bool, error) {
			out, err := c.DescribeKinesisStreamingDestination(ctx, &dynamodb.DescribeKinesisStreamingDestinationInput{TableName: &table})
			return err == nil && slices.ContainsFunc(out.KinesisDataStreamDestinations, func(d types.KinesisDataStreamDestination) bool {
				return d.DestinationStatus == status && strings.Contains(aws.ToString(d.DestinationStatusDescription), description)
			}), err
		})
	}
	enable := func(arn string, status types.DestinationStatus, description string) {
		t.Helper()
		await(t, "the request to be accepted", func(ctx context.Context) (bool, error) {
			_, err := c.EnableKinesisStreamingDestination(ctx, &dynamodb.EnableKinesisStreamingDestinationInput{TableName: &table, StreamArn: &arn})
			return err == nil || strings.Contains(err.Error(), "must be DISABLED"), err // the SDK may have repeated it
		})
		awaitStatus(status, description)
	}
	arn := *summary.StreamDescriptionSummary.StreamARN
	enable(arn+"-missing", types.DestinationStatusEnableFailed, "does not have a permission")
	enable("arn:aws:kinesis:elsewhere:111111111111:stream/"+stream, types.DestinationStatusEnableFailed, "another ARN")
	enable(arn, types.DestinationStatusActive, "")

	// A repeated PutItem changes nothing, even if it is late, and so makes no record.
	put := func(key, value string) {
		v := &types.AttributeValueMemberS{Value: value}
		_, err := c.PutItem(ctx, &dynamodb.PutItemInput{
			TableName: &table, Item: map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}, "v": v},
			ConditionExpression: aws.String("attribute_not_exists(v) OR v <= :v"), ExpressionAttributeValues: map[string]types.AttributeValue{":v": v},
		})
		must.Succeed(t, err)
	}
	want := map[string][]string{}
	write := func() {
		for i := range 40 {
			key := fmt.Sprint("k", i%10)
			value := fmt.Sprintf("%03d", len(want[key]))
			put(key, value)
			want[key] = append(want[key], value)
		}
	}
	put("oversized", strings.Repeat("\x01", 200_000))
	write()
	before, err := harness.Partitions(ctx, region.Nodes[0], table)
	must.Succeed(t, err)
	must.Succeed(t, harness.Split(ctx, region.Nodes[0], table, len(before.Partitions)+1))
	write()
	killLeader(t, region, table)
	write()

	await(t, "every change to be in the stream", func(ctx context.Context) (bool, error) {
		got, err := kinesisValues(ctx, server, stream)
		return err == nil && maps.EqualFunc(got, want, slices.Equal), fmt.Errorf("got %v, %v", got, err)
	})
	awaitStatus(types.DestinationStatusActive, "too large")
}

// kinesisValues returns the new values of each key in the stream's order, without duplicate records.
func kinesisValues(ctx context.Context, server *servers.KinesisServer, stream string) (map[string][]string, error) {
	records, err := server.Records(ctx, stream)
	if err != nil {
		return nil, err
	}
	values, seen := map[string][]string{}, map[string]bool{}
	for _, r := range records {
		var change struct {
			EventID  string
			Dynamodb struct{ NewImage map[string]struct{ S string } }
		}
		if err := json.Unmarshal(r.Data, &change); err != nil {
			return nil, err
		}
		if image := change.Dynamodb.NewImage; !seen[change.EventID] {
			values[image[sdk.PK].S] = append(values[image[sdk.PK].S], image["v"].S)
		}
		seen[change.EventID] = true
	}
	return values, nil
}
