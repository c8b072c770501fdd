package clients

import (
	"context"
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// settings changes a setting of the table in each region, and expects all of them in all.
func settings(t *testing.T, ctx context.Context, d *local.Deployment) {
	t.Helper()
	first, last := sdk.Client(d.Regions[0]), sdk.Client(d.Regions[len(d.Regions)-1])
	table := aws.String(goTable)
	_, err := first.UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName:            table,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("text"), AttributeType: types.ScalarAttributeTypeS}},
		GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
			IndexName:  aws.String("texts"),
			KeySchema:  []types.KeySchemaElement{{AttributeName: aws.String("text"), KeyType: types.KeyTypeHash}},
			Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
		}}},
	})
	must(t, err)
	_, err = last.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
		TableName: table, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("until"), Enabled: aws.Bool(true)},
	})
	must(t, err)
	for _, r := range d.Regions {
		c := sdk.Client(r)
		must(t, local.Until(ctx, "the index in "+r.Name, func(ctx context.Context) (bool, error) {
			out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: table})
			return err == nil && out.Table.TableStatus == types.TableStatusActive && len(out.Table.GlobalSecondaryIndexes) == 1 &&
				out.Table.GlobalSecondaryIndexes[0].IndexStatus == types.IndexStatusActive, err
		}))
		must(t, local.Until(ctx, "the attribute that expires in "+r.Name, func(ctx context.Context) (bool, error) {
			out, err := c.DescribeTimeToLive(ctx, &dynamodb.DescribeTimeToLiveInput{TableName: table})
			return err == nil && aws.ToString(out.TimeToLiveDescription.AttributeName) == "until", err
		}))
		found, err := c.Query(ctx, &dynamodb.QueryInput{
			TableName: table, IndexName: aws.String("texts"), Select: types.SelectCount, KeyConditionExpression: aws.String("#t = :t"),
			ExpressionAttributeNames:  map[string]string{"#t": "text"},
			ExpressionAttributeValues: map[string]types.AttributeValue{":t": item(r.Name, 1)["text"]},
		})
		must(t, err)
		if want := len(d.Regions)*itemsOfRegion - 1; int(found.Count) != want { // one was deleted
			t.Errorf("the index of %s has %d items, want %d", r.Name, found.Count, want)
		}
	}
	keepsStream(t, ctx, d)
}

// keepsStream turns the table's stream on in one region, and tries to turn it off in another.
func keepsStream(t *testing.T, ctx context.Context, d *local.Deployment) {
	t.Helper()
	first, last := sdk.Client(d.Regions[0]), sdk.Client(d.Regions[len(d.Regions)-1])
	stream := func(on bool, view types.StreamViewType) *dynamodb.UpdateTableInput {
		return &dynamodb.UpdateTableInput{
			TableName: aws.String(goTable), StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(on), StreamViewType: view},
		}
	}
	_, err := first.UpdateTable(ctx, stream(true, types.StreamViewTypeNewImage))
	must(t, err)
	must(t, local.Until(ctx, "the stream in the last region", func(ctx context.Context) (bool, error) {
		out, err := last.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(goTable)})
		return err == nil && out.Table.TableStatus == types.TableStatusActive && out.Table.StreamSpecification != nil &&
			out.Table.StreamSpecification.StreamViewType == types.StreamViewTypeNewImage, err
	}))
	_, err = last.UpdateTable(ctx, stream(false, ""))
	var refused smithy.APIError
	if !errors.As(err, &refused) || refused.ErrorCode() != "ValidationException" || refused.ErrorMessage() != "One or more parameter values were invalid: Disabling Stream is not allowed for a Global Table replica." {
		t.Errorf("a replica's stream was turned off: %v", err)
	}
}
