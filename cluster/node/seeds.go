package node

import (
	"context"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/internal/datadir"
)

// maxStoredSeeds bounds the gossip addresses in the identity file.
const maxStoredSeeds = 16

// seeds returns the configured seeds. A node that has none uses the stored ones at a new address, where no
// other node would find it.
func (n *Node) seeds() []string {
	if configured := n.config.Gossip.Seeds; len(configured) > 0 || n.MovedFrom() == "" || !n.location.Known() {
		return configured
	}
	f := n.identity.Read()
	stored := f.Seeds.For(f.RegionID, datadir.Fingerprints(os.DirFS("/"), n.config.Dir))
	if len(stored) > 0 {
		n.logger.Info("the data directory has not been copied, so the node uses the last known gossip addresses as its seeds", "seeds", stored)
	}
	return stored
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
	for pause := time.Duration(0); duty.Sleep(ctx, pause); {
		pause = time.Second
		f, addresses := n.identity.Read(), n.members.Load().Addresses()
		for _, known := range f.Seeds.For(f.RegionID, fingerprints) {
			if !slices.Contains(addresses, known) && len(addresses) < len(n.catalog.State().Nodes)-1 {
				addresses = append(addresses, known)
			}
		}
		addresses = addresses[:min(len(addresses), maxStoredSeeds)]
		slices.Sort(addresses)
		next := datadir.Seeds{Addresses: addresses, RegionID: f.RegionID, Fingerprints: fingerprints}
		if len(addresses) == 0 || reflect.DeepEqual(next, f.Seeds) {
			continue
		}
		if err := n.identity.Update(func(f *datadir.Record) { f.Seeds = next }); err != nil {
			n.logger.Warn("failed to store the gossip addresses of the other nodes; will retry", "error", err)
			pause = time.Minute
		}
	}
}
