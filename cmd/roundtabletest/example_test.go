package roundtabletest_test

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/roundtabletest"
)

func TestLastWriterWins(t *testing.T) {
	rt := roundtabletest.Start(t, "us-east-1", "eu-west-1")
	rt.CreateGlobalTable("orders", "id")
	id := &types.AttributeValueMemberS{Value: "1"}

	rt.Cut("us-east-1", "eu-west-1")
	for _, region := range rt.Regions() {
		client := dynamodb.NewFromConfig(rt.Config(region))
		item := map[string]types.AttributeValue{"id": id, "writer": &types.AttributeValueMemberS{Value: region}}
		if _, err := client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: item}); err != nil {
			t.Fatal(err)
		}
		rt.AdvanceTime(time.Second)
	}
	rt.Heal()
	rt.Converge()

	key := map[string]types.AttributeValue{"id": id}
	got, err := rt.Client("us-east-1").GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("orders"), Key: key})
	if err != nil {
		t.Fatal(err)
	}
	if writer := got.Item["writer"].(*types.AttributeValueMemberS).Value; writer != "eu-west-1" {
		t.Errorf("the write in %s won", writer)
	}
}
