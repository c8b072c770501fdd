package process_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestSingleNodeReadsItsTransactions(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n, item := d.At("eu-1"), processtest.Item{"pk": processtest.S("k")}
		var in dynamodb.TransactWriteItemsInput
		for _, name := range []string{"first", "second", "third"} {
			n.CreateTable(name)
			in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{TableName: &name, Item: item}})
		}
		if _, err := n.Client.TransactWriteItems(t.Context(), &in); err != nil {
			t.Fatal(err)
		}
		for _, w := range in.TransactItems {
			if got, err := n.Client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: w.Put.TableName, Key: item}); err != nil || got.Item == nil {
				t.Errorf("a plain read of table %s missed the transaction: %v", *w.Put.TableName, err)
			}
		}
	})
}
