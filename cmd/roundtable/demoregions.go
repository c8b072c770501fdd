package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/tools/inprocess"
	"github.com/roundtabledb/roundtable/cmd/tools/tour"
	"github.com/roundtabledb/roundtable/cmd/tools/wan"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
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
	nodes  *inprocess.Deployment
	failed chan error
	fronts []*front
	// global balances the global endpoint over the nodes of all regions.
	global *front
	// secured is the certificates of each region's nodes, and gossipKey what all encrypt gossip with.
	secured   []tlsSettings
	gossipKey [32]byte
}

// place is a region and a node by number.
type place struct{ region, node int }

func (p place) name() string { return fmt.Sprintf("%s-%c", demoRegions[p.region], 'a'+p.node) }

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
	for i := range demoRegions {
		f, err := newFront(d.endpoint(i))
		if err != nil {
			return err
		}
		d.fronts = append(d.fronts, f)
	}
	var err error
	if d.global, err = newFront(d.globalEndpoint()); err != nil {
		return err
	}
	var places []place
	o := inprocess.Options{WAN: d.wan}
	for r, region := range demoRegions {
		for n := range demoNodes {
			at := place{r, n}
			places = append(places, at)
			o.Nodes = append(o.Nodes, inprocess.Node{Name: at.name(), Region: region, Peer: d.peerAddress(at), Gossip: d.gossipAddress(at)})
		}
	}
	if d.nodes, err = inprocess.New(o); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return errors.Join(loop.Map(places, func(at place) error { return d.startNode(ctx, at) })...)
}

// secure makes what nodes know each other by, as `roundtable cert` does. Clients need none of it.
func (d *demo) secure() error {
	rand.Read(d.gossipKey[:])
	authority, err := certs.OpenCA(d.data.dir, defaultDeployment)
	if err != nil {
		return err
	}
	for _, region := range demoRegions {
		files := certs.Files{CA: filepath.Join(d.data.dir, "ca.pem")}
		if files.Certificate, files.Key, err = authority.Issue(d.data.dir, region, defaultDeployment, nil, 365*24*time.Hour); err != nil {
			return err
		}
		d.secured = append(d.secured, tlsSettings{nodes: files})
	}
	return nil
}

// startNode starts a node and returns when it is ready.
func (d *demo) startNode(ctx context.Context, at place) error {
	api, global := d.fronts[at.region].backend(), d.global.backend()
	err := d.nodes.Start(ctx, at.name(), func(c *process.Config) error {
		c.API, c.Routing = api, global
		return d.configure(c, at)
	})
	if err != nil {
		return err
	}
	d.fronts[at.region].admit(at, api)
	d.global.admit(at, global)
	return nil
}

func (d *demo) configure(c *process.Config, at place) error {
	c.OperationsOnAPI, c.Console, c.ConsoleRouting, c.MetricHistory = true, true, true, true
	c.ObjectStore, c.Destinations, c.Logger = d.store, d.destinations, d.logger
	c.ConsoleURLs = map[string]string{}
	for _, r := range d.regions() {
		c.ConsoleURLs[r.Name] = r.Endpoint
	}
	n := &c.Node
	n.Zone = fmt.Sprintf("%s-zone-%d", n.Region, at.node+1)
	n.Dir = filepath.Join(d.data.dir, n.Region, string(rune('a'+at.node)))
	n.Gossip.Key, n.Fatal, n.Version = d.gossipKey[:], d.fail, version()
	// Nine nodes share this machine's memory and disk.
	n.MemoryBudget, n.LogSegmentBytes = 48<<20, 4<<20
	return d.secured[at.region].apply(c)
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
	d.fronts[at.region].dismiss(at)
	d.global.dismiss(at)
	return d.nodes.Stop(at.name())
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
	d.global.avoid(region, true)
	d.wan.Cut(region)
	return nil
}

// Heal connects a region again.
func (d *demo) Heal(_ context.Context, region string) error {
	d.wan.Heal(region)
	d.global.avoid(region, false)
	return nil
}

// close stops everything and removes the data.
func (d *demo) close() error {
	ended, end := context.WithCancel(context.Background())
	end()
	endAfter(ended, demoNodes*closeTimeout, d.logger)
	var err error
	if d.nodes != nil {
		err = d.nodes.Close()
	}
	for _, f := range d.fronts {
		f.close()
	}
	if d.global != nil {
		d.global.close()
	}
	if d.wan != nil {
		d.wan.Close()
	}
	return errors.Join(err, d.data.close())
}
