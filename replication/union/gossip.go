package union

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	pb "github.com/roundtabledb/roundtable/proto/union"
)

// anyNode is a gossip seed that a region resolves to one of its current nodes.
const anyNode cluster.NodeID = "*"

// seeds lists the gossip seeds of an embedded node. The founders are for the bootstrap, and for
// regions whose version does not resolve anyNode.
func (u *Unions) seeds(union *catalog.Union, l *embeddedNode) []string {
	var regions, founders []string
	for _, region := range union.Regions {
		if recovered(union) && region != u.options.Region {
			continue
		}
		regions = append(regions, l.gossip.Seed(nodeAddress{anyNode, region}.String()))
		if founder := union.Founders[region]; founder != "" && region != u.options.Region {
			founders = append(founders, l.gossip.Seed(nodeAddress{founder, region}.String()))
		}
	}
	if recovered(union) {
		// One common seed keeps the restarting nodes from forming separate pools.
		return append([]string{l.gossip.Seed(string(union.Recovery.Groups[cluster.CatalogGroup].Peers[0].Node))}, regions...)
	}
	if !union.Founded {
		return append(founders, regions...)
	}
	return append(regions, founders...)
}

// resolveSeed replaces this region's anyNode in a way: by this node if it has joined the cluster,
// and otherwise by a random one, so that retries reach a member.
func (u *Unions) resolveSeed(way *pb.Way) {
	self := nodeAddress{u.options.Home.ID(), u.options.Region}
	if way.GetTo() != (nodeAddress{anyNode, self.region}).String() {
		return
	}
	way.To = self.String()
	if l := u.running(way.Union); l != nil && l.ready.Load() && way.From != way.To {
		return
	}
	others := slices.DeleteFunc(u.options.Home.Catalog().State().NodeIDs(), func(id cluster.NodeID) bool {
		return nodeAddress{id, self.region}.String() == way.From
	})
	if len(others) > 0 {
		way.To = nodeAddress{others[rand.IntN(len(others))], self.region}.String()
	}
}

// gossipTunnel carries the gossip of one multi-region cluster.
type gossipTunnel struct {
	unions      *Unions
	union, self string
}

const (
	// maxGossipInFlight bounds the packets of gossip that are on their way, which take tellTimeout at most.
	maxGossipInFlight = 64
	tellTimeout       = 2 * time.Second
)

func (c gossipTunnel) way(to string) *pb.Way { return &pb.Way{Union: c.union, From: c.self, To: to} }

// Tell implements member.Carrier.
func (c gossipTunnel) Tell(to string, packet []byte) {
	u := c.unions
	select {
	case u.gossipSlots <- struct{}{}:
	default:
		return
	}
	if !u.run(func() {
		defer func() { <-u.gossipSlots }()
		ctx, cancel := context.WithTimeout(u.ctx, tellTimeout)
		defer cancel()
		at, err := parseNodeAddress(to)
		if err != nil {
			return
		}
		if client, err := u.pool.clientFor(at); err == nil {
			_, _ = client.Tell(ctx, &pb.Packet{Way: c.way(to), Data: packet})
		}
	}) {
		<-u.gossipSlots
	}
}

// Dial implements member.Carrier.
func (c gossipTunnel) Dial(ctx context.Context, to string) (net.Conn, error) {
	way := c.way(to)
	way.Gossip = true
	if c.unions.resolveSeed(way); way.To == c.self {
		return nil, net.ErrClosed // the region has no other node
	}
	return c.unions.dial(ctx, way)
}
