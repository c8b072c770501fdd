package handshake

import (
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/version"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
)

// checkVersion refuses a node that could not read this one's entries, or could pass them to one that cannot.
// The refusal is final only once the region has left the node behind. Until then the outdated nodes may be
// the quorum, and one node that was upgraded by mistake must not stop them.
func (gate *Gate) checkVersion(s *catalog.State, g transport.Handshake) error {
	supported := command.ClusterVersion(g.ClusterVersion)
	switch {
	case supported < command.MinVersion && g.RegionID != "" && s.Region.ID != "" && g.RegionID != s.Region.ID:
		// It has reached this node by mistake, and may be needed in its own region.
		return fmt.Errorf("node %s belongs to another region: its region id is %s, ours is %s", g.Node, g.RegionID, s.Region.ID)
	case supported < command.MinVersion && (gate.opts.MultiRegion || s.Region.ID == "" || s.Region.Migrating):
		return fmt.Errorf("node %s runs a release before 1.0.0, which cannot work with the release of node %s: upgrade node %[1]s", g.Node, gate.opts.ID)
	case supported == command.MinVersion && gate.opts.MultiRegion && gate.opts.Identity.Read().Migrating():
		// 1.0.0 admits older releases, and a third region may still run one.
		return fmt.Errorf("node %s runs 1.0.0, but the cluster of strong tables is below version %d, so it waits for two regions to run the release of node %s",
			g.Node, command.MinVersion, gate.opts.ID)
	}
	return version.Check(gate.opts.Region, g.Node, s.Region.Level, supported)
}
