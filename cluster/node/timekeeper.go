package node

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/command"
)

// timekeeper connects the region's clock with a node's groups and tables.
type timekeeper struct {
	id                     cluster.NodeID
	region                 string
	multiRegion, trustWall bool
	wall                   func() time.Time
	passedElsewhere        func() (time.Time, string)
	catalogPeers           func() []cluster.PeerID
	catalog                *catalog.Catalog
	clock                  *clock.Clock
	host                   *host.Host
	// restarted says that the node had Raft groups when it was opened.
	restarted bool
}

// useHost precedes Clock.Run. The host opens after the clock, because its groups need the time.
func (k *timekeeper) useHost(h *host.Host) { k.host, k.restarted = h, len(h.Groups()) > 0 }

// clockPeers lists the other voters of this node's groups, so that every possible leader has
// compared clocks with it. A node without groups uses the catalog's peers. It reports false
// before bootstrap.
func (k *timekeeper) clockPeers() ([]cluster.NodeID, bool) {
	var voters []cluster.PeerID
	for _, g := range k.host.Groups() {
		members, err := g.Members()
		if err != nil {
			continue
		}
		for _, m := range members {
			if m.Voter {
				voters = append(voters, m.Peer)
			}
		}
	}
	if len(voters) == 0 {
		voters = k.catalogPeers()
	}
	nodes := map[cluster.NodeID]bool{}
	for _, peer := range voters {
		nodes[peer.Node] = true
	}
	delete(nodes, k.id)
	return slices.Sorted(maps.Keys(nodes)), len(voters) > 0
}

// voteOf gives each region one vote on the time of a multi-region cluster. Otherwise a region whose nodes
// all have the same wrong time could be the majority of this node's peers.
func (k *timekeeper) voteOf(id cluster.NodeID) string {
	if !k.multiRegion {
		return string(id)
	}
	if _, region, _ := strings.Cut(string(id), "@"); !strings.HasSuffix(string(k.id), "@"+region) {
		return region
	}
	return ""
}

// linkedRegions lists the regions that this one had met before the node restarted. It reports false
// until the catalog is loaded. A multi-region cluster compares the regions' clocks by itself.
func (k *timekeeper) linkedRegions() ([]string, bool) {
	if !k.restarted || k.multiRegion {
		return nil, true
	}
	state := k.catalog.State()
	return slices.Collect(maps.Keys(state.Remotes)), state.Region.ID != ""
}

// storedTime is the latest commit clock on this node. Unlike a partition clock, that follows the
// correction of a wrong time.
func (k *timekeeper) storedTime() time.Time {
	var millis int64
	for _, g := range k.host.Groups() {
		millis = max(millis, g.Machine().CommitClock())
	}
	return time.UnixMilli(millis)
}

// stamp is the time that entries get.
func (k *timekeeper) stamp() (time.Time, error) {
	if k.trustWall {
		return k.wall(), nil
	}
	return k.clock.Now()
}

// bestTime is the region's time or, while that is unknown, the node's.
func (k *timekeeper) bestTime() time.Time {
	if now, err := k.stamp(); err == nil {
		return now.Round(0)
	}
	return k.wall().Round(0)
}

// passed is the time up to which a table's items may expire.
func (k *timekeeper) passed(t *catalog.Table) (time.Time, string) {
	if k.passedElsewhere != nil {
		return k.passedElsewhere()
	}
	return k.clock.Passed(t.Global.Others(k.region))
}

func (k *timekeeper) report() status.ClockReport {
	r := status.ClockReport{Remotes: k.clock.Remotes(), TTLSuspended: map[string]string{}, VersionsAhead: map[string]time.Duration{}}
	now, err := k.clock.Now()
	if err != nil {
		return r
	}
	for name, t := range k.catalog.State().Tables {
		for _, p := range t.Partitions {
			g, ok := k.host.Group(p.Group)
			if !ok || !g.IsLeader() {
				continue
			}
			m := g.Machine().Meta()
			if ahead := time.UnixMilli(max(m.WallMillis, m.MaxTime.Millis())).Sub(now); ahead.Milliseconds() > command.FutureMillis {
				r.VersionsAhead[name] = max(r.VersionsAhead[name], ahead)
			}
			if t.Expires == "" {
				continue
			}
			if _, whyNot := k.passed(t); whyNot != "" {
				r.TTLSuspended[name] = whyNot
			}
		}
	}
	return r
}
