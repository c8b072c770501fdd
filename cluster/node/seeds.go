package node

import (
	"context"
	"net"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
)

// maxStoredSeeds bounds the gossip addresses in the identity file.
const maxStoredSeeds = 16

// useStoredSeeds lets a node without seeds find the others from a new address, where none would find it.
//
// It waits until they all run. A clone may have the fingerprints of its original, which could later form a
// quorum with a node that has missed the clone, and lose what the clone has acknowledged.
func (n *Node) useStoredSeeds(ctx context.Context) {
	if len(n.config.Gossip.Seeds) > 0 || n.MovedFrom() == "" || !n.location.Known() {
		return
	}
	f := n.identity.Read()
	stored := f.Seeds.For(f.RegionID, datadir.Fingerprints(os.DirFS("/"), n.config.Dir))
	var reported []string
	for retry := (loop.Backoff{Min: 250 * time.Millisecond, Max: 5 * time.Second}); len(stored) > 0 && n.MovedFrom() != ""; {
		silent := n.silentAddresses(ctx, f.Seeds.Peers)
		if len(silent) == 0 {
			n.logger.Info("the node is on the same machine as before, so it uses the last known gossip addresses as its seeds", "seeds", stored)
			n.members.Load().SetSeeds(stored)
			return
		}
		if !retry.Sleep(ctx) {
			return
		}
		if !slices.Equal(silent, reported) {
			reported = silent
			n.logger.Warn("without --seeds, the node rejoins from its new address only once all other nodes answer at their last addresses", "silent", silent)
		}
	}
}

// silentAddresses returns those that accept no connection.
func (n *Node) silentAddresses(ctx context.Context, addresses []string) []string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	dial := n.config.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	return slices.DeleteFunc(loop.Map(addresses, func(address string) string {
		conn, err := dial(ctx, address)
		if err != nil {
			return address
		}
		_ = conn.Close() // nothing was sent
		return ""
	}), func(address string) bool { return address == "" })
}

// acceptDirectory follows the node's registration, which makes this directory the node's.
func (n *Node) acceptDirectory() error {
	err := n.copyGuard.Accept()
	if err == nil && n.location.Known() && n.config.Gossip != nil {
		n.task(n.storeSeeds)
	}
	return err
}

// storeSeeds keeps the addresses of nodes that have stopped, because they may be the first to return.
func (n *Node) storeSeeds(ctx context.Context) {
	fingerprints := datadir.Fingerprints(os.DirFS("/"), n.config.Dir)
	for pause := time.Duration(0); loop.Sleep(ctx, pause); {
		pause = time.Second
		f, addresses := n.identity.Read(), n.members.Load().Addresses()
		var peers []string
		for id, known := range n.catalog.State().Nodes {
			if id != n.config.ID {
				peers = append(peers, known.Address)
			}
		}
		slices.Sort(peers)
		for _, known := range f.Seeds.For(f.RegionID, fingerprints) {
			if !slices.Contains(addresses, known) && len(addresses) < len(peers) {
				addresses = append(addresses, known)
			}
		}
		addresses = addresses[:min(len(addresses), maxStoredSeeds)]
		slices.Sort(addresses)
		next := datadir.Seeds{Addresses: addresses, Peers: peers, RegionID: f.RegionID, Fingerprints: fingerprints}
		if len(addresses) == 0 || reflect.DeepEqual(next, f.Seeds) {
			continue
		}
		if err := n.identity.Update(func(f *datadir.Record) { f.Seeds = next }); err != nil {
			n.logger.Warn("failed to store the gossip addresses of the other nodes; will retry", "error", err)
			pause = time.Minute
		}
	}
}
