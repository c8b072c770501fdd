package process_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

var olderUS = map[string]command.Level{"us": command.SixthLevel}

// A replica without write fences must not acknowledge writes once its deletion is decided.
func TestOlderReplicaRefusesWritesWhileDeleted(t *testing.T) {
	regions := startMixed(t, olderUS, "eu", "us")
	table(t, regions, "orders")
	eu, us, orders := regions[0], regions[1], aws.String("orders")
	item := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "k"}}
	expectRefusal := func(when string) {
		t.Helper()
		_, err := us.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: item})
		if _, refused := errors.AsType[*types.ResourceNotFoundException](err); !refused {
			t.Errorf("a write %s: %v", when, err)
		}
	}
	// An undelivered write holds up the deletion.
	us.replicationAction(t, "eu/pause", http.StatusNoContent)
	if _, err := eu.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: item}); err != nil {
		t.Fatal(err)
	}
	out, err := eu.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: orders, ReplicaUpdates: []types.ReplicationGroupUpdate{{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &us.name}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if text := aws.ToString(out.TableDescription.Replicas[0].ReplicaStatusDescription); !strings.Contains(text, "below cluster version 7") {
		t.Errorf("the wait is described as %q", text)
	}
	us.until(t, "the request", func(s *catalog.State) bool { return s.Tables["orders"].Global.Draining() })
	expectRefusal("after another region's request")
	if _, err := us.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: orders}); err != nil {
		t.Fatal(err)
	}
	expectRefusal("after DeleteTable")
}

// createWidest creates a table whose definition takes several catalog items.
func createWidest(t *testing.T, r *region, name string) {
	t.Helper()
	in := &dynamodb.CreateTableInput{TableName: &name, BillingMode: types.BillingModePayPerRequest}
	keys := func(n int, kind types.KeyType) (schema []types.KeySchemaElement) {
		for range n {
			name := fmt.Sprintf("%03d", len(in.AttributeDefinitions)) + strings.Repeat("\x01", limits.MaxKeyNameSize-3)
			in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: &name, AttributeType: "S"})
			schema = append(schema, types.KeySchemaElement{AttributeName: &name, KeyType: kind})
		}
		return schema
	}
	in.KeySchema = keys(1, types.KeyTypeHash)
	for i := range limits.MaxGlobalIndexes {
		in.GlobalSecondaryIndexes = append(in.GlobalSecondaryIndexes, types.GlobalSecondaryIndex{
			IndexName:  aws.String(fmt.Sprintf("%0255d", i)),
			KeySchema:  append(keys(limits.MaxKeyAttributes, types.KeyTypeHash), keys(limits.MaxKeyAttributes, types.KeyTypeRange)...),
			Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		})
	}
	if _, err := r.client.CreateTable(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	r.until(t, "the table", func(s *catalog.State) bool { return s.Tables[name].Status == catalog.Active })
}

func TestWidestStrongTable(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	createWidest(t, regions[0], "orders")
	strengthen(t, regions, "orders")
}

func TestWidestStrongTableNeedsAnUpgradedWitness(t *testing.T) {
	regions := startMixed(t, olderUS, "ap", "eu", "us")
	createWidest(t, regions[0], "orders")
	_, err := regions[0].client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: aws.String("orders"), MultiRegionConsistency: types.MultiRegionConsistencyStrong,
		ReplicaUpdates:            []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("eu")}}},
		GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: aws.String("us")}}},
	})
	if err == nil || !strings.Contains(err.Error(), "Upgrade all nodes of region us") {
		t.Errorf("a table that the witness cannot store: %v", err)
	}
}

// An older node that cannot parse a table's policy would fail every request to the table.
func TestPositionalConditionKeysNeedAnUpgrade(t *testing.T) {
	us := startMixed(t, olderUS, "eu", "us")[1:]
	table(t, us, "orders")
	_, err := us[0].client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{
		ResourceArn: aws.String("arn:aws:dynamodb:us:000000000000:table/orders"),
		Policy: aws.String(`{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Query", "Resource": "*",
			"Condition": {"ForAnyValue:StringEquals": {"dynamodb:SecondPartitionKeyValues": "x"}}}}`),
	})
	if err == nil || !strings.Contains(err.Error(), "version 9") {
		t.Errorf("got %v, want a request to upgrade", err)
	}
}
