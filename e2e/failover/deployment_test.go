// Package failover_test pins the write latency and the failover time of strong tables. Whole
// processes run with default timeouts on virtual time, so the load of the machine has no effect.
package failover_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/member/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/dynamo"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/region/process"
)

const roundTrip = 40 * time.Millisecond

var regions = []string{"ap", "eu", "us"}

type host struct {
	name, region string
	process      *process.Process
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
	d := &deployment{t: t, net: simnet.New(1)}
	gossip := memnet.New(d.net.Link)
	sizes := []int{o.nodes, 1, 1}
	for i, region := range regions {
		for n := range sizes[i] {
			d.hosts = append(d.hosts, &host{name: fmt.Sprintf("10.0.%d.%d", i, n+1), region: region})
		}
	}
	var started sync.WaitGroup
	for _, h := range d.hosts {
		i := slices.Index(regions, h.region)
		transport, err := gossip.Attach(h.name, h.name+":7946")
		d.check(err)
		d.open(h, node.Config{Expect: sizes[i], Partitions: o.partitions, Gossip: &node.Gossip{
			Bind: h.name + ":7946", Advertise: h.name + ":7946", Transport: transport, Seeds: []string{fmt.Sprintf("10.0.%d.1:7946", i)},
		}})
		started.Go(func() {
			if err := h.process.Start(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	started.Wait()
	d.createTable(o.witness)
	return d
}

func (d *deployment) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *deployment) open(h *host, c node.Config) {
	remotes := map[string][]string{}
	for _, other := range d.hosts {
		if other.region != h.region {
			remotes[other.region] = append(remotes[other.region], other.name+":7000")
			d.net.SetDelay(h.name, other.name, roundTrip/2, 0)
		}
	}
	api, err := d.net.Listen(h.name + ":8000")
	d.check(err)
	c.Listener, err = d.net.Listen(h.name + ":7000")
	d.check(err)
	c.ID, c.Region, c.InMemory, c.MemoryBudget, c.Dial = cluster.NodeID(h.name), h.region, true, 32<<20, d.net.Dialer(h.name)
	c.Fatal = func(err error) { d.t.Errorf("%s failed: %v", h.name, err) }
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }
	h.process, err = process.New(process.Config{Node: c, API: api, Remotes: remotes, DialRemote: dial})
	d.check(err)
	h.endpoint = dynamo.Endpoint{
		URL: "http://" + h.name + ":8000", Region: h.region, Credentials: aws.Credentials{AccessKeyID: "key", SecretAccessKey: "secret"},
		Client: &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 64}},
	}
	d.t.Cleanup(func() {
		h.endpoint.Client.CloseIdleConnections()
		d.check(h.process.Close())
		if h == d.hosts[0] {
			time.Sleep(time.Minute) // gossip's timers must expire before virtual time stops
		}
	})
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
