package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/certs"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/tour"
	"github.com/roundtabledb/roundtable/cmd/wan"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/region/process"
)

// demo is three regions in one process.
type demo struct {
	once     bool
	port     int
	wanDelay time.Duration
	data     demoData
	logLevel string
	store    objstore.Config
	// destinations receive the changes of tables.
	destinations process.Destinations

	logger *slog.Logger
	wan    *wan.Network
	failed chan error
	fronts []*front
	// routing balances the routing endpoint over the nodes of routingRegion.
	routing *front
	// secured is the certificates of each region's nodes, and gossipKey what all encrypt gossip with.
	secured   []tlsSettings
	gossipKey [32]byte

	mu    sync.Mutex
	nodes map[place]*process.Process
}

// place is a region and a node by number.
type place struct{ region, node int }

var _ tour.Environment = (*demo)(nil)

// start starts all nodes of all regions.
func (d *demo) start(ctx context.Context) error {
	keepPrivate()
	if err := d.data.open(); err != nil {
		return err
	}
	if _, err := defaultStore(&d.store, d.data.dir); err != nil {
		return err
	}
	if err := d.secure(); err != nil {
		return err
	}
	d.wan = wan.New(d.wanDelay)
	d.failed = make(chan error, 1)
	d.nodes = map[place]*process.Process{}
	for i := range demoRegions {
		f, err := newFront(d.endpoint(i))
		if err != nil {
			return err
		}
		d.fronts = append(d.fronts, f)
	}
	var err error
	if d.routing, err = newFront(d.routingEndpoint()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	errs := make(chan error, len(demoRegions)*demoNodes)
	for r := range demoRegions {
		for n := range demoNodes {
			go func() { errs <- d.startNode(ctx, place{r, n}) }()
		}
	}
	var all []error
	for range cap(errs) {
		all = append(all, <-errs)
	}
	return errors.Join(all...)
}

// secure makes what nodes know each other by, as `roundtable cert` does. Clients need none of it.
func (d *demo) secure() error {
	rand.Read(d.gossipKey[:])
	authority, err := certs.OpenAuthority(d.data.dir, defaultDeployment)
	if err != nil {
		return err
	}
	for _, region := range demoRegions {
		files := certs.Files{Authority: filepath.Join(d.data.dir, "ca.pem")}
		if files.Certificate, files.Key, err = authority.Issue(d.data.dir, region, defaultDeployment, nil, 365*24*time.Hour); err != nil {
			return err
		}
		d.secured = append(d.secured, tlsSettings{nodes: files})
	}
	return nil
}

// startNode starts a node and returns when it is ready.
func (d *demo) startNode(ctx context.Context, at place) error {
	listener, err := net.Listen("tcp", d.peerAddress(at))
	if err != nil {
		return err
	}
	region := demoRegions[at.region]
	api := d.fronts[at.region].backend()
	c := process.Config{
		Remotes: map[string][]string{},
		DialRemote: func(_ context.Context, to, address string) (net.Conn, error) {
			return d.wan.Dial(region, to, address), nil
		},
		API:             api,
		OperationsOnAPI: true,
		Console:         true,
		ConsoleRouting:  true,
		ConsoleURLs:     map[string]string{},
		MetricHistory:   true,
		ObjectStore:     d.store,
		Destinations:    d.destinations,
		Logger:          d.logger,
		Node: node.Config{
			ID:     cluster.NodeID(fmt.Sprintf("%s-%c", region, 'a'+at.node)),
			Region: region,
			Zone:   fmt.Sprintf("%s-zone-%d", region, at.node+1),
			Dir:    filepath.Join(d.data.dir, region, string(rune('a'+at.node))),
			// Nine nodes share this machine's memory and disk.
			MemoryBudget:    48 << 20,
			LogSegmentBytes: 4 << 20,
			Listener:        listener,
			Expect:          demoNodes,
			Gossip:          &node.Gossip{Bind: d.gossipAddress(at), Advertise: d.gossipAddress(at), Key: d.gossipKey[:]},
			Fatal:           d.fail,
		},
	}
	for n := range demoNodes {
		c.Node.Gossip.Seeds = append(c.Node.Gossip.Seeds, d.gossipAddress(place{at.region, n}))
	}
	for r, name := range demoRegions {
		c.ConsoleURLs[name] = "http://" + d.endpoint(r)
		for n := range demoNodes {
			if r != at.region {
				c.Remotes[name] = append(c.Remotes[name], d.peerAddress(place{r, n}))
			}
		}
	}
	var routing *backend
	if at.region == routingRegion {
		routing = d.routing.backend()
		c.Routing = routing
	}
	if err := d.secured[at.region].apply(&c); err != nil {
		return errors.Join(err, listener.Close())
	}
	p, err := newProcess(c)
	if err != nil {
		return err
	}
	d.mu.Lock()
	d.nodes[at] = p
	d.mu.Unlock()
	if err := p.Start(ctx); err != nil {
		return fmt.Errorf("start node %s: %w", c.Node.ID, err)
	}
	d.fronts[at.region].admit(at.node, api)
	if routing != nil {
		d.routing.admit(at.node, routing)
	}
	return nil
}

func (d *demo) fail(err error) {
	select {
	case d.failed <- err:
		d.logger.Error("a node has failed", "error", err) // a shutdown that times out returns no error
	default:
	}
}

// victim is the node that the tour stops: the last of the region.
func victim(region string) (place, error) {
	i := slices.Index(demoRegions, region)
	if i < 0 {
		return place{}, fmt.Errorf("there is no region %s", region)
	}
	return place{i, demoNodes - 1}, nil
}

// StopNode closes a node without a word to the others.
func (d *demo) StopNode(_ context.Context, region string) error {
	at, err := victim(region)
	if err != nil {
		return err
	}
	d.mu.Lock()
	p := d.nodes[at]
	delete(d.nodes, at)
	d.mu.Unlock()
	d.fronts[at.region].dismiss(at.node)
	if at.region == routingRegion {
		d.routing.dismiss(at.node)
	}
	return p.Close()
}

// StartNode starts it again.
func (d *demo) StartNode(ctx context.Context, region string) error {
	at, err := victim(region)
	if err != nil {
		return err
	}
	return d.startNode(ctx, at)
}

// Cut separates the region from the others.
func (d *demo) Cut(_ context.Context, region string) error {
	d.wan.Cut(region)
	return nil
}

// Heal connects a region again.
func (d *demo) Heal(_ context.Context, region string) error {
	d.wan.Heal(region)
	return nil
}

// close stops everything and removes the data.
func (d *demo) close() error {
	ended, end := context.WithCancel(context.Background())
	end()
	endAfter(ended, demoNodes*closeTimeout, d.logger)
	d.mu.Lock()
	nodes := d.nodes
	d.nodes = nil
	d.mu.Unlock()
	all := duty.Map(slices.Collect(maps.Values(nodes)), (*process.Process).Close)
	for _, f := range d.fronts {
		f.close()
	}
	if d.routing != nil {
		d.routing.close()
	}
	if d.wan != nil {
		d.wan.Close()
	}
	return errors.Join(append(all, d.data.close())...)
}
