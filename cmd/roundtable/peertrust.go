package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	insecurePeersFlag      = "insecure-peers"
	secondaryGossipKeyFlag = "gossip-secondary-key"
	// noGossipKey is the secondary key that accepts plaintext, while a region gets its first key.
	noGossipKey = "none"
)

// setGossipKeys validates the gossip key, and the one that a node also accepts during a rotation.
func setGossipKeys(g *node.Gossip, primary, secondary string) (err error) {
	if g.Key, err = parseGossipKey(primary); err != nil {
		return err
	}
	if g.AcceptPlaintext = secondary == noGossipKey; g.AcceptPlaintext {
		return nil
	}
	if g.SecondaryKey, err = parseGossipKey(secondary); err != nil {
		return fmt.Errorf("--%s has %d bytes, expected 16, 24 or 32", secondaryGossipKeyFlag, len(secondary))
	}
	return nil
}

// closedPorts are those on which a node admits nobody, because it could not authenticate members.
type closedPorts struct{ peer, gossip bool }

// closeOpenPorts keeps a node that checks credentials from admitting strangers as peers, which have full
// access. It refuses settings under which the node would have to admit somebody without proof.
func (s *serveSettings) closeOpenPorts(c *process.Config) (err error) {
	if s.credentials == "" || s.insecurePeers {
		return nil
	}
	g := c.Node.Gossip
	switch {
	case s.tls.mixed:
		return insecure("--tls-mixed admits nodes without a certificate", "remove it once all nodes have certificates")
	case g.AcceptPlaintext || len(g.Key) == 0 && len(g.SecondaryKey) > 0:
		return insecure("these gossip keys admit nodes without a key", "set --gossip-key without --"+secondaryGossipKeyFlag+" once all nodes know the key")
	}
	s.closed = closedPorts{peer: c.Node.Peers == nil, gossip: len(g.Key) == 0}
	seeded := slices.ContainsFunc(g.Seeds, func(seed string) bool { return seed != g.Advertise && seed != g.Bind })
	hasNodes := seeded || c.Node.Expect > 1 || c.Node.KnowsOtherNodes()
	if err := s.closed.check(hasNodes, len(c.Remotes)+len(c.InboundRemotes) > 0); err != nil {
		return err
	}
	if s.closed.gossip {
		g.Key = make([]byte, 32)
		rand.Read(g.Key)
	}
	if s.closed.peer {
		c.Node.Peers, err = certs.PrivatePeers(c.Node.Region, cmp.Or(c.Cluster, defaultDeployment), c.Logger)
	}
	return err
}

// callWithin is how soon a region's nodes call one that returns. They probe it once a second, and an attempt
// to connect takes up to three.
const callWithin = 4 * time.Second

// listenFirst returns node.Gossip.ListenFirst. It is set for a node that bootstraps alone, if others can have joined
// it. A node on a loopback address is taken for a test setup, unless it has itself as a seed, as with roundtable init.
func (s *serveSettings) listenFirst(c *node.Config) time.Duration {
	seeded := len(c.Gossip.Seeds) > 0
	alone := !c.Gossip.NoBootstrap && (c.Expect == 1 || c.Expect == 0 && !seeded)
	address, _ := netip.ParseAddrPort(c.Gossip.Advertise) // a name is not a loopback address
	if !alone || s.closed != (closedPorts{}) || !seeded && address.Addr().IsLoopback() {
		return 0
	}
	return callWithin
}

// checkStoredCatalog is checkCatalog for a node that has not started. A start can raise the cluster version, so a
// later refusal would leave the previous release unable to run the node too.
func (p closedPorts) checkStoredCatalog(n *node.Node) error {
	g, ok := n.Host().Group(cluster.CatalogGroup)
	if !ok || p == (closedPorts{}) {
		return nil
	}
	state, err := catalog.Read(g.Machine())
	if err != nil {
		return nil // the start reports or repairs a damaged catalog
	}
	return p.checkCatalog(state)
}

// checkCatalog finds the nodes and links that neither the settings nor the data directory's record show.
func (p closedPorts) checkCatalog(state *catalog.State) error {
	linked := false
	for _, l := range state.Links {
		linked = linked || !l.Unlinked
	}
	return p.check(len(state.Nodes) > 1, linked)
}

// check fails if other nodes or linked regions need a closed port.
func (p closedPorts) check(hasNodes, hasLinks bool) error {
	const setTLS = "set --tls-ca, --tls-cert and --tls-key (see roundtable cert --help)"
	switch {
	case hasNodes && p.peer && p.gossip:
		return insecure("the region has other nodes, and this node cannot tell them from strangers", setTLS+" and --gossip-key on all nodes")
	case hasNodes && p.gossip:
		return insecure("the region has other nodes, and this node cannot tell their gossip from a stranger's", "set the same --gossip-key on all nodes")
	case (hasNodes || hasLinks) && p.peer:
		return insecure("other nodes or regions connect to this node, and it cannot tell them from strangers", setTLS+" on all nodes")
	}
	return nil
}

func insecure(cause, remedy string) error {
	return errors.New(cause + ": " + remedy + ". Until then, or on a private network whose machines may all read and change every table, set --" +
		insecurePeersFlag + " or " + variable(insecurePeersFlag) + "=true. docs/operate/encryption.md shows how to secure a running region")
}

// describe tells the operator of a single node why no other node can join it.
func (p closedPorts) describe(logger *slog.Logger) {
	if p.peer || p.gossip {
		logger.Info("no other node can join; that needs --tls-ca, --tls-cert, --tls-key and --gossip-key, or --" + insecurePeersFlag)
	}
}
