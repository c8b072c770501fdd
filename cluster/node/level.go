package node

import (
	"context"
	"math"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Level is the rules that this node writes entries by where it leads.
func (n *Node) Level() command.Level { return command.Level(n.writes.Load()) }

// noteRegion remembers what the catalog says of the region, on the disk first: a
// node that restarts meets others, and leads groups, before it knows the catalog.
func (n *Node) noteRegion(r catalog.Region) error {
	f := n.identity.read()
	if r.ID == "" || f.RegionID == r.ID && r.Level <= n.Level() {
		return nil
	}
	err := n.sameRegion(r)
	if err == nil {
		err = n.identity.update(func(f *facts) {
			if f.Recovering == r.ID {
				f.Recovering, f.Left, f.Founders, f.Addresses = "", r.LeftStores, nil, nil
			}
			f.RegionID, f.Level = r.ID, max(r.Level, f.Level)
		})
	}
	if err != nil {
		n.config.Fatal(err)
		return err
	}
	if r.Level > n.Level() {
		n.writes.Store(uint32(r.Level))
		n.logger.Info("cluster version raised; downgrade is no longer possible", "cluster_version", r.Level)
	}
	return nil
}

// sameRegion refuses a catalog of another region than the one that the node's disk
// belongs to.
func (n *Node) sameRegion(r catalog.Region) error {
	f := n.identity.read()
	id := f.RegionID
	if id == "" || r.ID == "" || id == r.ID || f.Recovering == r.ID {
		return nil
	}
	return storage.Validationf("the data directory of node %s belongs to an earlier region %s, whose id is %s: this one was founded anew, with the id %s, and takes the node only with an empty directory",
		n.config.ID, n.config.Region, id, r.ID)
}

// readsLevel refuses a node that could not follow the groups of a region.
func readsLevel(region string, id cluster.NodeID, written, read command.Level) error {
	if written <= read {
		return nil
	}
	return storage.Validationf("region %s writes entries by level %d, and the program of node %s reads up to level %d: give it the version that the region's other nodes run",
		region, written, id, read)
}

// raiseLevel lets the region's leaders write by the newest level that all of its
// nodes read, those included that are founding it and not on record yet.
func (n *Node) raiseLevel(ctx context.Context, s *catalog.State) error {
	if readByAll(s) <= s.Region.Level || !n.foundersRegistered(s) {
		return nil
	}
	return n.catalog.Update(ctx, func(t *catalog.Txn) error {
		r := t.State().Region
		if l := readByAll(t.State()); l > r.Level {
			r.Level = l
			t.PutRegion(&r)
		}
		return nil
	})
}

// readByAll is the newest level that all nodes on record read. Those that are down
// count: they come back and read what they missed.
func readByAll(s *catalog.State) command.Level {
	if len(s.Nodes) == 0 {
		return command.FirstLevel
	}
	lowest := command.Level(math.MaxUint8)
	for _, node := range s.Nodes {
		lowest = min(lowest, max(node.Level, command.FirstLevel))
	}
	return lowest
}
