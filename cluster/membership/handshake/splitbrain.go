package handshake

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/storage"
)

// Nodes that first start without seeds each bootstrap their own region. Given seeds later, they
// would all report ready behind one load balancer, each with different data.

// duplicateTTL is how long an observation counts. Nodes retry their seeds every 30 seconds.
const duplicateTTL = 90 * time.Second

// duplicateRegions records regions with this region's name and cluster but a different id.
type duplicateRegions struct {
	mu   sync.Mutex
	seen map[string]observation // by the id of the region
}

type observation struct {
	text string
	at   time.Time
	// several says that the region has more than one node.
	several bool
}

// note records an ignored node.
func (d *duplicateRegions) note(m gossip.Meta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seen == nil {
		d.seen = map[string]observation{}
	}
	d.forget()
	d.seen[m.RegionID] = observation{fmt.Sprintf("node %s at %s in %.8s", m.NodeID, m.PeerAddr, m.RegionID), time.Now(), len(m.Catalog) > 1}
}

func (d *duplicateRegions) forget() {
	maps.DeleteFunc(d.seen, func(_ string, d observation) bool { return time.Since(d.at) > duplicateTTL })
}

// recent describes the recent observations, sorted, and reports whether one of those regions has several nodes.
func (d *duplicateRegions) recent() (all []string, several bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.forget()
	for _, d := range d.seen {
		all, several = append(all, d.text), several || d.several
	}
	slices.Sort(all)
	return all, several
}

// CheckSplitBrain returns an error while the region has fewer nodes than expected and a duplicate
// of it is gossiping. So it does for a single node that a larger duplicate contacts: that may be the
// first node of the duplicate, which has lost its disk while the others were down.
func (gate *Gate) CheckSplitBrain(s *catalog.State) error {
	complete := len(s.Nodes) >= gate.opts.Expect
	if complete && len(s.Nodes) > 1 {
		return nil
	}
	others, several := gate.duplicates.recent()
	if len(others) == 0 || complete && !several {
		return nil
	}
	return storage.Errorf(storage.Unavailable, "region %s was bootstrapped more than once (split brain): node %s is in %.8s, %s. "+
		"Keep one, copy the others' data into it, and restart their nodes with empty data directories",
		gate.opts.Region, gate.opts.ID, s.Region.ID, strings.Join(others, ", "))
}
