package quota

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node"
)

// askEvery is how often a node asks for the partitions that it does not hold, as for the sizes of tables.
const askEvery = 30 * time.Second

// streamSizes measures the stream records of member accounts. It belongs to one goroutine.
type streamSizes struct {
	asked time.Time
	// last has the previous sizes, which stand until a peer reports another.
	last map[partitionID]int64
}

// partitionID has the table's ID, because group IDs are per cluster.
type partitionID struct {
	table string
	group cluster.GroupID
}

// measure returns the bytes by member, including those of deleted tables and of partitions that have split.
func (s *streamSizes) measure(ctx context.Context, nodes []*node.Node) map[string]int64 {
	totals, sizes, due := map[string]int64{}, map[partitionID]int64{}, time.Since(s.asked) >= askEvery
	for _, n := range nodes {
		reports := sync.OnceValue(func() map[cluster.GroupID]*status.Peer {
			if !due {
				return nil
			}
			s.asked = time.Now()
			return mostAdvanced(n.StatusCollector.Region(ctx))
		})
		for _, t := range memberTables(n.Catalog().State()) {
			if len(t.Streams) == 0 {
				continue
			}
			for _, p := range t.AllPartitions() {
				id := partitionID{t.ID, p.Group}
				bytes := s.last[id]
				// A new peer has no configuration and no records until its snapshot arrives.
				if g, ok := n.Host().Group(p.Group); ok && g.Machine().Meta().ConfigIndex != 0 {
					bytes = g.Machine().Meta().EventBytes
				} else if peer := reports()[p.Group]; peer != nil {
					bytes = peer.Retained.StreamBytes
				}
				sizes[id] = bytes
				totals[t.Member()] += bytes
			}
		}
	}
	s.last = sizes
	return totals
}

func mostAdvanced(nodes []status.Node) map[cluster.GroupID]*status.Peer {
	best := map[cluster.GroupID]*status.Peer{}
	for _, n := range nodes {
		for i := range n.Peers {
			if p := &n.Peers[i]; best[p.Group] == nil || p.Applied > best[p.Group].Applied {
				best[p.Group] = p
			}
		}
	}
	return best
}
