package clients

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// resource manages a table as infrastructure-as-code tools do: it requests one change, and then polls DescribeTable
// until that is complete.
type resource struct {
	*dynamodb.Client
	name string
}

// tableLifecycle changes a table's declaration in steps: with an index and TTL, with a second index, and without the
// first.
func tableLifecycle(t *testing.T, endpoint string) {
	ctx := within(t, 2*time.Minute)
	r := resource{name: "declared", Client: harness.DefaultClient("eu-central-1", endpoint)}
	r.create(t, ctx)
	r.settle(t, ctx, "by-a")
	r.expire(t, ctx)
	for n := range 30 {
		_, err := r.PutItem(ctx, &dynamodb.PutItemInput{TableName: &r.name, Item: map[string]types.AttributeValue{
			"id": &types.AttributeValueMemberS{Value: fmt.Sprint(n)}, "a": number(n % 2), "b": number(n % 3),
		}})
		must(t, err)
	}

	b := index("by-b", "b")
	r.update(t, ctx, []string{"id", "a", "b"}, types.GlobalSecondaryIndexUpdate{Create: &types.CreateGlobalSecondaryIndexAction{
		IndexName: b.IndexName, KeySchema: b.KeySchema, Projection: b.Projection,
	}})
	r.settle(t, ctx, "by-a", "by-b")
	r.count(t, ctx, "by-b", "b", 10)
	r.count(t, ctx, "by-a", "a", 15)

	r.update(t, ctx, []string{"id", "b"}, types.GlobalSecondaryIndexUpdate{Delete: &types.DeleteGlobalSecondaryIndexAction{IndexName: aws.String("by-a")}})
	described := r.settle(t, ctx, "by-b")
	if diff := cmp.Diff([]string{"b", "id"}, defined(described)); diff != "" {
		t.Errorf("attributes without the first index (-want +got):\n%s", diff)
	}
	r.count(t, ctx, "by-b", "b", 10)

	_, err := r.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: &r.name})
	must(t, err)
	must(t, dynamodb.NewTableNotExistsWaiter(r, func(w *dynamodb.TableNotExistsWaiterOptions) { w.MinDelay = 50 * time.Millisecond }).
		Wait(ctx, &dynamodb.DescribeTableInput{TableName: &r.name}, time.Minute))
}

func index(name, attribute string) types.GlobalSecondaryIndex {
	return types.GlobalSecondaryIndex{
		IndexName: &name, Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		KeySchema: []types.KeySchemaElement{{AttributeName: &attribute, KeyType: types.KeyTypeHash}},
	}
}

// attributes declares attributes: the id is text, others are numbers.
func attributes(names ...string) (all []types.AttributeDefinition) {
	for _, name := range names {
		d := types.AttributeDefinition{AttributeName: &name, AttributeType: types.ScalarAttributeTypeN}
		if name == "id" {
			d.AttributeType = types.ScalarAttributeTypeS
		}
		all = append(all, d)
	}
	return all
}

func defined(d *types.TableDescription) (names []string) {
	for _, a := range d.AttributeDefinitions {
		names = append(names, *a.AttributeName)
	}
	slices.Sort(names)
	return names
}

func (r resource) create(t *testing.T, ctx context.Context) {
	t.Helper()
	_, err := r.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName: &r.name, BillingMode: types.BillingModePayPerRequest, AttributeDefinitions: attributes("id", "a"),
		KeySchema:              []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
		GlobalSecondaryIndexes: []types.GlobalSecondaryIndex{index("by-a", "a")},
	})
	must(t, err)
}

func (r resource) update(t *testing.T, ctx context.Context, names []string, u types.GlobalSecondaryIndexUpdate) {
	t.Helper()
	_, err := r.UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName: &r.name, AttributeDefinitions: attributes(names...), GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{u},
	})
	must(t, err)
}

// settle waits until the table has the indexes given, and all of it is active.
func (r resource) settle(t *testing.T, ctx context.Context, want ...string) *types.TableDescription {
	t.Helper()
	var out *dynamodb.DescribeTableOutput
	must(t, local.Until(ctx, fmt.Sprint("the table to have ", want), func(context.Context) (ok bool, err error) {
		if out, err = r.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &r.name}); err != nil {
			return false, err
		}
		var active []string
		for _, x := range out.Table.GlobalSecondaryIndexes {
			if x.IndexStatus == types.IndexStatusActive {
				active = append(active, *x.IndexName)
			}
		}
		slices.Sort(active)
		settled := out.Table.TableStatus == types.TableStatusActive && len(active) == len(out.Table.GlobalSecondaryIndexes)
		return settled && slices.Equal(active, want), nil
	}))
	return out.Table
}

// expire sets a time to live.
func (r resource) expire(t *testing.T, ctx context.Context) {
	t.Helper()
	_, err := r.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
		TableName: &r.name, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("ends"), Enabled: aws.Bool(true)},
	})
	must(t, err)
	must(t, local.Until(ctx, "the time to live", func(context.Context) (bool, error) {
		out, err := r.DescribeTimeToLive(ctx, &dynamodb.DescribeTimeToLiveInput{TableName: &r.name})
		return err == nil && out.TimeToLiveDescription.TimeToLiveStatus == types.TimeToLiveStatusEnabled, err
	}))
}

// count queries an index for the items whose attribute is 1.
func (r resource) count(t *testing.T, ctx context.Context, index, attribute string, want int32) {
	t.Helper()
	out, err := r.Query(ctx, &dynamodb.QueryInput{
		TableName: &r.name, IndexName: &index, KeyConditionExpression: aws.String("#a = :one"),
		ExpressionAttributeNames: map[string]string{"#a": attribute}, ExpressionAttributeValues: map[string]types.AttributeValue{":one": number(1)},
	})
	must(t, err)
	if out.Count != want {
		t.Errorf("%s has %d items, want %d", index, out.Count, want)
	}
}
