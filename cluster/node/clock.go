package node

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func (n assembler) wireClock() {
	n.time = &timekeeper{
		id: n.config.ID, region: n.config.Region, multiRegion: n.config.Lent, trustWall: n.config.Faults.TrustClock,
		wall: n.config.Now, catalogPeers: n.discovery.CatalogPeers, catalog: n.catalog, passedElsewhere: n.config.Passed,
	}
	n.clock = clock.New(clock.Options{
		Wall:   n.config.Now,
		Others: n.time.clockPeers,
		Vote:   n.time.voteOf,
		Poll: func(to cluster.NodeID, timeout time.Duration, done func([]byte, error)) {
			n.transport.Call(to, transport.Control, transport.ConfirmTerm, 0, nil, timeout, done)
		},
		Linked: n.time.linkedRegions,
		Stored: n.time.storedTime,
		Tuning: n.config.Clock,
		Logger: n.logger,
	})
	n.time.clock = n.clock
}

// RegionClock is the clock that replication compares with those of other regions.
func (n *Node) RegionClock() *clock.Clock { return n.clock }

// Now is the region's time, for timestamps that are stored or compared across machines. It is the
// Unix epoch while unknown, because only a timestamp in the future does lasting harm.
func (n *Node) Now() time.Time {
	now, err := n.time.stamp()
	if err != nil {
		return time.Unix(0, 0)
	}
	return now
}
