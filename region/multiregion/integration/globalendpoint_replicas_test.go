package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func changeRecord(t *testing.T, n *processtest.Node, table string, change func(*catalog.Table)) {
	t.Helper()
	must.Succeed(t, n.Node().Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
		record := txn.State().Tables[table].Clone()
		change(record)
		txn.PutTable(record)
		return nil
	}))
}

func TestPagesStayInTheSignedRegionIfKeysSortDifferently(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders", withIndex)
		d.At("eu").AddReplicas("orders", "us")
		changeRecord(t, d.At("eu"), "orders", func(t *catalog.Table) { t.HashSeed[0]++ })
		for i := range 20 {
			d.At("eu").Put("orders", processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "group": processtest.S("all")})
		}
		time.Sleep(time.Minute)
		c := via(d, "us", "eu")
		statement := &dynamodb.ExecuteStatementInput{Statement: new("SELECT * FROM orders"), Limit: new(int32(7))}
		statement.NextToken = must.Get(c.ExecuteStatement(t.Context(), statement)).NextToken
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)

		_, err := c.ExecuteStatement(t.Context(), statement)
		failsWith(t, err, "NextToken does not match request")
		if got := regionOf(must.Get(c.Scan(t.Context(), &dynamodb.ScanInput{TableName: new("orders")})).ResultMetadata); got != "eu" {
			t.Errorf("a Scan was served by %s", got)
		}
		_, err = c.Scan(t.Context(), &dynamodb.ScanInput{TableName: new("orders"), ConsistentRead: new(true)})
		failsWith(t, err, "does not serve all tables")
		for attribute, want := range map[string]string{"pk": "us", "group": "eu"} {
			in := &dynamodb.QueryInput{
				TableName: new("orders"), KeyConditionExpression: new("#k = :v"),
				ExpressionAttributeNames: map[string]string{"#k": attribute}, ExpressionAttributeValues: processtest.Item{":v": processtest.S("all")},
			}
			if attribute == "group" {
				in.IndexName = new("groups")
			}
			if got := regionOf(must.Get(c.Query(t.Context(), in)).ResultMetadata); got != want {
				t.Errorf("a Query by %s was served by %s", attribute, got)
			}
		}
	})
}

func TestGuestsAreRefusedWithoutTheirRegionsPolicy(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true, Configure: withGuestUsers(t)}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		d.Stop("eu")
		call(t, d, "us", "POST /regions/eu/takeover", 200)
		servedBy(t, via(d, "us", "eu"), "orders", "us")
		changeRecord(t, d.At("us"), "orders", func(t *catalog.Table) { delete(t.Global.Each, "protection/eu/keyOrder") })
		_, err := read(t.Context(), via(d, "us", "eu"), "orders", "a")
		failsWith(t, err, "Region eu has not published the policy and tags of table orders")
		servedBy(t, via(d, "us", "us"), "orders", "us")
		contains(t, call(t, d, "us", "POST /regions/eu/takeover", 200), `"unpublished":["orders"]`)
	})
}

func TestTheReplicasOfARegionWithGuestsStay(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		d.At("eu").CreateTable("local")
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		time.Sleep(2 * time.Second)
		update := func(table string, u types.ReplicationGroupUpdate) error {
			_, err := d.At("eu").Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: &table, ReplicaUpdates: []types.ReplicationGroupUpdate{u}})
			return err
		}
		const refusal = "Region us serves the clients of eu"
		removal := types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: new("us")}}
		failsWith(t, update("orders", removal), refusal)
		failsWith(t, update("local", types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: new("us")}}), refusal)
		_, err := d.At("us").Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")})
		failsWith(t, err, refusal)

		d.At("us").AddReplicas("orders", "ap")
		d.At("ap").CreateTable("foreign")
		d.At("ap").AddReplicas("foreign", "us")
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		d.At("eu").AwaitActive("orders")
		must.Succeed(t, update("orders", removal))
	})
}

func TestAnEvacuationNeedsCompleteReplicasInTheSuccessor(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		d.At("eu").CreateTable("late")
		d.At("eu").AddReplicas("late", "ap")
		d.Stop("ap") // the new replica waits for its writes
		_, err := d.At("eu").Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: new("late"), ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: new("us")}}},
		})
		must.Succeed(t, err)
		time.Sleep(10 * time.Second)
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 409), "late: its replica in us is still being created")
		servedBy(t, via(d, "us", "eu"), "orders", "eu")
		d.Start("ap")
		d.At("us").AwaitActive("late")
		time.Sleep(10 * time.Second)
		call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 200)
		servedBy(t, via(d, "eu", "eu"), "late", "us")
	})
}
