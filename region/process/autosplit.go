package process

import (
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/monitoring/nodemetrics"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// addSplits adds the splits, hot keys and oversized partitions of all clusters.
func addSplits(s *regionstatus.Status, clusters hosted.List, statuses []status.Cluster) {
	for _, n := range clusters.Nodes() {
		s.Splits = append(s.Splits, nodemetrics.Splits(n.Catalog().State())...)
	}
	for _, c := range statuses {
		for i := range c.Nodes {
			found := &c.Nodes[i].AutoSplit
			s.HotKeys, s.Oversized = append(s.HotKeys, found.HotKeys...), append(s.Oversized, found.Oversized...)
			found.HotKeys, found.Oversized = nil, nil
		}
	}
}
