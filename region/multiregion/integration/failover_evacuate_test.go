package integration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

func refused(t *testing.T, err error, cause string) {
	t.Helper()
	if e, ok := errors.AsType[smithy.APIError](err); !ok || e.ErrorCode() != "ReadOnlyRegionException" || !strings.Contains(e.ErrorMessage(), cause) {
		t.Fatalf("got %v, want a refusal with %q", err, cause)
	}
}

// fenced checks that the partitions refuse what a node with an outdated catalog would send them.
func fenced(t *testing.T, n *processtest.Node) {
	t.Helper()
	table := n.Record("orders")
	var cmds []router.TableCommand
	for _, p := range table.Partitions {
		cmds = append(cmds, router.TableCommand{Table: table, Command: &command.Command{Kind: command.Delete, Key: append(slices.Clone(p.Lo), make([]byte, 12)...)}})
	}
	outcomes := n.Node().Router().ExecuteAll(t.Context(), cmds)
	for _, some := range [][]router.TableCommand{cmds[:1], cmds} {
		for _, c := range some {
			*c.Command = command.Command{Kind: command.Delete, Key: c.Command.Key} // without its request ID
		}
		res, err := n.Node().Router().Transact(t.Context(), some, nil)
		outcomes = append(outcomes, router.Outcome{Result: res, Err: err})
	}
	for i, out := range outcomes {
		if storage.KindOf(out.Err) != storage.ReadOnly && (out.Result.Err == nil || out.Result.Err.Kind != storage.ReadOnly) {
			t.Fatalf("write %d: got %v, %v", i, out.Err, out.Result.Err)
		}
	}
}

func TestEvacuate(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		eu, us := d.At("eu-2"), d.At("us")
		eu.CreateTable("local")
		cut(d, "eu", "us")
		must.Succeed(t, transact(t, eu, "before"))
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?timeout=5s", 504), "orders, from eu to us")
		refused(t, put(t, eu, "orders", "k"), "eu is evacuated")
		refused(t, put(t, eu, "local", "k"), "eu is evacuated")
		refused(t, transact(t, eu, "after"), "eu is evacuated")
		must.Succeed(t, transact(t, eu, "before")) // a retry learns that it has committed
		call(t, d, "eu", "GET /readyz/traffic", 503)
		call(t, d, "eu", "GET /readyz", 200)

		eu.Split("orders")
		fenced(t, eu)
		d.Stop(d.NodesOf("eu")...)
		d.Net.HealAll()
		d.Start(d.NodesOf("eu")...)
		fenced(t, eu)
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?timeout=1m", 200), `[{"name":"local","replicas":[]},{"name":"orders","replicas":["us"]}]`)
		if n := len(us.Scan("orders")); n != 8 {
			t.Fatalf("us has %d items", n)
		}
		must.Succeed(t, put(t, us, "orders", "from us"))
		call(t, d, "us", "POST /replication/orders/wait", 200)
		if n := len(eu.Scan("orders")); n != 9 {
			t.Fatalf("the evacuated region has %d items", n)
		}

		call(t, d, "eu", "POST /regions/eu/resume?table=orders", 400)
		for i := range 2 {
			call(t, d, "eu", "POST /regions/eu/resume", 200)
			must.Succeed(t, transact(t, eu, fmt.Sprint("resumed", i)))
		}
		d.Await("the restarted node to be ready", func() bool { return d.At("eu").Clusters().Ready() == nil })
		call(t, d, "eu", "GET /readyz/traffic", 200)
		call(t, d, "eu", "GET /regions/eu/evacuation", 400)
	})
}

func TestEvacuateOneTable(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		eu := d.At("eu")
		eu.CreateTable("local")
		for _, request := range []string{
			"POST /regions/us/evacuate", "POST /regions/eu/evacuate?table=", "POST /regions/eu/evacuate?tabel=orders",
			"POST /regions/eu/evacuate?table=none", "POST /regions/eu/evacuate?to=eu", "POST /regions/eu/evacuate?timeout=5",
			"POST /regions/eu/evacuate?force=yes", "POST /regions/eu/resume?force=yes",
			"POST /replication/none/wait", "POST /replication/orders/wait?to=ap", "POST /replication/orders/wait?timeout=1h",
			"GET /readyz/traffic?maxstaleness=1s", "GET /readyz/traffic?max-staleness=1s&from=ap",
		} {
			call(t, d, "eu", request, 400)
		}
		must.Succeed(t, put(t, eu, "orders", "k"))

		call(t, d, "eu", "POST /regions/eu/evacuate?table=orders", 200)
		call(t, d, "eu", "GET /readyz/traffic", 200)
		call(t, d, "eu", "GET /readyz/traffic?table=orders", 503)
		writes := []types.WriteRequest{{PutRequest: &types.PutRequest{Item: key("batch")}}}
		_, err := eu.Client.BatchWriteItem(t.Context(), &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{"local": writes, "orders": writes}})
		refused(t, err, "table orders")
		_, err = eu.Client.ExecuteStatement(t.Context(), &dynamodb.ExecuteStatementInput{Statement: new("DELETE FROM orders WHERE pk = 'k'")})
		refused(t, err, "table orders")
		_, err = eu.Client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
			{ConditionCheck: &types.ConditionCheck{TableName: new("orders"), Key: key("k"), ConditionExpression: new("attribute_exists(pk)")}},
			{Put: &types.Put{TableName: new("local"), Item: key("checked")}},
		}})
		must.Succeed(t, err)
		if n := len(eu.Scan("local")); n != 1 {
			t.Fatalf("local has %d items", n)
		}
		contains(t, call(t, d, "eu", "POST /regions/eu/resume", 200), `"table":"orders"`)

		// The replica can still be deleted, and leaves no record behind.
		_, err = eu.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")})
		must.Succeed(t, err)
		d.Await("the record to go", func() bool { return len(eu.Node().Catalog().State().Evacuations) == 0 })
	})
}

func TestEvacuateMovesStrongLeaders(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		d.At("eu").MakeStrong("orders", "us", "ap")
		for _, step := range [][3]string{{"eu", "us", ""}, {"us", "ap", "?table=orders"}, {"ap", "eu", ""}} {
			region, query, n := step[0], step[2], d.At(step[0])
			contains(t, call(t, d, region, "POST /regions/"+region+"/evacuate"+query, 200), `"strong":true`)
			refused(t, put(t, n, "orders", "k"), "evacuated")
			must.Succeed(t, put(t, d.At(step[1]), "orders", "k"))
			at, err := n.Clusters().Locate(n.Record("orders"))
			must.Succeed(t, err)
			for range 100 { // consistent reads do not bring the leaders back
				for _, p := range at.Table.Partitions {
					if g, _ := at.Node.Peer(p.Group); g.IsLeader() {
						t.Fatalf("%s leads partition %v", region, p.Group)
					}
				}
				n.Scan("orders")
				time.Sleep(200 * time.Millisecond)
			}
			call(t, d, region, "POST /regions/"+region+"/resume"+query, 200)
			must.Succeed(t, put(t, n, "orders", "k"))
		}
	})
}

func TestReadOnlyReplica(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		for _, regions := range [][2]string{{"eu", "us"}, {"us", "eu"}} {
			writer, reader := d.At(regions[0]), d.At(regions[1])
			_, err := writer.Client.TagResource(t.Context(), &dynamodb.TagResourceInput{
				ResourceArn: new("arn:aws:dynamodb:" + writer.Region + ":000000000000:table/orders"),
				Tags:        []types.Tag{{Key: new(catalog.WriteRegionsTag), Value: &writer.Region}},
			})
			must.Succeed(t, err)
			time.Sleep(10 * time.Second)
			must.Succeed(t, put(t, writer, "orders", writer.Region))
			refused(t, put(t, reader, "orders", "k"), "Write to "+writer.Region)
			fenced(t, reader)
		}
		contains(t, call(t, d, "us", "POST /regions/us/evacuate", 409), "orders: eu is read-only")
		must.Succeed(t, put(t, d.At("us"), "orders", "us"))
		contains(t, call(t, d, "us", "POST /regions/us/evacuate?force=true", 200), `"readOnly":true`)
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		fenced(t, d.At("eu"))
		if n := len(d.At("eu").Scan("orders")); n != 2 {
			t.Fatalf("the read-only replica has %d items", n)
		}
	})
}

func TestEvacuateDoesNotCountOnADeletedReplica(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		cut(d, "us", "ap") // so that the deletion cannot finish
		must.Succeed(t, put(t, d.At("us"), "orders", "k"))
		_, err := d.At("eu").Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName:      new("orders"),
			ReplicaUpdates: []types.ReplicationGroupUpdate{{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: new("us")}}},
		})
		must.Succeed(t, err)
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 400), "being deleted")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate", 200), `"replicas":["ap"]`)
	})
}

func TestLastWritableRegionIsEvacuatedOnlyByForce(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		eu := d.At("eu")
		eu.CreateTable("local")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?table=local", 409), "local: it has no other replica")
		call(t, d, "us", "POST /regions/us/evacuate", 200)
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 409), "orders: us is evacuated")
		if report := call(t, d, "ap", "POST /regions/ap/evacuate?table=orders", 200); strings.Contains(report, "evacuated") {
			t.Errorf("eu accepts writes, but the report is %s", report)
		}
		for _, query := range []string{"", "?table=orders", "?timeout=0s", "?force=false"} {
			contains(t, call(t, d, "eu", "POST /regions/eu/evacuate"+query, 409), "orders: ap is evacuated, us is evacuated")
		}
		must.Succeed(t, put(t, eu, "orders", "k"))
		must.Succeed(t, put(t, eu, "local", "k"))
		call(t, d, "eu", "GET /readyz/traffic", 200)

		// The procedure for a standby region. Repeating the request changes nothing, so it needs no force.
		for _, request := range []string{"POST /regions/eu/evacuate?force=true", "POST /regions/eu/evacuate", "GET /regions/eu/evacuation"} {
			contains(t, call(t, d, "eu", request, 200), `"evacuated":true`)
		}
		refused(t, put(t, eu, "orders", "k"), "eu is evacuated")
		call(t, d, "us", "POST /regions/us/resume", 200)
		if report := call(t, d, "eu", "GET /regions/eu/evacuation", 200); strings.Contains(report, "evacuated") {
			t.Errorf("us is resumed, but the report is %s", report)
		}
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		call(t, d, "us", "POST /regions/us/evacuate", 200)
	})
}

func TestLastWritableRegionOfAStrongTable(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		d.At("eu").MakeStrong("orders", "us", "ap")
		call(t, d, "us", "POST /regions/us/evacuate", 200)
		call(t, d, "ap", "POST /regions/ap/evacuate?table=orders", 200)
		must.Succeed(t, put(t, d.At("eu"), "orders", "k"))
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate", 409), "orders: ap is evacuated, us is evacuated")
		must.Succeed(t, put(t, d.At("eu"), "orders", "k"))
		call(t, d, "us", "POST /regions/us/resume", 200)
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
	})
}
