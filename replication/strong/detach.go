package strong

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
)

// Detach stores a recovery plan for each multi-region cluster of a node that node.Detach has opened
// with c. The next start applies the plans before any embedded node runs, and moves the tables into the region.
func Detach(ctx context.Context, c node.Config, regional *node.Node) error {
	for strongCluster := range generation.Records(regional.Catalog().State()) {
		if strongCluster.Retired {
			continue
		}
		plan, err := planLocalRecovery(c, regional, strongCluster)
		if err != nil {
			return fmt.Errorf("read multi-region cluster %s: %w", strongCluster.Name, err)
		}
		err = generation.Update(ctx, regional.Catalog(), strongCluster.Name, func(now *catalog.StrongCluster) {
			now.Recovery, now.Bootstrapped, now.Aborting, now.Rejoining, now.Suspended = plan, true, false, false, false
			now.InitialMembers = map[string]cluster.NodeID{regional.Region(): regional.ID()}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// planLocalRecovery plans a recovery from this node's copies. It creates the embedded node's directory if there is none.
func planLocalRecovery(c node.Config, regional *node.Node, strongCluster *catalog.StrongCluster) (*catalog.Recovery, error) {
	disk, err := node.Inspect(node.Config{
		ID: cluster.NodeID(tunnel.Address{Node: regional.ID(), Region: regional.Region()}.String()), Region: strongCluster.Name, Lent: true,
		Dir: filepath.Join(c.Dir, datadir.EmbeddedDir, strongCluster.Name), Keys: c.Keys, Logger: c.Logger,
		MemoryBudget: embedded.MinMemory, LogSegmentBytes: c.LogSegmentBytes,
	})
	if err != nil {
		return nil, err
	}
	r := recovery{site: site{region: regional.Region(), regional: regional}}
	_, plan := r.planRecovery(strongCluster, []*inventory{{Inventory: *disk, Tables: listTables(disk.Catalog, regional.Region())}})
	return plan, nil
}
