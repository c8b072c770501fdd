package integration

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

var oneNodeEach = map[string]int{"eu": 1, "us": 1, "ap": 1}

func TestClientsFollowEvacuations(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1, "ap": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		distance(d, 70*time.Millisecond, "eu", "us", "ap")
		global(t, d, "us", "ap")
		clients := startCounting(t, d, 30*time.Millisecond, "eu-1", "eu-2", "eu-3", "us", "ap")
		for _, to := range []string{"us", "ap", "us"} {
			time.Sleep(700 * time.Millisecond)
			contains(t, call(t, d, "eu-2", "POST /regions/eu/evacuate?to="+to, 200), `"region":"eu","servedBy":"`+to+`"`)
			servedBy(t, via(d, "eu", "eu"), "orders", to)
			failsWith(t, put(t, d.At("eu"), "orders", "a"), "ReadOnlyRegionException")
			time.Sleep(700 * time.Millisecond)
			contains(t, call(t, d, "eu-3", "POST /regions/eu/resume", 200), `"clientsFrom":"`+to+`"`)
			servedBy(t, via(d, to, "eu"), "orders", "eu")
		}
		// A successor that is evacuated passes its guests on.
		call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 200)
		call(t, d, "us", "POST /regions/us/evacuate", 200)
		if got := assignments(t, d, "ap"); got != "eu>apus>ap" {
			t.Errorf("the status shows %q", got)
		}
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		clients.finish(d, "eu", "us", "ap")
		if t.Log("the longest request took", clients.longest); clients.longest >= 2*time.Second {
			t.Error("that is too long")
		}
	})
}

// A node that was paused during a handover goes on with its requests afterwards, under the old epoch.
func TestPartitionsRefuseAnOldEpoch(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 3}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		old := &command.ClientEpoch{Region: "eu", Number: d.At("eu").Node().Catalog().State().Assignments["eu"].Epoch}
		want := func(epoch *command.ClientEpoch, refused bool) {
			t.Helper()
			for _, name := range d.NodesOf("us") {
				for operation, err := range inEpoch(t, d.At(name), epoch) {
					if (storage.KindOf(err) == storage.ReadOnly) != refused || !refused && err != nil {
						t.Errorf("%s in epoch %v at %s: %v", operation, epoch, name, err)
					}
				}
			}
		}
		want(old, false)
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		want(old, true)
		d.At("us").Split("orders")
		want(old, true)
		want(&command.ClientEpoch{Region: "us"}, false)
		want(nil, false)
	})
}

// inEpoch reads and writes orders in every way, and returns the errors.
func inEpoch(t *testing.T, n *processtest.Node, epoch *command.ClientEpoch) map[string]error {
	r, table, reading := n.Node().Router(), n.Record("orders"), dispatch.WithEpoch(t.Context(), epoch)
	var checks []router.TableCommand
	for i := range 8 {
		k := must.Get(table.EncodeKey(item.NewItem(item.Attribute{Name: "pk", Value: item.String(fmt.Sprint(i))})))
		checks = append(checks, router.TableCommand{Table: table, Command: &command.Command{Kind: command.Check, Key: k, Epoch: epoch}})
	}
	k := checks[0].Command.Key
	refusal := func(res command.Result, err error) error {
		if err == nil && res.Err != nil {
			return res.Err
		}
		return err
	}
	errs := map[string]error{
		"Delete":           refusal(r.Execute(t.Context(), table, &command.Command{Kind: command.Delete, Key: k, Epoch: epoch})),
		"Transact":         refusal(r.Transact(t.Context(), checks[:1], nil)),
		"two-phase commit": refusal(r.Transact(t.Context(), checks, nil)),
	}
	_, errs["Get"] = r.Get(reading, table, k, true)
	_, errs["GetAll"] = r.GetAll(reading, []router.TableKey{{Table: table, Key: k}})
	_, errs["Page"] = r.Page(reading, table, machine.PageRequest{}, true)
	_, err := r.Get(reading, table, k, false)
	must.Succeed(t, err)
	return errs
}

func TestWhatDoesNotMove(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		for _, region := range []string{"eu", "us"} {
			d.At(region).CreateTable("local")
		}
		d.At("us").CreateTable("foreign")
		d.At("us").AddReplicas("foreign", "ap")
		_, _, err := increment(t.Context(), d.At("eu").Client, "local", "a")
		must.Succeed(t, err)
		d.At("eu").CreateTable("elsewhere")
		d.At("eu").AddReplicas("elsewhere", "ap")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 200), `{"name":"elsewhere","replicas":["ap"],"unserved":true}`)
		time.Sleep(2 * time.Second)

		for region := range oneNodeEach {
			c := via(d, region, "eu")
			servedBy(t, c, "orders", "us")
			if n, err := read(t.Context(), c, "local", "a"); n != 1 {
				t.Errorf("through %s, the regional table has %d: %v", region, n, err)
			}
			_, _, err = increment(t.Context(), c, "local", "a")
			failsWith(t, err, "Region eu is evacuated")
			_, err = read(t.Context(), c, "foreign", "a")
			failsWith(t, err, "ResourceNotFoundException")
			described := must.Get(c.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: new("orders")}))
			if contains(t, *described.Table.TableArn, ":eu:"); regionOf(described.ResultMetadata) != "eu" {
				t.Errorf("through %s, DescribeTable was served by %q", region, regionOf(described.ResultMetadata))
			}
			failsWith(t, readBoth(t, c, "orders", "local"), "does not serve all tables")
			servedBy(t, via(d, region, "ap"), "foreign", "ap")
		}
	})
}

func TestPagesAndTokensSurviveAHandover(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		d.At("us").CreateTable("orders", withIndex)
		d.At("us").AddReplicas("orders", "eu")
		d.At("eu").Split("orders")
		const items = 20
		for i := range items {
			d.At("eu").Put("orders", processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "group": processtest.S(fmt.Sprint(i % 3))})
		}
		c, moves := via(d, "eu", "eu"), 0
		move := func() {
			call(t, d, "eu", []string{"POST /regions/eu/evacuate", "POST /regions/eu/resume"}[moves%2], 200)
			moves++
		}
		for name, page := range pagers(t, c) {
			var keys []string
			for more := true; more; move() {
				var found []processtest.Item
				found, more = page()
				for _, item := range found {
					keys = append(keys, fmt.Sprint(item["pk"]))
				}
			}
			if slices.Sort(keys); len(keys) != items || len(slices.Compact(keys)) != items {
				t.Errorf("%s returned %d items", name, len(keys))
			}
		}
		for n := 1; n <= 3; n++ {
			must.Succeed(t, incrementBoth(t.Context(), c, "a", fmt.Sprint(n)))
			move()
			for earlier := 1; earlier <= n; earlier++ {
				must.Succeed(t, incrementBoth(t.Context(), c, "a", fmt.Sprint(earlier)))
			}
			failsWith(t, updateBoth(t.Context(), c, "a", fmt.Sprint(n), "SET n = :one"), "IdempotentParameterMismatch")
			if got, err := read(t.Context(), c, "orders", "a"); got != n {
				t.Fatalf("%d transactions and their repetitions have counted %d: %v", n, got, err)
			}
		}
	})
}

func TestClientsStayUntilTheOtherRegionHasCaughtUp(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		clients := startCounting(t, d, 3*time.Second, "us")
		cut(d, "eu", "us")
		contains(t, call(t, d, "eu", "POST /regions/eu/resume", 200), `"clientsRemain":"us has them, and does not answer`)
		d.Net.HealAll()
		d.Await("the clients to return without another command", func() bool { return assignments(t, d, "us") == "" })
		clients.finish(d, "eu", "us")

		// Without a successor, an evacuation stops the writes. The clients leave once there is one.
		call(t, d, "us", "POST /regions/us/evacuate", 200)
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?force=true", 200), `"clientsRemain":"us is evacuated"`)
		_, _, err := increment(t.Context(), via(d, "eu", "eu"), "orders", "a")
		failsWith(t, err, "ReadOnlyRegionException")
		call(t, d, "us", "POST /regions/us/resume", 200)
		d.Await("the clients to leave", func() bool { return assignments(t, d, "us") == "eu>us" })
		servedBy(t, via(d, "eu", "eu"), "orders", "us")
	})
}

func TestAHandoverThatCannotFinish(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		c := via(d, "eu", "eu")
		call(t, d, "eu", "POST /replication/orders/us/pause", 204)
		servedBy(t, c, "orders", "eu")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?to=us&timeout=4s", 504), "orders, from eu to us")
		if got, err := c.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: new("orders"), Key: key("probe")}); err != nil || counter(got.Item) != 1 {
			t.Fatalf("an eventually consistent read returned %v: %v", got, err)
		}
		_, err := read(t.Context(), c, "orders", "probe")
		failsWith(t, err, "ServiceUnavailable")

		// A write that is waiting goes on to the new successor.
		var write sync.WaitGroup
		write.Go(func() {
			if n, region, err := increment(t.Context(), c, "orders", "probe"); n != 2 || region != "ap" {
				t.Errorf("the counter is %d in %q: %v", n, region, err)
			}
		})
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?to=ap", 200), `"servedBy":"ap"`)
		write.Wait()
	})
}

func TestTheSuccessorIsOneThatHasTheWrites(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		call(t, d, "eu", "POST /replication/orders/ap/pause", 204)
		servedBy(t, via(d, "eu", "eu"), "orders", "eu")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?timeout=10s", 504), "from eu to ap")
		servedBy(t, via(d, "eu", "eu"), "orders", "us")
		call(t, d, "eu", "POST /replication/orders/ap/resume", 204)
		call(t, d, "eu", "POST /regions/eu/resume", 200)

		// But it is not one with fewer tables.
		d.At("eu").CreateTable("carts")
		d.At("eu").AddReplicas("carts", "ap")
		call(t, d, "eu", "POST /replication/orders/ap/pause", 204)
		servedBy(t, via(d, "eu", "eu"), "orders", "eu")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?timeout=10s", 504), "the clients of eu are waiting for ap")

		// A write whose client has given up is dropped.
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := increment(impatient, via(d, "eu", "eu"), "orders", "abandoned")
		failsWith(t, err, "deadline exceeded")
		call(t, d, "eu", "POST /replication/orders/ap/resume", 204)
		call(t, d, "eu", "GET /regions/eu/evacuation", 200)
		if n, err := read(t.Context(), via(d, "eu", "eu"), "orders", "abandoned"); n != 0 || err != nil {
			t.Errorf("the abandoned write has counted %d: %v", n, err)
		}
	})
}

func TestAnEvacuationOutlastsAPauseOfTheSuccessor(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		clients := startCounting(t, d, 200*time.Millisecond, "eu")
		d.Net.Stall("us-1", "eu-1", 2100*time.Millisecond)
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate?force=true", 200), `"servedBy":"us"`)
		clients.finish(d, "eu", "us")
	})
}

// A former server is asked about each token. Unless it knows one, it has no say.
func TestAFormerServerOnlyRepeatsTransactions(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		call(t, d, "us", "POST /replication/orders/eu/pause", 204)
		c := via(d, "us", "eu")
		must.Succeed(t, incrementBoth(t.Context(), c, "a", "first"))
		out, err := c.ExecuteTransaction(t.Context(), &dynamodb.ExecuteTransactionInput{
			TransactStatements: []types.ParameterizedStatement{{Statement: new("SELECT * FROM orders WHERE pk = 'a'")}},
		})
		if err != nil || counter(out.Responses[0].Item) != 1 {
			t.Fatalf("a transaction has read %v: %v", out, err)
		}
		d.Stop("eu")
		must.Succeed(t, incrementBoth(t.Context(), c, "a", "second"))
	})
}

func TestNoClientMovesWithoutAGlobalEndpoint(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		contains(t, call(t, d, "eu", "POST /regions/eu/takeover", 400), "use the endpoint of a region that is to take over")
		contains(t, call(t, d, "us", "POST /regions/ap/takeover", 400), "is not linked")
		contains(t, call(t, d, "us", "POST /regions/eu/takeover", 400), "routing-listen")
		if records := d.At("eu").Node().Catalog().State().Assignments; len(records) > 0 {
			t.Errorf("the catalog has %v", records)
		}
	})
}
