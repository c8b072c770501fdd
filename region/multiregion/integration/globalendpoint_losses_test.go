package integration

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
)

// A region that was evacuated and stopped has given its writes only to its successor.
func TestClientsWaitForTheWritesOfAStoppedRegion(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		c := via(d, "ap", "eu")
		counts := func(want int, server string) {
			t.Helper()
			if n, region, err := increment(t.Context(), c, "orders", "a"); n != want || region != server {
				t.Fatalf("the counter is %d in %q, want %d in %s: %v", n, region, want, server, err)
			}
		}
		call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 200)
		call(t, d, "us", "POST /replication/orders/eu/pause", 204)
		counts(1, "us")
		call(t, d, "us", "POST /regions/us/evacuate?to=ap", 200)
		d.Stop("us")
		time.Sleep(5 * time.Second)
		contains(t, call(t, d, "eu", "POST /regions/eu/resume?timeout=5s", 504), "from us to eu")

		// An evacuation relays them.
		call(t, d, "ap", "POST /regions/ap/evacuate?to=eu", 200)
		counts(2, "eu")

		// A takeover gives them up.
		call(t, d, "ap", "POST /regions/ap/resume?timeout=5s", 504)
		contains(t, call(t, d, "eu", "POST /regions/us/takeover", 200), `"takenFrom":"us"`)
		call(t, d, "ap", "POST /regions/ap/resume", 200)
	})
}

// The signed region gets such a transaction, and must refuse it even before its fences follow the assignment.
func TestNoTransactionWritesToAMovedTableAtHome(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		distance(d, 70*time.Millisecond, "eu", "us")
		global(t, d, "us")
		d.At("eu").CreateTable("local")
		call(t, d, "eu", "POST /regions/eu/evacuate", 200)
		c, written := via(d, "eu", "eu"), atomic.Int64{}
		var writers sync.WaitGroup
		var done atomic.Bool
		writers.Go(func() {
			for i := 0; !done.Load(); i++ {
				time.Sleep(5 * time.Millisecond)
				in := &dynamodb.TransactWriteItemsInput{}
				for _, table := range []string{"orders", "local"} {
					in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{TableName: &table, Item: key(fmt.Sprint(i))}})
				}
				_, err := c.TransactWriteItems(t.Context(), in)
				if err == nil && d.At("us").Node().Catalog().State().Assignments["eu"].Server == "us" {
					written.Add(1)
				}
			}
		})
		call(t, d, "eu", "POST /regions/eu/resume", 200)
		done.Store(true)
		if writers.Wait(); written.Load() > 0 {
			t.Errorf("eu has run %d transactions while us served its clients", written.Load())
		}
	})
}

func TestAnEvacuatedRegionFindsAnotherReplicaOfAStrongTable(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		d.At("eu").CreateTable("strong")
		d.At("eu").MakeStrong("strong", "us", "ap")
		call(t, d, "eu", "POST /regions/eu/evacuate?to=us", 200)
		d.Stop("us")
		time.Sleep(15 * time.Second)
		servedBy(t, via(d, "eu", "eu"), "strong", "ap")
		servedBy(t, via(d, "eu", "us"), "strong", "ap")
	})
}

// Release 1.0.0 forwards a request to its signed region, and says nothing of the clients.
func TestARequestThatAnOlderRegionForwardsFollowsTheClients(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: oneNodeEach, Routing: true}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		call(t, d, "us", "POST /regions/eu/takeover?force=true", 200)
		older := must.Get(routing.NewForwarder(func(region string) routing.Link { return d.At("ap").Env().Replicator.Link(region) }, noop.NewMeterProvider(), slog.Default()))
		options := via(d, "ap", "eu").Options()
		options.HTTPClient = smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			r.RequestURI, r.RemoteAddr = "/", "192.0.2.1:1"
			older.ServeHTTP(w, r)
			return w.Result(), nil
		})
		servedBy(t, dynamodb.New(options), "orders", "us")
	})
}

func TestSTSAnswersForALostRegion(t *testing.T) {
	t.Parallel()
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true, Configure: withGuestUsers(t)}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		d.Stop("eu")
		time.Sleep(10 * time.Second)
		o := via(d, "us", "eu").Options()
		c := sts.New(sts.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, HTTPClient: o.HTTPClient, Credentials: o.Credentials, RetryMaxAttempts: 1})
		if _, err := c.GetCallerIdentity(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "Region eu is unavailable") {
			t.Errorf("before a takeover: %v", err)
		}
		call(t, d, "us", "POST /regions/eu/takeover?force=true", 200)
		contains(t, *must.Get(c.GetCallerIdentity(t.Context(), nil)).Arn, "user/key")
		// The identity store may differ between regions.
		users := iam.New(iam.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, HTTPClient: o.HTTPClient, Credentials: o.Credentials, RetryMaxAttempts: 1})
		if _, err := users.ListUsers(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "503") {
			t.Errorf("an IAM request for the lost region: %v", err)
		}
	})
}
