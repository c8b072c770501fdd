package process_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// replicationAction posts an operator's action on the table "orders".
func (r *region) replicationAction(t *testing.T, action string, want int) {
	t.Helper()
	response, err := http.Post(r.url+"/replication/orders/"+action, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		t.Fatalf("%s in %s: %s, want %d", action, r.name, response.Status, want)
	}
}

// TestBlockedDrain checks what clients and operators see of a replica that cannot hand over.
func TestBlockedDrain(t *testing.T) {
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	eu, us, orders := regions[0], regions[1], aws.String("orders")
	table(t, regions[1:], "other")
	item := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "unsent"}}
	eu.replicationAction(t, "us/pause", http.StatusNoContent)
	if _, err := us.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: item}); err != nil {
		t.Fatal(err)
	}
	if _, err := us.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: orders}); err != nil {
		t.Fatal(err)
	}
	eu.until(t, "the report", func(s *catalog.State) bool {
		return strings.Contains(s.Tables["orders"].Global.Members["us"].Drain.Report.Detail, "accept")
	})
	shows(t, eu, `roundtable_replication_drain_unsent_changes{replica_region="us",table="orders"} 1`)
	for r, want := range map[*region]string{eu: "ACTIVE DELETING 0", us: "DELETING ACTIVE "} {
		out, err := r.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: orders})
		if err != nil {
			t.Fatal(err)
		}
		replica := out.Table.Replicas[0]
		got := string(out.Table.TableStatus) + " " + string(replica.ReplicaStatus) + " " + aws.ToString(replica.ReplicaStatusPercentProgress)
		if text := aws.ToString(replica.ReplicaStatusDescription); got != want || !strings.Contains(text, "waiting for eu to accept changes") {
			t.Errorf("%s describes %q, want %q: %s", r.name, got, want, text)
		}
	}

	_, put := us.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: item})
	_, batch := us.client.BatchWriteItem(t.Context(), &dynamodb.BatchWriteItemInput{
		RequestItems: map[string][]types.WriteRequest{"orders": {{PutRequest: &types.PutRequest{Item: item}}}},
	})
	puts := []types.TransactWriteItem{{Put: &types.Put{TableName: orders, Item: item}}, {Put: &types.Put{TableName: aws.String("other"), Item: item}}}
	_, one := us.client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: puts[:1]})
	_, two := us.client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: puts})
	for name, err := range map[string]error{"put": put, "batch": batch, "transaction": one, "two-table transaction": two} {
		if _, refused := errors.AsType[*types.ResourceNotFoundException](err); !refused {
			t.Errorf("%s on the draining replica: %v", name, err)
		}
	}

	eu.replicationAction(t, "us/cancel-delete", http.StatusConflict)
	us.replicationAction(t, "us/force-delete", http.StatusNoContent)
	us.until(t, "the end of its replica", func(s *catalog.State) bool { return s.Tables["orders"] == nil })
}
