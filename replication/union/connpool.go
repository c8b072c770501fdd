package union

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/roundtabledb/roundtable/cluster"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/replication/link"
)

// nodeAddress identifies a node of a region. Its string form, NODE@REGION, is the name and
// address of its embedded nodes.
type nodeAddress struct {
	node   cluster.NodeID
	region string
}

func (p nodeAddress) String() string { return string(p.node) + "@" + p.region }

func parseNodeAddress(name string) (nodeAddress, error) {
	at := strings.LastIndexByte(name, '@')
	if at <= 0 || at == len(name)-1 {
		return nodeAddress{}, fmt.Errorf("invalid embedded node name %q: expected NODE@REGION", name)
	}
	return nodeAddress{cluster.NodeID(name[:at]), name[at+1:]}, nil
}

// addressTimeout is how long one address of a region is tried.
const addressTimeout = 3 * time.Second

// connPool holds gRPC connections to the other nodes of this region and to remote regions.
type connPool struct {
	options *Options
	// watchers are the health checks of the connections to other regions.
	watchers sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool
		conns  map[string]*grpc.ClientConn
		dials  map[string]int // attempts so far, by region
	}
}

func newConnPool(o *Options) *connPool {
	r := &connPool{options: o}
	r.mu.conns = map[string]*grpc.ClientConn{}
	r.mu.dials = map[string]int{}
	return r
}

// clientFor returns a client that reaches a node: directly in this region, otherwise through any
// node of its region.
func (r *connPool) clientFor(p nodeAddress) (pb.UnionClient, error) {
	if p.region != r.options.Region {
		return r.client("@"+p.region, func(ctx context.Context, _ string) (net.Conn, error) { return r.dialRegion(ctx, p.region) })
	}
	return r.client(p.String(), func(ctx context.Context, _ string) (net.Conn, error) {
		address, ok := r.options.Home.AddressOf(p.node)
		if !ok {
			return nil, fmt.Errorf("the address of node %s is unknown", p.node)
		}
		return r.options.Peers.Connect(ctx, "", func(ctx context.Context) (net.Conn, error) { return r.options.Like.Dial(ctx, address) })
	})
}

func (r *connPool) client(name string, dial func(context.Context, string) (net.Conn, error)) (pb.UnionClient, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return nil, net.ErrClosed
	}
	conn, ok := r.mu.conns[name]
	if !ok {
		var err error
		soon := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}, MinConnectTimeout: 3 * addressTimeout}
		if conn, err = grpc.NewClient("passthrough:///"+name, append(link.DialOptions(dial), grpc.WithConnectParams(soon))...); err != nil {
			return nil, fmt.Errorf("union: %w", err)
		}
		r.mu.conns[name] = conn
	}
	return pb.NewUnionClient(conn), nil
}

// dialRegion connects to the first node of a region that answers.
func (r *connPool) dialRegion(ctx context.Context, region string) (net.Conn, error) {
	addresses := r.options.addresses(region)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("region %s is not linked", region)
	}
	var errs []error
	for range addresses {
		address := addresses[r.nextDial(region)%len(addresses)]
		trying, cancel := context.WithTimeout(ctx, addressTimeout)
		conn, err := r.options.Peers.Connect(trying, region, func(ctx context.Context) (net.Conn, error) { return r.options.Dial(ctx, region, address) })
		cancel()
		if err == nil {
			return r.watch(region, address, conn)
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// nextDial rotates through a region's addresses, so that a node that has just failed is tried last.
func (r *connPool) nextDial(region string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.dials[region]++
	return r.mu.dials[region] - 1
}

func (r *connPool) close() {
	r.mu.Lock()
	r.mu.closed = true
	conns := r.mu.conns
	r.mu.Unlock()
	for _, conn := range conns {
		_ = conn.Close()
	}
	r.watchers.Wait()
}
