package integration

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/replication"
)

var threeRegions = processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}

func itemsOf(n *processtest.Node) map[string]processtest.Item {
	items := map[string]processtest.Item{}
	for _, it := range n.Scan("orders") {
		items[it["pk"].(*types.AttributeValueMemberS).Value] = it
	}
	return items
}

// evacuateToUS checks that us has the items of eu afterwards, and returns the report.
func evacuateToUS(t *testing.T, d *processtest.Deployment) string {
	t.Helper()
	want := itemsOf(d.At("eu"))
	report := call(t, d, "eu", "POST /regions/eu/evacuate?to=us&timeout=1m", 200)
	if got := itemsOf(d.At("us")); !reflect.DeepEqual(got, want) {
		t.Fatalf("us has %v, want %v: %s", got, want, report)
	}
	return report
}

func TestEvacuateCoversThirdRegions(t *testing.T) {
	const relayed = `"relayed":[{"from":"ap","to":"us"`
	for _, fate := range []string{"cut off", "lost later", "lost", "unlinked", "draining", "removed"} {
		t.Run(fate, func(t *testing.T) {
			processtest.Run(t, threeRegions, func(t *testing.T, d *processtest.Deployment) {
				global(t, d, "us", "ap")
				ap := d.At("ap")
				must.Succeed(t, put(t, ap, "orders", "deleted"))
				call(t, d, "eu", "POST /replication/orders/wait", 200)
				if report := evacuateToUS(t, d); strings.Contains(report, "relayed") {
					t.Fatalf("a healthy table was scanned: %s", report)
				}
				cut(d, "ap", "us")
				must.Succeed(t, transact(t, ap, "third"))
				_, err := ap.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: new("orders"), Key: key("deleted")})
				must.Succeed(t, err)
				call(t, d, "eu", "POST /replication/orders/wait?from=ap&to=eu", 200)
				switch fate {
				case "cut off", "lost later":
					d.Net.SetDelay("eu-1", "us-1", 100*time.Millisecond, 0)
					time.Sleep(3 * time.Second) // until the senders of eu are idle
					contains(t, call(t, d, "eu", "GET /regions/eu/evacuation?to=us&timeout=150ms", 504), "writes of ap that us may lack")
					time.Sleep(10 * time.Second) // the relay finishes without a request, and its result becomes outdated
					must.Succeed(t, put(t, ap, "orders", "after the first relay"))
					call(t, d, "eu", "POST /replication/orders/wait?from=ap&to=eu", 200)
					if fate == "lost later" {
						d.Stop("ap-1")
						call(t, d, "eu", "GET /regions/eu/evacuation?to=us&timeout=1m", 200)
						if itemsOf(d.At("us"))["after the first relay"] == nil {
							t.Fatal("the last write of ap was not relayed")
						}
					}
				case "lost":
					d.Stop("ap-1")
				case "unlinked":
					d.Stop("ap-1")
					must.Succeed(t, d.At("eu").Replicator().UnlinkRegion(t.Context(), "ap", replication.UnlinkOptions{Force: true}))
				default:
					// Without a delay, the drain could finish before the region stops.
					d.Net.SetDelay("eu-1", "ap-1", 200*time.Millisecond, 0)
					must.Succeed(t, d.At("eu").Replicator().Tables().RemoveReplica(t.Context(), "orders", "ap"))
					d.Stop("ap-1")
				}
				if fate == "removed" {
					call(t, d, "eu", "POST /replication/orders/ap/force-delete", 204)
				}
				for range 2 { // the second time, nothing is missing
					if report := evacuateToUS(t, d); strings.Contains(report, relayed) == (fate == "removed") {
						t.Fatal(report)
					}
				}
			})
		})
	}
}

// The newest version is the same in both regions, and hides the missing attribute.
func TestEvacuateRelaysMergedWrites(t *testing.T) {
	processtest.Run(t, threeRegions, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.Tags = []types.Tag{{Key: new(catalog.ConflictResolutionTag), Value: new("attribute")}}
		})
		d.At("eu").AddReplicas("orders", "us", "ap")
		call(t, d, "eu", "POST /replication/orders/wait", 200)
		call(t, d, "us", "POST /replication/orders/ap/pause", 204)
		for _, region := range []string{"ap", "us"} {
			time.Sleep(6 * time.Second)
			_, err := d.At(region).Client.UpdateItem(t.Context(), &dynamodb.UpdateItemInput{
				TableName: new("orders"), Key: key("k"), UpdateExpression: new("SET " + region + " = :v"),
				ExpressionAttributeValues: processtest.Item{":v": processtest.S("v")},
			})
			must.Succeed(t, err)
		}
		time.Sleep(6 * time.Second)
		contains(t, call(t, d, "eu", "POST /replication/orders/verify", 200), "us may lack writes of ap")
		before := len(itemsOf(d.At("us"))["k"])
		evacuateToUS(t, d)
		if after := len(itemsOf(d.At("us"))["k"]); before != 2 || after != 3 {
			t.Fatalf("the item had %d attributes, and has %d", before, after)
		}
	})
}

func TestResumeSaysWhatItDid(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		for _, step := range [][3]string{
			{"eu", "us/pause?report=true", `{}`},
			{"eu", "us/pause?report=true", `{"unchanged":true}`},
			{"us", "eu/resume", `{"unchanged":true,"refusal":"region eu has paused`},
			{"us", "eu/pause?report=true", `{}`},
			{"us", "eu/resume?report=true", `{"refusal":"region eu has paused`},
			{"eu", "us/resume?report=true", `{}`},
			{"eu", "us/resume?report=true", `{"unchanged":true}`},
		} {
			contains(t, call(t, d, step[0], "POST /replication/orders/"+step[1], 200), step[2])
		}
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		contains(t, call(t, d, "us", "POST /regions/us/resume", 200), `"unchanged":true`)
		contains(t, call(t, d, "eu", "POST /regions/eu/resume", 200), `{"evacuations":[]}`)
		call(t, d, "eu", "POST /replication/orders/us/resume", 204)
		cut(d, "eu", "us")
		contains(t, call(t, d, "eu", "POST /replication/orders/us/resume?report=true", 200), `"unconfirmed"`)
	})
}
