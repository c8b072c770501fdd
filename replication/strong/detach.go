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
func Detach(ctx context.Context, c node.Config, home *node.Node) error {
	for union := range generation.Records(home.Catalog().State()) {
		if union.Retired {
			continue
		}
		plan, err := planAlone(c, home, union)
		if err != nil {
			return fmt.Errorf("read multi-region cluster %s: %w", union.Name, err)
		}
		err = generation.Update(ctx, home.Catalog(), union.Name, func(now *catalog.Union) {
			now.Recovery, now.Founded, now.Aborting, now.Rejoining, now.Suspended = plan, true, false, false, false
			now.Founders = map[string]cluster.NodeID{home.Region(): home.ID()}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// planAlone plans a recovery from this node's copies. It creates the embedded node's directory if there is none.
func planAlone(c node.Config, home *node.Node, union *catalog.Union) (*catalog.Recovery, error) {
	disk, err := node.Inspect(node.Config{
		ID: cluster.NodeID(tunnel.Address{Node: home.ID(), Region: home.Region()}.String()), Region: union.Name, Lent: true,
		Dir: filepath.Join(c.Dir, datadir.EmbeddedDir, union.Name), Keys: c.Keys, Logger: c.Logger,
		MemoryBudget: embedded.MinMemory, LogSegmentBytes: c.LogSegmentBytes,
	})
	if err != nil {
		return nil, err
	}
	r := recovery{site: site{region: home.Region(), home: home}}
	_, plan := r.planRecovery(union, []*inventory{{Inventory: *disk, Tables: listTables(disk.Catalog, home.Region())}})
	return plan, nil
}
