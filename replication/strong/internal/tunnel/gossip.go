package tunnel

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/node"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
)

// Endpoint is an embedded node's end of the tunnels.
type Endpoint struct {
	listener listener
	gossip   *gossip.Carried
}

// Attach sets the address, listener, dialer and gossip of this process's node in a cluster.
func (r *Pool) Attach(c *node.Config, union *catalog.Union) *Endpoint {
	self := Address{r.options.Home.ID(), r.options.Region}.String()
	carrier := gossipTunnel{r, union.Name, self}
	e := &Endpoint{listener{name: address(self), conns: make(chan net.Conn)}, gossip.NewCarried(self, carrier)}
	e.listener.ctx, e.listener.close = context.WithCancel(context.Background())
	c.Listener, c.Address, c.Peers, c.ServerOptions = &e.listener, self, nil, nil
	c.Dial = func(ctx context.Context, to string) (net.Conn, error) { return r.dial(ctx, carrier.way(to)) }
	c.Gossip = &node.Gossip{Transport: e.gossip, Seeds: r.seeds(union, e.gossip)}
	return e
}

// anyNode is a gossip seed that a region resolves to one of its current nodes.
const anyNode cluster.NodeID = "*"

// seeds lists the gossip seeds of an embedded node. The founders are for the bootstrap, and for
// regions whose version does not resolve anyNode.
func (r *Pool) seeds(union *catalog.Union, gossip *gossip.Carried) []string {
	var regions, founders []string
	for _, region := range union.Regions {
		if generation.Recovered(union) && region != r.options.Region {
			continue
		}
		regions = append(regions, gossip.Seed(Address{anyNode, region}.String()))
		if founder := union.Founders[region]; founder != "" && region != r.options.Region {
			founders = append(founders, gossip.Seed(Address{founder, region}.String()))
		}
	}
	if generation.Recovered(union) {
		// One common seed keeps the restarting nodes from forming separate pools.
		return append([]string{gossip.Seed(string(union.Recovery.Groups[cluster.CatalogGroup].Peers[0].Node))}, regions...)
	}
	if !union.Founded {
		return append(founders, regions...)
	}
	return append(regions, founders...)
}

// resolveSeed replaces this region's anyNode in a way: by this node if it has joined the cluster,
// and otherwise by a random one, so that retries reach a member.
func (r *Pool) resolveSeed(way *pb.Way, joined bool) {
	self := Address{r.options.Home.ID(), r.options.Region}
	if way.GetTo() != (Address{anyNode, self.Region}).String() {
		return
	}
	way.To = self.String()
	if joined && way.From != way.To {
		return
	}
	others := slices.DeleteFunc(r.options.Home.Catalog().State().NodeIDs(), func(id cluster.NodeID) bool {
		return Address{id, self.Region}.String() == way.From
	})
	if len(others) > 0 {
		way.To = Address{others[rand.IntN(len(others))], self.Region}.String()
	}
}

// gossipTunnel carries the gossip of one multi-region cluster.
type gossipTunnel struct {
	pool        *Pool
	union, self string
}

const (
	// maxGossipInFlight bounds the packets of gossip that are on their way, which take tellTimeout at most.
	maxGossipInFlight = 64
	tellTimeout       = 2 * time.Second
)

func (c gossipTunnel) way(to string) *pb.Way { return &pb.Way{Union: c.union, From: c.self, To: to} }

// Tell implements gossip.Carrier.
func (c gossipTunnel) Tell(to string, packet []byte) {
	r := c.pool
	select {
	case r.gossipSlots <- struct{}{}:
	default:
		return
	}
	if !r.run(func() {
		defer func() { <-r.gossipSlots }()
		ctx, cancel := context.WithTimeout(r.ctx, tellTimeout)
		defer cancel()
		at, err := ParseAddress(to)
		if err != nil {
			return
		}
		if client, err := r.Client(at); err == nil {
			_, _ = client.Tell(ctx, &pb.Packet{Way: c.way(to), Data: packet})
		}
	}) {
		<-r.gossipSlots
	}
}

// Dial implements gossip.Carrier.
func (c gossipTunnel) Dial(ctx context.Context, to string) (net.Conn, error) {
	way := c.way(to)
	way.Gossip = true
	if c.pool.resolveSeed(way, false); way.To == c.self {
		return nil, net.ErrClosed // the region has no other node
	}
	return c.pool.dial(ctx, way)
}
