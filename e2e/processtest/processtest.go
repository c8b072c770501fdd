// Package processtest runs whole deployments inside a test, on virtual time and a simulated
// network or on real time and loopback ports, with an object store in memory.
package processtest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/cmd/tools/inprocess"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// The ports of every node.
const (
	peerPort       = ":1"
	apiPort        = ":2"
	operationsPort = ":3"
	routingPort    = ":4"
)

const anyPort = "127.0.0.1:0"

// Options describes a deployment.
type Options struct {
	// Regions maps each region to its number of nodes. The default is one node in "eu". The nodes
	// of "eu" are "eu-1", "eu-2" and so on.
	Regions map[string]int
	// Names replaces Regions for a test that names the nodes of each region itself.
	Names map[string][]string
	// Gossip lists the regions that run gossip even if they have only one node.
	Gossip []string
	// Partitions is the number of partitions of a new table, 2 by default.
	Partitions int
	// Durable gives the nodes data directories, so that they can restart. It is slower.
	Durable bool
	// Routing gives every node a routing endpoint, at its RoutingAddress.
	Routing bool
	// Loopback makes New use real ports, outside a synctest bubble. The API's port also serves
	// operations, and changes at each start. Gossip stays on Net, and Routing is not supported.
	Loopback bool
	// CheckClose fails the test if a node returns an error when it stops.
	CheckClose bool
	// Configure may change a node's configuration before each start.
	Configure func(*process.Config)
}

// T is the part of testing.T that a Deployment uses, so that TestMain can provide it too.
type T interface {
	Helper()
	Context() context.Context
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Output() io.Writer
	TempDir() string
	Cleanup(func())
}

// Deployment is a set of linked regions that share an object store with all buckets allowed.
type Deployment struct {
	Net   *simnet.Network
	Store *objstore.Memory
	// HTTP reaches the nodes from 127.0.0.1, as an account that can read their files. Stranger cannot.
	HTTP, Stranger *http.Client

	t        T
	opts     Options
	dir      string
	gossip   *memnet.Network
	nodes    map[string]*Node
	launcher *inprocess.Deployment
	// localKeys has an *opsguard.LocalKey for each OperationsURL.
	localKeys sync.Map
}

// Node is one process of a Deployment. Process changes when the node restarts.
type Node struct {
	*process.Process
	Name, Region string
	// URL is the API's endpoint, and OperationsURL that of the operations port.
	URL, OperationsURL string
	// Client signs with a dummy key and does not retry.
	Client *dynamodb.Client

	d *Deployment
	// member is the account of Client, or empty for the management account.
	member string
}

// Run starts a deployment in a synctest bubble, calls test, and stops the nodes. Set
// PROCESSTEST_LOG to a level such as info to see more than their errors.
func Run(t *testing.T, o Options, test func(*testing.T, *Deployment)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := newDeployment(t, o)
		defer d.close()
		d.StartAll()
		time.Sleep(5 * time.Second) // for the links between regions
		test(t, d)
	})
}

// New returns a deployment whose nodes have not started. They stop when the test ends. Without
// Options.Loopback, call it in a synctest bubble.
func New(t T, o Options) *Deployment {
	d := newDeployment(t, o)
	t.Cleanup(d.close)
	return d
}

func (o Options) names() map[string][]string {
	if o.Names != nil {
		return o.Names
	}
	if len(o.Regions) == 0 {
		o.Regions = map[string]int{"eu": 1}
	}
	names := map[string][]string{}
	for region, size := range o.Regions {
		for i := range size {
			names[region] = append(names[region], fmt.Sprintf("%s-%d", region, i+1))
		}
	}
	return names
}

func newDeployment(t T, o Options) *Deployment {
	o.Names = o.names()
	d := &Deployment{
		Net: simnet.New(1), Store: objstore.NewMemory(),
		t: t, opts: o, dir: t.TempDir(), nodes: map[string]*Node{},
	}
	d.gossip = memnet.New(d.Net.Link)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return d.Net.Dial(ctx, "127.0.0.1", address)
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dial}
	if o.Loopback {
		transport = &http.Transport{MaxIdleConnsPerHost: 32}
	}
	d.HTTP, d.Stranger = &http.Client{Transport: operatorTransport{transport, d}}, &http.Client{Transport: transport}
	var launch inprocess.Options
	if !o.Loopback {
		launch.Listen = d.Net.Listen
	}
	for subnet, region := range slices.Sorted(maps.Keys(o.Names)) {
		for i, name := range o.Names[region] {
			n, member := &Node{Name: name, Region: region, d: d}, inprocess.Node{Name: name, Region: region}
			if !o.Loopback {
				n.URL, n.OperationsURL, member.Peer = "http://"+name+apiPort, "http://"+name+operationsPort, name+peerPort
				n.Client = n.ClientAs("key", "secret")
			}
			if len(o.Names[region]) > 1 || slices.Contains(o.Gossip, region) {
				member.Gossip = fmt.Sprintf("10.0.%d.%d:7001", subnet, i+1)
			}
			d.nodes[name], launch.Nodes = n, append(launch.Nodes, member)
		}
	}
	var err error
	d.launcher, err = inprocess.New(launch)
	d.must(err)
	return d
}

func (d *Deployment) close() {
	d.HTTP.CloseIdleConnections()
	d.Stop(slices.Collect(maps.Keys(d.launcher.Processes()))...)
	if err := d.launcher.Close(); err != nil {
		d.t.Errorf("release the ports: %v", err)
	}
	if !d.opts.Loopback {
		time.Sleep(time.Minute) // memberlist's timers outlive it
	}
}

// NodesOf returns the names of a region's nodes.
func (d *Deployment) NodesOf(region string) []string { return slices.Clone(d.opts.Names[region]) }

// At returns the node of that name, or the first node of the region of that name.
func (d *Deployment) At(name string) *Node {
	d.t.Helper()
	n := d.nodes[name]
	if names := d.opts.Names[name]; n == nil && len(names) > 0 {
		n = d.nodes[names[0]]
	}
	if n == nil {
		d.t.Fatalf("there is no node or region %q", name)
	}
	return n
}

// Open assembles a node's process without starting it.
func (d *Deployment) Open(name string) (*process.Process, error) {
	d.t.Helper()
	n := d.At(name)
	p, err := d.launcher.Open(n.Name, n.configure)
	if err == nil {
		n.Process = p
		d.localKeys.Store(n.OperationsURL, p.LocalKey())
	}
	return p, err
}

// StartAll starts every node.
func (d *Deployment) StartAll() {
	d.t.Helper()
	d.Start(slices.Sorted(maps.Keys(d.nodes))...)
}

// Start starts nodes, and waits until they serve clients.
func (d *Deployment) Start(names ...string) {
	d.t.Helper()
	var starting sync.WaitGroup
	defer starting.Wait()
	for _, name := range names {
		p, err := d.Open(name)
		d.must(err)
		starting.Go(func() {
			ctx, cancel := context.WithTimeout(d.t.Context(), 2*time.Minute)
			defer cancel()
			if err := p.Start(ctx); err != nil {
				d.t.Errorf("start %s: %v", name, err)
			}
		})
	}
}

// Stop stops nodes and resets their connections.
func (d *Deployment) Stop(names ...string) {
	for _, name := range names {
		n := d.At(name)
		if err := d.launcher.Stop(n.Name); err != nil && d.opts.CheckClose {
			d.t.Errorf("close %s: %v", n.Name, err)
		}
		d.Net.Crash(n.Name)
	}
}

// Wipe stops nodes and deletes their data.
func (d *Deployment) Wipe(names ...string) {
	d.Stop(names...)
	for _, name := range names {
		d.must(os.RemoveAll(d.At(name).Dir()))
	}
}

// Await polls ok, and fails the test if it is still false after five minutes.
func (d *Deployment) Await(what string, ok func() bool) {
	d.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(20*time.Millisecond + time.Since(start)/16) {
		if time.Since(start) > 5*time.Minute {
			d.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (d *Deployment) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("%v", err)
	}
}

func (d *Deployment) listen(address string) net.Listener {
	if d.opts.Loopback {
		l, err := net.Listen("tcp", address)
		d.must(err)
		return l
	}
	l, err := d.Net.Listen(address)
	d.must(err)
	return l
}

func (d *Deployment) logger() *slog.Logger {
	var level slog.Level
	d.must(level.UnmarshalText([]byte(cmp.Or(os.Getenv("PROCESSTEST_LOG"), "error"))))
	return slog.New(slog.NewTextHandler(d.t.Output(), &slog.HandlerOptions{Level: level}))
}

func (n *Node) configure(c *process.Config) (err error) {
	d := n.d
	c.Node.Region = n.Region // a test may rename it
	c.ObjectStore, c.Logger = objstore.Config{Backend: d.Store, Buckets: []string{"*"}}, d.logger()
	c.Node.MemoryBudget, c.Node.LogSegmentBytes, c.Node.Partitions = 64<<20, 1<<20, cmp.Or(d.opts.Partitions, 2)
	c.Node.Fatal = func(err error) { d.t.Errorf("node %s failed: %v", n.Name, err) }
	// Other tests share the real CPU, so its load must not throttle this one.
	c.AdmissionControl, c.Tuning.CPUBusy = true, func() bool { return false }
	if c.Node.InMemory = !d.opts.Durable; d.opts.Durable {
		c.Node.Dir = n.Dir()
	}
	d.connect(n, c)
	if g := c.Node.Gossip; g != nil {
		g.Transport, err = d.gossip.Attach(n.Name, g.Bind)
		d.must(err)
	}
	if d.opts.Configure != nil {
		d.opts.Configure(c)
	}
	return nil
}

// connect gives a node its dialers, and its listeners for clients.
func (d *Deployment) connect(n *Node, c *process.Config) {
	if d.opts.Loopback {
		c.API, c.OperationsOnAPI = d.listen(anyPort), true
		n.URL = "http://" + c.API.Addr().String()
		n.OperationsURL, n.Client = n.URL, n.ClientAs("key", "secret")
		return
	}
	dial := d.Net.Dialer(n.Name)
	c.API, c.Operations, c.Node.Dial = d.listen(n.Name+apiPort), d.listen(n.Name+operationsPort), dial
	c.DialRemote = func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }
	if d.opts.Routing {
		c.Routing = d.listen(n.RoutingAddress())
	}
}

// Dir returns the data directory of a durable node.
func (n *Node) Dir() string { return filepath.Join(n.d.dir, n.Name) }

// RoutingAddress returns the host and port of the node's routing endpoint.
func (n *Node) RoutingAddress() string { return n.Name + routingPort }

// ClientAs returns a client that signs with an access key.
func (n *Node) ClientAs(id, secret string) *dynamodb.Client {
	return dynamodb.New(dynamodb.Options{
		Region: n.Region, BaseEndpoint: aws.String(n.URL), HTTPClient: n.d.HTTP, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(id, secret, ""),
	})
}

// Record returns a table's record in the node's catalog, or nil.
func (n *Node) Record(table string) *catalog.Table {
	return n.Node().Catalog().State().Tables[n.qualified(table)]
}
