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
func (r *Pool) Attach(c *node.Config, strongCluster *catalog.StrongCluster) *Endpoint {
	self := Address{r.options.Regional.ID(), r.options.Region}.String()
	carrier := gossipTunnel{r, strongCluster.Name, self}
	e := &Endpoint{listener{name: address(self), conns: make(chan net.Conn)}, gossip.NewCarried(self, carrier)}
	e.listener.ctx, e.listener.close = context.WithCancel(context.Background())
	c.Listener, c.Address, c.Peers, c.ServerOptions = &e.listener, self, nil, nil
	c.Dial = func(ctx context.Context, to string) (net.Conn, error) { return r.dial(ctx, carrier.route(to)) }
	c.Gossip = &node.Gossip{Transport: e.gossip, Seeds: r.seeds(strongCluster, e.gossip)}
	return e
}

// anyNode is a gossip seed that a region resolves to one of its current nodes.
const anyNode cluster.NodeID = "*"

// seeds lists the gossip seeds of an embedded node. The initial members are for the bootstrap, and for
// regions whose version does not resolve anyNode.
func (r *Pool) seeds(strongCluster *catalog.StrongCluster, gossip *gossip.Carried) []string {
	var regions, initialMembers []string
	for _, region := range strongCluster.Regions {
		if generation.Recovered(strongCluster) && region != r.options.Region {
			continue
		}
		regions = append(regions, gossip.Seed(Address{anyNode, region}.String()))
		if initialMember := strongCluster.InitialMembers[region]; initialMember != "" && region != r.options.Region {
			initialMembers = append(initialMembers, gossip.Seed(Address{initialMember, region}.String()))
		}
	}
	if generation.Recovered(strongCluster) {
		// One common seed keeps the restarting nodes from forming separate pools.
		return append([]string{gossip.Seed(string(strongCluster.Recovery.Groups[cluster.CatalogGroup].Peers[0].Node))}, regions...)
	}
	if !strongCluster.Bootstrapped {
		return append(initialMembers, regions...)
	}
	return append(regions, initialMembers...)
}

// resolveSeed replaces this region's anyNode in a way: by this node if it has joined the cluster,
// and otherwise by a random one, so that retries reach a member.
func (r *Pool) resolveSeed(way *pb.Way, joined bool) {
	self := Address{r.options.Regional.ID(), r.options.Region}
	if way.GetTo() != (Address{anyNode, self.Region}).String() {
		return
	}
	way.To = self.String()
	if joined && way.From != way.To {
		return
	}
	others := slices.DeleteFunc(r.options.Regional.Catalog().State().NodeIDs(), func(id cluster.NodeID) bool {
		return Address{id, self.Region}.String() == way.From
	})
	if len(others) > 0 {
		way.To = Address{others[rand.IntN(len(others))], self.Region}.String()
	}
}

// gossipTunnel carries the gossip of one multi-region cluster.
type gossipTunnel struct {
	pool              *Pool
	clusterName, self string
}

const (
	// maxGossipInFlight bounds the packets of gossip that are on their way, which take gossipSendTimeout at most.
	maxGossipInFlight = 64
	gossipSendTimeout = 2 * time.Second
)

func (c gossipTunnel) route(to string) *pb.Way {
	return &pb.Way{Union: c.clusterName, From: c.self, To: to}
}

// SendPacket implements gossip.Carrier.
func (c gossipTunnel) SendPacket(to string, packet []byte) {
	r := c.pool
	select {
	case r.gossipSlots <- struct{}{}:
	default:
		return
	}
	if !r.run(func() {
		defer func() { <-r.gossipSlots }()
		ctx, cancel := context.WithTimeout(r.ctx, gossipSendTimeout)
		defer cancel()
		at, err := ParseAddress(to)
		if err != nil {
			return
		}
		if client, err := r.Client(at); err == nil {
			_, _ = client.Tell(ctx, &pb.Packet{Way: c.route(to), Data: packet})
		}
	}) {
		<-r.gossipSlots
	}
}

// Dial implements gossip.Carrier.
func (c gossipTunnel) Dial(ctx context.Context, to string) (net.Conn, error) {
	way := c.route(to)
	way.Gossip = true
	if c.pool.resolveSeed(way, false); way.To == c.self {
		return nil, net.ErrClosed // the region has no other node
	}
	return c.pool.dial(ctx, way)
}
