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

// place is a node of a region. Its text, the node's name, @ and the region's, is the node's name
// and address in a union.
type place struct {
	node   cluster.NodeID
	region string
}

func (p place) String() string { return string(p.node) + "@" + p.region }

func placeOf(name string) (place, error) {
	at := strings.LastIndexByte(name, '@')
	if at <= 0 || at == len(name)-1 {
		return place{}, fmt.Errorf("invalid embedded node name %q: expected NODE@REGION", name)
	}
	return place{cluster.NodeID(name[:at]), name[at+1:]}, nil
}

// addressTimeout is how long one address of a region is tried.
const addressTimeout = 3 * time.Second

// roads lead from this node to the others of its region, and to other regions.
type roads struct {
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

func newRoads(o *Options) *roads {
	r := &roads{options: o}
	r.mu.conns = map[string]*grpc.ClientConn{}
	r.mu.dials = map[string]int{}
	return r
}

// to is the service that knows a node: its own, or that of any node of its region.
func (r *roads) to(p place) (pb.UnionClient, error) {
	if p.region != r.options.Region {
		return r.client("@"+p.region, func(ctx context.Context, _ string) (net.Conn, error) { return r.across(ctx, p.region) })
	}
	return r.client(p.String(), func(ctx context.Context, _ string) (net.Conn, error) {
		address, ok := r.options.Home.AddressOf(p.node)
		if !ok {
			return nil, fmt.Errorf("the address of node %s is unknown", p.node)
		}
		return r.options.Peers.Connect(ctx, "", func(ctx context.Context) (net.Conn, error) { return r.options.Like.Dial(ctx, address) })
	})
}

func (r *roads) client(name string, dial func(context.Context, string) (net.Conn, error)) (pb.UnionClient, error) {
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

// across connects to the first node of a region that answers.
func (r *roads) across(ctx context.Context, region string) (net.Conn, error) {
	addresses := r.options.Remotes[region]
	if len(addresses) == 0 {
		return nil, fmt.Errorf("region %q is not configured in --remotes", region)
	}
	var errs []error
	for range addresses {
		address := addresses[r.nextDial(region)%len(addresses)]
		trying, cancel := context.WithTimeout(ctx, addressTimeout)
		conn, err := r.options.Peers.Connect(trying, region, func(ctx context.Context) (net.Conn, error) { return r.options.Dial(ctx, region, address) })
		cancel()
		if err == nil {
			return r.watch(region, conn)
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// nextDial rotates through a region's addresses, so that a node that has just failed is tried last.
func (r *roads) nextDial(region string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.dials[region]++
	return r.mu.dials[region] - 1
}

func (r *roads) close() {
	r.mu.Lock()
	r.mu.closed = true
	conns := r.mu.conns
	r.mu.Unlock()
	for _, conn := range conns {
		_ = conn.Close()
	}
	r.watchers.Wait()
}
