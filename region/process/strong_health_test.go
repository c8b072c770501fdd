package process_test

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

func TestHealthCoversStrongTables(t *testing.T) {
	regions := start(t, "ap", "eu", "us")
	ap := regions[0]
	table(t, regions[:1], "orders")
	strengthen(t, regions, "orders")
	if _, err := ap.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": str("a")}}); err != nil {
		t.Fatal(err)
	}
	for _, r := range regions {
		shows(t, r, `roundtable_table_items{table="orders"} 1`)
		shows(t, r, "roundtable_node_ready 1")
	}
	if s := ap.process.Status(t.Context()).StrongClusters; len(s) != 1 || len(s[0].Nodes) != 3 || len(s[0].Misplaced) != 0 {
		t.Errorf("status: %+v", s)
	}
	for _, r := range regions[1:] {
		if err := r.process.Clusters()[1].Node().Close(); err != nil {
			t.Fatal(err)
		}
	}
	shows(t, ap, "roundtable_partitions_leaderless 3")
	shows(t, ap, "roundtable_node_ready 0")
	for query, want := range map[string]int{"": 503, "?strong=ignore": 200} {
		res, err := http.Get(ap.url + "/readyz" + query)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("/readyz%s = %d, want %d", query, res.StatusCode, want)
		}
	}
}
