package local

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/wan"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Regions are the names of a deployment's regions, as far as it has that many.
var Regions = []string{"us-east-1", "eu-west-1", "ap-northeast-1"}

// Options says what a Deployment is made of.
type Options struct {
	// Binary is the program, and Folder where logs are, and data unless Dir says
	// otherwise. The folder must exist.
	Binary, Folder string
	// Regions and Nodes are how many regions there are, and nodes in each. The
	// defaults are 1 and 3.
	Regions, Nodes int
	// NodesIn overrides Nodes for the regions that it names.
	NodesIn map[string]int
	// Delay is how long bytes take from region to region, one way.
	Delay time.Duration
	// FaultInjection starts each node with an Injector: see Node.Try. The links between the nodes of a region can then
	// be cut, too.
	FaultInjection bool
	// GlobalEndpoint gives each node that port too.
	GlobalEndpoint bool
	// Credentials is a file of access keys. Without one everybody may call.
	Credentials string
	// Args are given to every node.
	Args []string
	// Dir makes the data directory of a node.
	Dir func(region, node string) string
}

func (o *Options) ensureDefaults() {
	if o.Regions == 0 {
		o.Regions = 1
	}
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	if o.Dir == nil {
		o.Dir = func(region, node string) string { return filepath.Join(o.Folder, region, node) }
	}
}

// Deployment is some regions of real nodes and the network between them.
type Deployment struct {
	Regions []*Region
	WAN     *wan.Network

	ports *Ports
	all   []*Node
}

// Region is one region of a Deployment.
type Region struct {
	Name  string
	Nodes []*Node
	// Endpoint is where clients reach it, and AccessKey and SecretKey what they sign
	// with. Without them they go to the nodes in turn, and sign with anything.
	Endpoint, AccessKey, SecretKey string
	// TLS is for an Endpoint with https. If it is nil, the system's CAs apply.
	// Without an Endpoint, it makes clients use https for the nodes.
	TLS *tls.Config
}

// New prepares a deployment in which nothing runs yet.
func New(o Options) (*Deployment, error) {
	o.ensureDefaults()
	ports, err := ClaimPorts()
	if err != nil {
		return nil, err
	}
	d := &Deployment{WAN: wan.New(o.Delay), ports: ports}
	if err := d.prepare(o); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *Deployment) prepare(o Options) error {
	logs := filepath.Join(o.Folder, "logs")
	if err := os.Mkdir(logs, 0o755); err != nil {
		return err
	}
	for _, name := range Regions[:o.Regions] {
		r := &Region{Name: name}
		for i := range cmp.Or(o.NodesIn[name], o.Nodes) {
			id := string(rune('a' + i))
			n := &Node{Region: name, ID: id, Dir: o.Dir(name, id), Binary: o.Binary, logs: logs}
			addresses := []*string{&n.API, &n.Operations, &n.Peer, &n.Gossip}
			if o.GlobalEndpoint {
				addresses = append(addresses, &n.GlobalEndpoint)
			}
			for _, at := range addresses {
				var err error
				if *at, err = d.ports.Address(); err != nil {
					return err
				}
			}
			r.Nodes = append(r.Nodes, n)
		}
		d.Regions = append(d.Regions, r)
		d.all = append(d.all, r.Nodes...)
	}
	for _, r := range d.Regions {
		for i, n := range r.Nodes {
			n.Args = n.arguments(r, i, o)
			if err := d.connect(n, o.FaultInjection); err != nil {
				return err
			}
		}
	}
	return nil
}

// arguments is the settings of a node, without its remotes.
func (n *Node) arguments(r *Region, i int, o Options) []string {
	args := []string{
		"--node-id", n.ID, "--region", n.Region, "--zone", fmt.Sprintf("zone-%d", i+1), "--data-dir", n.Dir,
		"--api-listen", n.API, "--ops-listen", n.Operations, "--peer-listen", n.Peer, "--gossip-listen", n.Gossip,
		"--memory-mb", "256", "--expect", fmt.Sprint(len(r.Nodes)),
		// More than the default: each node leads a part of a table.
		"--partitions", fmt.Sprint(len(r.Nodes)),
	}
	if len(r.Nodes) > 1 {
		var seeds []string
		for _, other := range r.Nodes {
			seeds = append(seeds, other.Gossip)
		}
		args = append(args, "--seeds", strings.Join(seeds, ","))
	}
	if o.GlobalEndpoint {
		args = append(args, "--routing-listen", n.GlobalEndpoint)
	}
	if o.Credentials != "" {
		args = append(args, "--credentials", o.Credentials)
		if len(r.Nodes) > 1 || o.Regions > 1 {
			args = append(args, "--insecure-peers") // the ports are on loopback
		}
	} else {
		args = append(args, "--any-credentials")
	}
	return append(args, o.Args...)
}

// connect starts proxies from a node to the nodes of other regions, and adds their addresses to its arguments. With
// faultInjection, it also proxies the connections and the gossip within the node's region.
func (d *Deployment) connect(from *Node, faultInjection bool) error {
	routes := map[string]string{}
	for _, to := range d.all {
		remote := to.Region != from.Region
		if to == from || !remote && !faultInjection {
			continue
		}
		at, err := d.proxy(from, to, to.Peer)
		if err != nil {
			return err
		}
		if remote {
			from.Args = append(from.Args, "--remotes", to.Region+"="+at)
			continue
		}
		routes[to.Peer] = at
		if at, err = d.proxy(from, to, to.Gossip); err != nil {
			return err
		}
		if routes[to.Gossip], err = d.WAN.ProxyPackets(from.Name(), to.Name(), at, to.Gossip); err != nil {
			return err
		}
	}
	if !faultInjection {
		return nil
	}
	from.conditions = Conditions{Routes: routes}
	from.trial = filepath.Join(from.logs, from.Region+"-"+from.ID+".trial")
	from.Args = append(from.Args, "--trial", from.trial)
	return from.conditions.Write(from.trial)
}

// proxy starts a proxy from a node to an address of another, and returns its listen address.
func (d *Deployment) proxy(from, to *Node, address string) (string, error) {
	at, err := d.ports.Address()
	if err != nil {
		return "", err
	}
	return d.WAN.Proxy(from.Name(), to.Name(), at, address)
}

// Start starts all nodes and returns when they are ready.
func (d *Deployment) Start(ctx context.Context) error { return Restart(ctx, d.all...) }

// Nodes is the nodes of all regions.
func (d *Deployment) Nodes() []*Node {
	var all []*Node
	for _, r := range d.Regions {
		all = append(all, r.Nodes...)
	}
	return all
}

// Processes is all that has run so far.
func (d *Deployment) Processes() []*Process {
	var all []*Process
	for _, n := range d.all {
		all = append(all, n.processes...)
	}
	return all
}

// Close kills all nodes and ends the network. Data and logs stay.
func (d *Deployment) Close() error {
	errs := []error{Kill(d.all...)}
	d.WAN.Close()
	return errors.Join(append(errs, d.ports.Close())...)
}

// Restart starts nodes that do not run and waits until all are ready.
func Restart(ctx context.Context, nodes ...*Node) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.Start())
	}
	return errors.Join(append(errs, each(nodes, func(n *Node) error { return n.Ready(ctx) }))...)
}

// Kill kills nodes at once, as a power cut would.
func Kill(nodes ...*Node) error {
	return each(nodes, func(n *Node) error {
		if p := n.Process(); p != nil {
			return p.Kill()
		}
		return nil
	})
}

// each does something with all nodes side by side.
func each(nodes []*Node, do func(*Node) error) error { return errors.Join(loop.Map(nodes, do)...) }

// Status is what a node of the region that runs says of it.
func (r *Region) Status(ctx context.Context) (status.Status, error) {
	err := fmt.Errorf("no node of region %s is running", r.Name)
	for _, n := range r.Nodes {
		if !n.Running() {
			continue
		}
		var s status.Status
		if s, err = n.Status(ctx); err == nil {
			return s, nil
		}
	}
	return status.Status{}, err
}

// Leader is the node that leads a table's first partition.
func (r *Region) Leader(ctx context.Context, table string) (*Node, error) {
	var leader *Node
	err := Until(ctx, "a leader of "+table+" in "+r.Name, func(ctx context.Context) (bool, error) {
		s, err := r.Status(ctx)
		if err != nil {
			return false, err
		}
		leader = r.node(leaderOf(s, table))
		return leader != nil, nil
	})
	return leader, err
}

func leaderOf(s status.Status, table string) cluster.NodeID {
	for _, t := range s.Tables {
		if t.Name == table && len(t.Partitions) > 0 {
			return t.Partitions[0].Leader
		}
	}
	return ""
}

func (r *Region) node(id cluster.NodeID) *Node {
	i := slices.IndexFunc(r.Nodes, func(n *Node) bool { return n.ID == string(id) })
	if i < 0 {
		return nil
	}
	return r.Nodes[i]
}
