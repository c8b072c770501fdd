package process_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/process"
)

// TestRegionIsRolledBack restores the disk of a region from a copy. An item that it
// had lost is complete when it is updated there again.
func TestRegionIsRolledBack(t *testing.T) {
	disks, copied := map[string]string{"eu": t.TempDir(), "us": t.TempDir()}, t.TempDir()+"/copy"
	d := onLoopback(t, func(c *process.Config) {
		c.Node.InMemory, c.Node.Dir = false, disks[c.Node.Region]
		c.Node.Partitions, c.Node.Group.HeartbeatTimeout = 1, 40*time.Millisecond
	}, "eu", "us")
	eu, us := startRegion(d, "eu"), startRegion(d, "us")
	table(t, []*region{eu, us}, "orders")
	d.Stop("us")
	if err := os.CopyFS(copied, os.DirFS(disks["us"])); err != nil {
		t.Fatal(err)
	}

	us = startRegion(d, "us")
	text := func(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }
	for i := range 20 {
		if _, err := us.client.PutItem(t.Context(), &dynamodb.PutItemInput{
			TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": text(fmt.Sprint(i)), "a": text("a")},
		}); err != nil {
			t.Fatal(err)
		}
	}
	whole := func(r *region, attributes int) bool {
		out, err := r.client.GetItem(t.Context(), &dynamodb.GetItemInput{
			TableName: aws.String("orders"), Key: map[string]types.AttributeValue{"pk": text("19")}, ConsistentRead: aws.Bool(true),
		})
		return err == nil && len(out.Item) == attributes
	}
	for !whole(eu, 2) {
		<-time.After(20 * time.Millisecond)
	}
	joined := eu.node.Catalog().State().Tables["orders"].Global.Members["us"].Version
	d.Stop("us")

	disks["us"] = copied
	us = startRegion(d, "us")
	us.until(t, "its items", func(s *catalog.State) bool {
		orders := s.Tables["orders"]
		return orders.Global.Members["us"].Version != joined && orders.Status == catalog.Active
	})
	if _, err := us.client.UpdateItem(t.Context(), &dynamodb.UpdateItemInput{
		TableName: aws.String("orders"), Key: map[string]types.AttributeValue{"pk": text("19")},
		UpdateExpression: aws.String("SET b = :b"), ExpressionAttributeValues: map[string]types.AttributeValue{":b": text("b")},
	}); err != nil {
		t.Fatal(err)
	}
	if !whole(us, 3) {
		t.Error("the region updated an item that it had forgotten")
	}
}
