package integration

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	smithy "github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

// asRetry makes a request look like an SDK's second attempt.
func asRetry(o *dynamodb.Options) {
	o.APIOptions = append(o.APIOptions, func(stack *smithy.Stack) error {
		return stack.Finalize.Insert(smithy.FinalizeMiddlewareFunc("attempt", func(ctx context.Context, in smithy.FinalizeInput, next smithy.FinalizeHandler) (smithy.FinalizeOutput, smithy.Metadata, error) {
			in.Request.(*smithyhttp.Request).Header.Set("Amz-Sdk-Request", "attempt=2; max=3")
			return next.HandleFinalize(ctx, in)
		}), "Signing", smithy.Before)
	})
}

func TestTakeover(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		d.At("eu").CreateTable("strong")
		d.At("eu").MakeStrong("strong", "us", "ap")
		d.At("us").CreateTable("local")
		c := via(d, "ap", "eu")
		must.Succeed(t, incrementBoth(t.Context(), c, "a", "before"))
		contains(t, call(t, d, "us", "POST /regions/eu/takeover", 409), "evacuate it instead")
		call(t, d, "us", "POST /replication/orders/wait", 200)

		d.Stop("eu")
		time.Sleep(15 * time.Second)
		servedBy(t, c, "strong", "ap")
		_, _, err := increment(t.Context(), c, "orders", "a")
		failsWith(t, err, "Region eu is unavailable")

		contains(t, call(t, d, "us", "POST /regions/eu/takeover", 200), `"table":"orders","source":"eu","state":"STALE"`)
		contains(t, call(t, d, "ap", "POST /regions/eu/takeover", 200), `"unchanged":true`)
		contains(t, call(t, d, "us", "GET /status", 200), "taken_over")
		servedBy(t, c, "orders", "us")
		servedBy(t, c, "strong", "us")
		_, err = read(t.Context(), c, "local", "a")
		failsWith(t, err, "Region eu is unavailable")
		failsWith(t, incrementBoth(t.Context(), c, "a", "before", asRetry), "may have been executed in region eu")
		must.Succeed(t, incrementBoth(t.Context(), c, "a", "after"))

		// The region returns without the second increment, and with its own record.
		call(t, d, "us", "POST /replication/orders/eu/pause", 204)
		d.Start("eu")
		if n, err := read(t.Context(), via(d, "eu", "eu"), "orders", "a"); n != 2 {
			t.Fatalf("through the returned region, the counter is %d: %v", n, err)
		}
		time.Sleep(70 * time.Second)
		contains(t, call(t, d, "eu", "POST /regions/eu/resume?timeout=5s", 504), "orders, from us to eu")
		servedBy(t, via(d, "eu", "eu"), "orders", "us")
		call(t, d, "us", "POST /replication/orders/eu/resume", 204)
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		if n, region, err := increment(t.Context(), c, "orders", "a"); n != 3 || region != "eu" {
			t.Fatalf("after the return, the counter is %d in %q: %v", n, region, err)
		}
	})
}

func TestAutomaticTakeover(t *testing.T) {
	t.Parallel()
	const delay = 20 * time.Second
	automatic := func(c *process.Config) { c.TakeoverAfter = delay }
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true, Configure: automatic}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		cut(d, "eu", "ap")
		time.Sleep(2 * delay)
		for region := range oneNodeEach {
			if got := assignments(t, d, region); got != "" {
				t.Fatalf("one cut link has made %s show %q", region, got)
			}
		}

		cut(d, "eu", "us")
		began := time.Now()
		time.Sleep(delay - 2*time.Second)
		// Requests that are waiting for the lost region go on in the new server, whatever their size.
		var waiting sync.WaitGroup
		for _, entry := range []string{"us", "ap"} {
			waiting.Go(func() {
				large := processtest.Item{"pk": processtest.S(entry), "text": processtest.S(strings.Repeat("x", 100_000))}
				if _, err := via(d, entry, "eu").PutItem(t.Context(), &dynamodb.PutItemInput{TableName: new("orders"), Item: large}); err != nil {
					t.Errorf("through %s: %v", entry, err)
				}
			})
		}
		servedBy(t, via(d, "us", "eu"), "orders", "ap")
		waiting.Wait()
		if took := time.Since(began); took < delay-time.Second || took > delay+10*time.Second {
			t.Errorf("the takeover took %v", took)
		}
		if got := assignments(t, d, "eu"); got != "" {
			t.Errorf("the isolated region shows %q", got)
		}
		_, _, err := increment(t.Context(), via(d, "eu", "eu"), "orders", "late")
		must.Succeed(t, err)

		d.Net.HealAll()
		d.Await("the isolated region to learn of the takeover", func() bool { return assignments(t, d, "eu") == "eu>ap" })
		call(t, d, "ap", "POST /replication/orders/wait", 200)
		clients := startCounting(t, d, 3*time.Second, "eu", "us")
		d.Await("the clients to return", func() bool { return assignments(t, d, "ap") == "" })
		clients.finish(d, "eu", "us", "ap")
		if n, err := read(t.Context(), d.At("ap").Client, "orders", "late"); n != 1 {
			t.Errorf("the late write has counted %d: %v", n, err)
		}
	})
}

func TestNoTakeoverWhileLinksComeBack(t *testing.T) {
	t.Parallel()
	automatic := func(c *process.Config) { c.TakeoverAfter = 10 * time.Second }
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true, Configure: automatic}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		cut(d, "eu", "us")
		cut(d, "eu", "ap")
		cut(d, "us", "ap")
		time.Sleep(30 * time.Second)
		d.Net.Heal("us-1", "ap-1")
		time.Sleep(6 * time.Second)
		d.Net.HealAll()
		time.Sleep(20 * time.Second)
		if got := assignments(t, d, "us"); got != "" {
			t.Errorf("the status shows %q", got)
		}
	})
}

func TestClientsDoNotReturnToAReadOnlyReplica(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		call(t, d, "us", "POST /regions/eu/takeover?force=true", 200)
		_, err := d.At("us").Client.TagResource(t.Context(), &dynamodb.TagResourceInput{
			ResourceArn: new("arn:aws:dynamodb:us:000000000000:table/orders"), Tags: []types.Tag{{Key: new(catalog.WriteRegionsTag), Value: new("us")}},
		})
		must.Succeed(t, err)
		time.Sleep(80 * time.Second)
		contains(t, call(t, d, "eu", "POST /regions/eu/resume", 200), `"clientsRemain":"us keeps them`)
		servedBy(t, via(d, "eu", "eu"), "orders", "us")
		contains(t, call(t, d, "eu", "POST /regions/eu/resume?force=true", 200), `"clientsFrom":"us"`)

		// A replica that has been read-only all along does not keep them away after an evacuation.
		d.At("eu").CreateTable("carts")
		d.At("eu").AddReplicas("carts", "us")
		contains(t, call(t, d, "eu", "POST /regions/eu/evacuate", 200), `"servedBy":"us"`)
		contains(t, call(t, d, "eu", "POST /regions/eu/resume", 200), `"clientsFrom":"us"`)
	})
}

func TestClientsReturnWhileAnEarlierRegionIsStillLost(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		d.Stop("eu")
		call(t, d, "us", "POST /regions/eu/takeover", 200)
		call(t, d, "ap", "POST /regions/us/takeover?force=true", 200)
		time.Sleep(5 * time.Second)
		contains(t, call(t, d, "us", "POST /regions/us/resume", 200), `"clientsFrom":"ap"`)
		servedBy(t, via(d, "us", "eu"), "orders", "ap")
	})
}

func TestTwoRegionsNeverTakeOverByThemselves(t *testing.T) {
	t.Parallel()
	automatic := func(c *process.Config) { c.TakeoverAfter = 10 * time.Second }
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true, Configure: automatic}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		cut(d, "eu", "us")
		time.Sleep(30 * time.Second)
		if got := assignments(t, d, "eu") + assignments(t, d, "us"); got != "" {
			t.Fatalf("the regions show %q", got)
		}
		// Operators on both sides take over. Once they meet, each region serves the other's clients until these return.
		call(t, d, "eu", "POST /regions/us/takeover", 200)
		call(t, d, "us", "POST /regions/eu/takeover", 200)
		d.Net.HealAll()
		time.Sleep(20 * time.Second)
		servedBy(t, via(d, "eu", "eu"), "orders", "us")
		d.Await("the clients to return", func() bool { return assignments(t, d, "eu")+assignments(t, d, "us") == "" })
	})
}
