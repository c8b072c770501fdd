// Package tunnel carries the connections and gossip of embedded nodes over gRPC. Regions reach
// each other only through their replication ports, so any node forwards traffic to the others in
// its region. The package knows nothing of tables.
package tunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/replication/link"
)

// Address identifies a node of a region. Its string form, NODE@REGION, is the name and
// address of its embedded nodes.
type Address struct {
	Node   cluster.NodeID
	Region string
}

func (p Address) String() string { return string(p.Node) + "@" + p.Region }

func ParseAddress(name string) (Address, error) {
	at := strings.LastIndexByte(name, '@')
	if at <= 0 || at == len(name)-1 {
		return Address{}, fmt.Errorf("invalid embedded node name %q: expected NODE@REGION", name)
	}
	return Address{cluster.NodeID(name[:at]), name[at+1:]}, nil
}

// AddressTimeout is how long one address of a region is tried.
const AddressTimeout = 3 * time.Second

// Options says how to reach other nodes. Only Peers may be nil, for plain text.
type Options struct {
	Region   string
	Regional *node.Node
	Peers    *certs.Peers
	// Addresses returns where the nodes of a linked region listen.
	Addresses  func(region string) []string
	DialRegion func(ctx context.Context, region, address string) (net.Conn, error)
	DialNode   func(ctx context.Context, address string) (net.Conn, error)
	// Link returns the link on which a region must have accepted this process, or nil.
	Link   func(region string) *link.Link
	Logger *slog.Logger
}

// Pool holds gRPC connections to the other nodes of this region and to remote regions, and owns
// the goroutines of their tunnels. It is safe for concurrent use.
type Pool struct {
	options Options
	ctx     context.Context
	tasks   sync.WaitGroup
	// gossipSlots limits the gossip packets in flight.
	gossipSlots chan struct{}

	mu struct {
		sync.Mutex
		closed bool
		routes map[Address]*route
	}
}

// NewPool returns a pool whose tunnels end with ctx.
func NewPool(ctx context.Context, o Options) *Pool {
	r := &Pool{options: o, ctx: ctx, gossipSlots: make(chan struct{}, maxGossipInFlight)}
	r.mu.routes = map[Address]*route{}
	return r
}

// run starts f in a goroutine that Close waits for. It returns false after Refuse.
func (r *Pool) run(f func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return false
	}
	r.tasks.Go(f)
	return true
}

// Client returns a client that reaches a node, or any node of a region. Each has its own connection,
// so that the failure of one node or link cuts off no other.
func (r *Pool) Client(p Address) (pb.UnionClient, error) {
	rt, err := r.route(p)
	if err != nil {
		return nil, err
	}
	return pb.NewUnionClient(rt.conn), nil
}

func (r *Pool) route(to Address) (*route, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return nil, net.ErrClosed
	}
	if rt := r.mu.routes[to]; rt != nil {
		return rt, nil
	}
	rt := &route{to: to}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		if to.Region == r.options.Region {
			return r.dialNode(ctx, rt)
		}
		return r.dialRegion(ctx, rt)
	}
	var err error
	soon := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}, MinConnectTimeout: 3 * AddressTimeout}
	if rt.conn, err = grpc.NewClient("passthrough:///"+to.String(), append(link.DialOptions(dial), grpc.WithConnectParams(soon), grpc.WithUnaryInterceptor(rt.countCall))...); err != nil {
		return nil, fmt.Errorf("union: %w", err)
	}
	r.mu.routes[to] = rt
	return rt, nil
}

// dialNode connects to another node of this region.
func (r *Pool) dialNode(ctx context.Context, rt *route) (net.Conn, error) {
	address, ok := r.options.Regional.AddressOf(rt.to.Node)
	if !ok {
		return nil, fmt.Errorf("the address of node %s is unknown", rt.to.Node)
	}
	return r.connect(ctx, rt, direct, func() bool { return true }, func(ctx context.Context) (net.Conn, error) { return r.options.DialNode(ctx, address) })
}

// dialRegion connects to a node of another region if its address is known, or else to the first of its nodes that
// responds.
func (r *Pool) dialRegion(ctx context.Context, rt *route) (net.Conn, error) {
	region := rt.to.Region
	addresses := r.options.Addresses(region)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("region %s is not linked", region)
	}
	own, known := "", false
	if l := r.options.Link(region); l != nil {
		introducing, cancel := context.WithTimeout(ctx, AddressTimeout)
		defer cancel()
		if err := l.Introduce(introducing); err != nil {
			return nil, err
		}
		own, known = l.AddressOf(string(rt.to.Node))
	}
	var errs []error
	for i := range addresses {
		address, k := own, direct
		if !known || i > 0 {
			// The addresses rotate, so that a node that has just failed is tried last.
			address, k = addresses[(rt.dials.Add(1)-1)%int64(len(addresses))], indirect
		}
		if !r.usable(region, address) {
			errs = append(errs, fmt.Errorf("the handshake with region %s at %s was refused", region, address))
			continue
		}
		conn, err := r.connect(ctx, rt, k, func() bool { return r.usable(region, address) },
			func(ctx context.Context) (net.Conn, error) { return r.options.DialRegion(ctx, region, address) })
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// usable reports whether an address is linked, and leads to a cluster that accepts this process as far as is known.
func (r *Pool) usable(region, address string) bool {
	l := r.options.Link(region)
	return slices.Contains(r.options.Addresses(region), address) && (l == nil || !l.Rejected() && !l.Foreign(address))
}

// Refuse makes new tunnels and calls fail. Open tunnels continue.
func (r *Pool) Refuse() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.closed = true
}

// Close closes the connections and waits for all goroutines.
func (r *Pool) Close() {
	r.Refuse()
	for _, rt := range r.mu.routes { // the map no longer changes
		_ = rt.conn.Close()
	}
	r.tasks.Wait()
}
