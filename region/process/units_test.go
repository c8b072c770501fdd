package process_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// TestWriteUnits: a write consumes a unit for each KB, where it is made and in each other region.
func TestWriteUnits(t *testing.T) {
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	ctx, eu, orders := t.Context(), regions[0].client, aws.String("orders")
	small := func(key string) map[string]types.AttributeValue {
		return map[string]types.AttributeValue{"pk": str(key)}
	}
	var here, there int
	consumed := func(err error, byClients, byReplication int) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		here, there = here+byClients, there+byReplication
		shows(t, regions[0], fmt.Sprint(`roundtable_table_write_units_total{remote_region="",source="Customer",table="orders"} `, here))
		shows(t, regions[1], fmt.Sprint(`roundtable_table_write_units_total{remote_region="eu",source="GlobalTable",table="orders"} `, there))
	}
	large := small("a")
	large["v"] = str(strings.Repeat("x", 2500))
	_, err := eu.PutItem(ctx, &dynamodb.PutItemInput{TableName: orders, Item: large})
	consumed(err, 3, 3)
	_, err = eu.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{"orders": {
		{DeleteRequest: &types.DeleteRequest{Key: small("a")}}, {PutRequest: &types.PutRequest{Item: small("b")}},
	}}})
	consumed(err, 3+1, 3+1)
	if _, err = eu.PutItem(ctx, &dynamodb.PutItemInput{TableName: orders, Item: small("b"), ConditionExpression: aws.String("attribute_not_exists(pk)")}); err == nil {
		t.Fatal("the condition held")
	}
	consumed(nil, 1, 0)
	once := &dynamodb.TransactWriteItemsInput{ClientRequestToken: aws.String("once"), TransactItems: []types.TransactWriteItem{
		{Put: &types.Put{TableName: orders, Item: small("c")}}, {Put: &types.Put{TableName: orders, Item: small("d")}},
	}}
	_, err = eu.TransactWriteItems(ctx, once)
	consumed(err, 2*2, 2)
	_, err = eu.TransactWriteItems(ctx, once)
	consumed(err, 0, 0)
}
