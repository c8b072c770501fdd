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
	"github.com/roundtabledb/roundtable/cluster/certs"
	"github.com/roundtabledb/roundtable/cluster/node"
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
	Region string
	Home   *node.Node
	Peers  *certs.Peers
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
		conns  map[string]*grpc.ClientConn
		dials  map[string]int // attempts so far, by region
	}
}

// NewPool returns a pool whose tunnels end with ctx.
func NewPool(ctx context.Context, o Options) *Pool {
	r := &Pool{options: o, ctx: ctx, gossipSlots: make(chan struct{}, maxGossipInFlight)}
	r.mu.conns, r.mu.dials = map[string]*grpc.ClientConn{}, map[string]int{}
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

// Client returns a client that reaches a node: directly in this region, otherwise through any
// node of its region.
func (r *Pool) Client(p Address) (pb.UnionClient, error) {
	if p.Region != r.options.Region {
		return r.client("@"+p.Region, func(ctx context.Context, _ string) (net.Conn, error) { return r.dialRegion(ctx, p.Region) })
	}
	return r.client(p.String(), func(ctx context.Context, _ string) (net.Conn, error) {
		address, ok := r.options.Home.AddressOf(p.Node)
		if !ok {
			return nil, fmt.Errorf("the address of node %s is unknown", p.Node)
		}
		return r.options.Peers.Connect(ctx, "", func(ctx context.Context) (net.Conn, error) { return r.options.DialNode(ctx, address) })
	})
}

func (r *Pool) client(name string, dial func(context.Context, string) (net.Conn, error)) (pb.UnionClient, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return nil, net.ErrClosed
	}
	conn, ok := r.mu.conns[name]
	if !ok {
		var err error
		soon := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}, MinConnectTimeout: 3 * AddressTimeout}
		if conn, err = grpc.NewClient("passthrough:///"+name, append(link.DialOptions(dial), grpc.WithConnectParams(soon))...); err != nil {
			return nil, fmt.Errorf("union: %w", err)
		}
		r.mu.conns[name] = conn
	}
	return pb.NewUnionClient(conn), nil
}

// dialRegion connects to the first node of a region that answers.
func (r *Pool) dialRegion(ctx context.Context, region string) (net.Conn, error) {
	addresses := r.options.Addresses(region)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("region %s is not linked", region)
	}
	if l := r.options.Link(region); l != nil {
		introducing, cancel := context.WithTimeout(ctx, AddressTimeout)
		defer cancel()
		if err := l.Introduce(introducing); err != nil {
			return nil, err
		}
	}
	var errs []error
	for range addresses {
		address := addresses[r.nextDial(region)%len(addresses)]
		if !r.usable(region, address) {
			errs = append(errs, fmt.Errorf("the handshake with region %s at %s was refused", region, address))
			continue
		}
		trying, cancel := context.WithTimeout(ctx, AddressTimeout)
		conn, err := r.options.Peers.Connect(trying, region, func(ctx context.Context) (net.Conn, error) { return r.options.DialRegion(ctx, region, address) })
		cancel()
		if err == nil {
			return r.watch(region, address, conn)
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

// nextDial rotates through a region's addresses, so that a node that has just failed is tried last.
func (r *Pool) nextDial(region string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.dials[region]++
	return r.mu.dials[region] - 1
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
	for _, conn := range r.mu.conns { // the map no longer changes
		_ = conn.Close()
	}
	r.tasks.Wait()
}
