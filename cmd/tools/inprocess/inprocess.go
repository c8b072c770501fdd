// Package inprocess runs the nodes of linked regions inside this process, for the demo, the test kits and tests.
// Package local runs them as real processes.
//
// It owns the topology and the life cycle: peer addresses, remotes, gossip seeds, and which nodes run. The caller
// chooses all other settings, and must Close the deployment.
package inprocess

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/tools/wan"
	"github.com/roundtabledb/roundtable/region/process"
)

// Node describes one node of a deployment.
type Node struct {
	// Name is unique in the deployment, and is the default for the node's ID.
	Name, Region string
	// Peer is the node's address for other nodes. If it is empty, New picks a free loopback port.
	Peer string
	// Gossip is the node's gossip address, or empty if its region does not run gossip.
	Gossip string
}

// Options describes a deployment.
type Options struct {
	Nodes []Node
	// Listen opens a peer address. The default uses TCP.
	Listen func(address string) (net.Listener, error)
	// WAN carries the connections between regions, unless it is nil. The caller closes it after the deployment.
	WAN *wan.Network
}

// Deployment is a set of linked regions. Different nodes may be started and stopped concurrently.
type Deployment struct {
	opts Options

	mu sync.Mutex
	// reserved holds the ports that New has picked, until each node's first start.
	reserved  map[string]net.Listener
	processes map[string]*process.Process
}

// New returns a deployment in which nothing runs yet.
func New(o Options) (*Deployment, error) {
	if o.Listen == nil {
		o.Listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	o.Nodes = slices.Clone(o.Nodes)
	d := &Deployment{opts: o, reserved: map[string]net.Listener{}, processes: map[string]*process.Process{}}
	for i, n := range o.Nodes {
		if n.Peer != "" {
			continue
		}
		l, err := o.Listen("127.0.0.1:0")
		if err != nil {
			return nil, errors.Join(err, d.Close())
		}
		d.reserved[n.Name], d.opts.Nodes[i].Peer = l, l.Addr().String()
	}
	return d, nil
}

// Start is Open, and then waits until the node serves clients. A node that fails to start stays open until Stop or Close.
func (d *Deployment) Start(ctx context.Context, name string, configure func(*process.Config) error) error {
	p, err := d.Open(name, configure)
	if err != nil {
		return err
	}
	if err := p.Start(ctx); err != nil {
		if name == p.Node().Region() {
			return fmt.Errorf("start region %s: %w", name, err)
		}
		return fmt.Errorf("start node %s: %w", name, err)
	}
	return nil
}

// Open assembles a node without starting it. configure completes a configuration that has only the topology.
func (d *Deployment) Open(name string, configure func(*process.Config) error) (*process.Process, error) {
	i := slices.IndexFunc(d.opts.Nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no node %s", name)
	}
	peer, err := d.listen(d.opts.Nodes[i])
	if err != nil {
		return nil, err
	}
	c := d.topology(d.opts.Nodes[i], peer)
	if err := configure(&c); err != nil {
		return nil, errors.Join(err, peer.Close())
	}
	p, err := process.New(c) // closes the listeners if it fails
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.processes[name] = p
	return p, nil
}

func (d *Deployment) listen(n Node) (net.Listener, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l := d.reserved[n.Name]; l != nil {
		delete(d.reserved, n.Name)
		return l, nil
	}
	return d.opts.Listen(n.Peer)
}

// topology returns the settings with which a node finds the others.
func (d *Deployment) topology(n Node, peer net.Listener) process.Config {
	c := process.Config{
		Remotes: map[string][]string{},
		Node:    node.Config{ID: cluster.NodeID(n.Name), Region: n.Region, Listener: peer},
	}
	var seeds []string
	for _, other := range d.opts.Nodes {
		if other.Region == n.Region {
			c.Node.Expect++
			seeds = append(seeds, other.Gossip)
		} else {
			c.Remotes[other.Region] = append(c.Remotes[other.Region], other.Peer)
		}
	}
	if n.Gossip != "" {
		c.Node.Gossip = &node.Gossip{Bind: n.Gossip, Advertise: n.Gossip, Seeds: seeds}
	}
	if network := d.opts.WAN; network != nil {
		c.DialRemote = func(_ context.Context, to, address string) (net.Conn, error) {
			return network.Dial(n.Region, to, address), nil
		}
	}
	return c
}

// Process returns a node's process, or nil while it is stopped.
func (d *Deployment) Process(name string) *process.Process {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.processes[name]
}

// Processes returns those of all open nodes, by name.
func (d *Deployment) Processes() map[string]*process.Process {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.processes)
}

// Stop closes a node, if it is open, without notifying the others. It can start again at the same addresses.
func (d *Deployment) Stop(name string) error {
	d.mu.Lock()
	p := d.processes[name]
	delete(d.processes, name)
	d.mu.Unlock()
	if p == nil {
		return nil
	}
	return p.Close()
}

// Close stops all nodes concurrently, and releases the ports of those that have never started.
func (d *Deployment) Close() error {
	errs := loop.Map(slices.Collect(maps.Keys(d.Processes())), d.Stop)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.reserved {
		errs = append(errs, l.Close())
	}
	clear(d.reserved)
	return errors.Join(errs...)
}
