// Package failover_test pins the write latency and the failover time of strong tables. Whole
// processes run with default timeouts on virtual time, so the load of the machine has no effect.
package failover_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const roundTrip = 40 * time.Millisecond

var regions = []string{"ap", "eu", "us"}

type host struct {
	name, region string
	process      *processtest.Node
	endpoint     dynamo.Endpoint
}

// deployment is three regions that share the strong table "orders".
type deployment struct {
	t     *testing.T
	net   *simnet.Network
	hosts []*host
	// replicas are the hosts that serve the table: all but those of a witness.
	replicas []*host
}

type options struct {
	// nodes is the size of region "ap". The others have one node.
	nodes, partitions int
	// witness makes region "us" a witness.
	witness bool
}

func start(t *testing.T, o options) *deployment {
	all := processtest.New(t, processtest.Options{
		Regions: map[string]int{"ap": o.nodes, "eu": 1, "us": 1}, Gossip: regions, CheckClose: true,
		Configure: func(c *process.Config) {
			c.Node.Partitions, c.Node.MemoryBudget, c.ObjectStore = o.partitions, 32<<20, objstore.Config{}
		},
	})
	d := &deployment{t: t, net: all.Net}
	for _, region := range regions {
		remote := d.hosts
		for _, name := range all.NodesOf(region) {
			for _, other := range remote {
				d.net.SetDelay(name, other.name, roundTrip/2, 0)
				d.net.SetDelay(other.name, name, roundTrip/2, 0)
			}
			n := all.At(name)
			d.hosts = append(d.hosts, &host{name: name, region: region, process: n, endpoint: dynamo.Endpoint{
				URL: n.URL, Region: region, Client: all.HTTP, Credentials: aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"},
			}})
		}
	}
	all.StartAll()
	d.createTable(o.witness)
	return d
}

func (h *host) call(operation, body string) (string, error) {
	status, got, err := h.endpoint.Call(context.Background(), "DynamoDB_20120810."+operation, body)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s at %s: %d %s", operation, h.name, status, got)
	}
	return string(got), err
}

// until repeats a request until it succeeds with a response that contains want.
func (d *deployment) until(h *host, operation, body, want string) {
	d.t.Helper()
	for begin := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		got, err := h.call(operation, body)
		if err == nil && strings.Contains(got, want) {
			return
		}
		if time.Since(begin) > time.Minute {
			d.t.Fatalf("%s: %s, %v", operation, got, err)
		}
	}
}

func (d *deployment) createTable(witness bool) {
	d.until(d.hosts[0], "CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]}`, "")
	d.replicas = d.hosts
	updates := `"ReplicaUpdates":[{"Create":{"RegionName":"eu"}},{"Create":{"RegionName":"us"}}]`
	if witness {
		d.replicas = d.hosts[:len(d.hosts)-1]
		updates = `"ReplicaUpdates":[{"Create":{"RegionName":"eu"}}],"GlobalTableWitnessUpdates":[{"Create":{"RegionName":"us"}}]`
	}
	d.until(d.hosts[0], "UpdateTable", `{"TableName":"orders","MultiRegionConsistency":"STRONG",`+updates+`}`, "")
	for _, h := range d.replicas {
		d.until(h, "DescribeTable", `{"TableName":"orders"}`, `"TableStatus":"ACTIVE"`)
	}
	time.Sleep(5 * time.Second) // a witness hands over its leaders
}

// leader returns the host that leads the table's first partition.
func (d *deployment) leader() *host {
	id := d.hosts[0].process.Status(d.t.Context()).Tables[0].Partitions[0].Leader
	i := slices.IndexFunc(d.hosts, func(h *host) bool { return string(id) == h.name+"@"+h.region })
	if i < 0 {
		d.t.Fatalf("the leader is %q", id)
	}
	return d.hosts[i]
}

// isolate drops all traffic between a host and the others, and closes no connection.
func (d *deployment) isolate(lost *host) {
	for _, h := range d.hosts {
		if h != lost {
			d.net.Cut(lost.name, h.name)
		}
	}
}
