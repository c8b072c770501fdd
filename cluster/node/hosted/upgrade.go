package hosted

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Upgrade is how far a region's upgrade has come.
type Upgrade struct {
	Region         string                 `json:"region"`
	ClusterVersion command.ClusterVersion `json:"clusterVersion"`
	// Held says that the cluster version does not rise until the upgrade is finalized.
	Held  bool          `json:"held"`
	Nodes []NodeRelease `json:"nodes"`
	// StrongClusters never get ahead of any of their regions.
	StrongClusters []ClusterVersion `json:"strongClusters,omitempty"`
}

// NodeRelease is the binary that a node runs.
type NodeRelease struct {
	ID      cluster.NodeID `json:"id"`
	Version string         `json:"version,omitempty"`
	// MaxClusterVersion is the last one recorded if the node is not reachable.
	MaxClusterVersion command.ClusterVersion `json:"maxClusterVersion"`
	Reachable         bool                   `json:"reachable"`
}

// ClusterVersion is the version of a multi-region cluster. It is 0 if this node has not joined that.
type ClusterVersion struct {
	Regions        []string               `json:"regions"`
	ClusterVersion command.ClusterVersion `json:"clusterVersion"`
}

// Upgrade asks the region's nodes for their releases. It needs a quorum of the catalog, because an
// operator relies on the hold that it reports.
func (l List) Upgrade(ctx context.Context) (Upgrade, error) {
	regional := l.regionalNode()
	if err := regional.Catalog().Refresh(ctx); err != nil {
		return Upgrade{}, err
	}
	s := regional.Catalog().State()
	u := Upgrade{Region: regional.Region(), ClusterVersion: s.Region.Level, Held: s.VersionHeld}
	for _, n := range regional.StatusCollector.RegionWithUsage(ctx) {
		u.Nodes = append(u.Nodes, NodeRelease{n.ID, n.Version, n.MaxClusterVersion, n.Reachable})
	}
	for _, c := range l[1:] {
		v := ClusterVersion{Regions: c.Regions()}
		if n := c.Node(); n != nil {
			v.ClusterVersion = n.Level()
		}
		u.StrongClusters = append(u.StrongClusters, v)
	}
	return u, nil
}
