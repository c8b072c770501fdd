package integration

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func (w *world) denyScans(node, table string) {
	must.Get(w.At(node).Client.PutResourcePolicy(w.t.Context(), &dynamodb.PutResourcePolicyInput{
		ResourceArn: new("arn:aws:dynamodb:" + w.At(node).Region + ":000000000000:table/" + table),
		Policy:      policyOf(statement("Deny", "dynamodb:Scan", "*", `,"Principal":"*"`)),
	}))
}

func (w *world) scans(node, table string) string {
	return outcome(w.At(node).Client.Scan(w.t.Context(), &dynamodb.ScanInput{TableName: &table}))
}

// readsStatus returns the HTTP status of a signed request to the operations port.
func (w *world) readsStatus(node string, as aws.Credentials) string {
	n := w.At(node)
	request := must.Get(http.NewRequestWithContext(w.t.Context(), http.MethodGet, n.OperationsURL+"/status", nil))
	must.Succeed(w.t, v4.NewSigner().SignHTTP(w.t.Context(), as, request, fmt.Sprintf("%x", sha256.Sum256(nil)), "dynamodb", n.Region, time.Now()))
	response := must.Get(w.Stranger.Do(request))
	defer response.Body.Close()
	return fmt.Sprint(response.StatusCode)
}

// reconnectSoon keeps a region from the others for a while after it has begun to serve.
func (w *world) reconnectSoon(region string, start func(), others ...string) {
	for _, other := range others {
		w.separate(region, other)
	}
	start()
	time.AfterFunc(time.Second, w.Net.HealAll)
}

func TestRestoredRegionWaitsForItsUsersAndPolicies(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Partitions: 1}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		w.At("eu").AddReplicas("orders", "us")
		revoked, kept := w.addUser("eu", "app", allow("*")), w.addKey("eu", "app")
		restore := w.Snapshot("eu")
		w.want(w.scans("eu", "orders")+" "+w.readsStatus("eu", revoked), "ok 200")
		w.want(w.deleteKey("eu", "app", revoked), ok)
		w.denyScans("eu", "orders")
		time.Sleep(2 * time.Second)

		restore()
		w.reconnectSoon("eu", func() { w.Start("eu-1") }, "us")
		began := time.Now()
		var requests sync.WaitGroup
		requests.Go(func() { w.want(w.scans("eu", "orders"), denied) })
		requests.Go(func() { w.wantAt(revoked, unknown, "eu") })
		requests.Go(func() { w.want(w.readsStatus("eu", revoked), "403") })
		requests.Go(func() { w.wantAt(kept, ok, "eu") })
		if requests.Wait(); time.Since(began) > 4*time.Second {
			t.Errorf("the requests took %v", time.Since(began))
		}
	})
}

func TestRestoredRegionWaitsForThePolicyOfAStrongTable(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Durable: true, Partitions: 1}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		w.At("eu").MakeStrong("orders", "ap", "us")
		restore := w.Snapshot("eu")
		w.denyScans("eu", "orders")
		time.Sleep(10 * time.Second)
		restore()
		w.Start("eu-1")
		w.want(w.scans("eu", "orders"), denied)
	})
}

// The first node has stopped waiting long before the region can store what it learns.
func TestRestoredRegionWaitsAgainOnceItHasAQuorum(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}, Durable: true}, onlyAdmin, func(w *world) {
		revoked := w.addUser("eu-1", "app", allow("*"))
		restore := w.Snapshot("eu")
		w.want(w.deleteKey("eu-1", "app", revoked), ok)
		time.Sleep(2 * time.Second)
		restore()
		w.Start("eu-1")
		time.Sleep(time.Minute)
		w.reconnectSoon("eu", func() { w.Start("eu-2", "eu-3") }, "us")
		time.Sleep(500 * time.Millisecond)
		w.wantAt(revoked, unknown, "eu-2", "eu-1")
	})
}
