package strong

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
)

// An empty cluster retires by a change of its own catalog, which orders that against the entry of
// a table. Each region then replaces its record with a tombstone. A region that missed the
// decision learns it from a reply to Join.
//
// Without a quorum nothing can be decided. A region that does not need such a cluster suspends it
// instead. To the others that looks like a crash, so it is safe whatever they have done meanwhile.

const (
	// clusterSyncInterval is how often regions exchange the state of a bootstrapped cluster.
	clusterSyncInterval = 5 * time.Second
	// idleTimeout is how long a cluster is unneeded before it is retired or suspended.
	idleTimeout = 10 * time.Second
)

// tablesIn lists the region's tables that refer to a cluster.
func tablesIn(s *catalog.State, name string) (tables []*catalog.Table) {
	for _, t := range s.Tables {
		if t.Strong != nil && t.Strong.Cluster == name {
			tables = append(tables, t)
		}
	}
	return tables
}

// established is false for a table whose conversion is still pending in its region of origin.
func established(t *catalog.Table) bool { return !converting(t) }

// stopwatch measures for how long a condition has held.
type stopwatch struct{ since time.Time }

func (w *stopwatch) held(condition bool, d time.Duration) bool {
	if !condition {
		w.since = time.Time{}
	} else if w.since.IsZero() {
		w.since = time.Now()
	}
	return condition && time.Since(w.since) >= d
}

// observation is what manage remembers of a cluster between reviews.
type observation struct {
	syncedAt                 time.Time
	stalled, empty, isolated stopwatch
}

// manage drives the bootstrap, suspension and retirement of the region's clusters.
func (m *membership) manage(ctx context.Context, resolveOrphan func(context.Context, *catalog.Table) error) {
	observed := map[string]*observation{}
	for range loop.Wakeups(ctx, pollInterval, m.regional.Catalog().Changed) {
		s := m.state()
		maps.DeleteFunc(observed, func(name string, _ *observation) bool { return !m.manages(generation.Record(s, name)) })
		for strongCluster := range generation.Records(s) {
			if !m.manages(strongCluster) {
				continue
			}
			if observed[strongCluster.Name] == nil {
				observed[strongCluster.Name] = new(observation)
			}
			m.attempt(ctx, strongCluster.Name, func(ctx context.Context) error { return m.review(ctx, strongCluster, observed[strongCluster.Name]) })
		}
		if len(s.InactiveUnions) > 0 && m.coordinator() {
			for _, t := range s.Tables {
				if t.Strong != nil && t.Status != catalog.Deleting && generation.IsRetired(s, t.Strong.Cluster) {
					m.attempt(ctx, t.Strong.Cluster, func(ctx context.Context) error { return resolveOrphan(ctx, t) })
				}
			}
		}
	}
}

// manages reports whether this node reviews a cluster. Besides the coordinator, the node with a
// peer of the cluster's catalog does: after a restart without a quorum, no other can read it.
func (m *membership) manages(strongCluster *catalog.StrongCluster) bool {
	if strongCluster == nil || strongCluster.Retired {
		return false
	}
	if l := m.nodes.Running(strongCluster.Name); l != nil {
		if _, ok := l.Host().Group(cluster.CatalogGroup); ok {
			return true
		}
	}
	return m.coordinator()
}

func (m *membership) attempt(ctx context.Context, name string, job func(context.Context) error) {
	bounded, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	if err := job(bounded); err != nil && !errors.Is(err, errRetired) && ctx.Err() == nil {
		m.logger.Warn("failed to update a multi-region cluster; retrying", "cluster", name, "error", err)
	}
}

// review takes the next step in the life cycle of a cluster.
func (m *membership) review(ctx context.Context, strongCluster *catalog.StrongCluster, o *observation) error {
	l := m.nodes.Running(strongCluster.Name)
	if l != nil && l.Catalog().State().Region.Retired {
		return m.recordRetired(ctx, strongCluster.Name, false)
	}
	if (strongCluster.Bootstrapped || strongCluster.Suspended) && time.Since(o.syncedAt) < clusterSyncInterval {
		return nil
	}
	o.syncedAt = time.Now()
	var replies joinReplies
	if !generation.Recovered(strongCluster) {
		var err error
		if replies, err = m.syncClusterState(ctx, strongCluster); err != nil {
			return err
		}
	}
	s := m.state()
	tables := tablesIn(s, strongCluster.Name)
	partners := 1 // that make a quorum possible
	if !strongCluster.Bootstrapped || strongCluster.Rejoining {
		partners = generation.Regions - 1
	}
	quorum := generation.Recovered(strongCluster) || replies.replied-replies.rejoining >= partners
	unused := len(tables) == 0 && replies.unused == replies.replied
	stalled := o.stalled.held(quorum && !strongCluster.Bootstrapped, bootstrapTimeout)
	empty := o.empty.held(quorum && unused && l.Joined() && retirable(l.Catalog().State()), idleTimeout)
	isolated := o.isolated.held(!quorum && !slices.ContainsFunc(tables, established) && m.dispensable(strongCluster, l), idleTimeout)
	switch {
	case strongCluster.Suspended && (quorum || len(tables) > 0):
		return generation.Update(ctx, m.regional.Catalog(), strongCluster.Name, func(now *catalog.StrongCluster) { now.Suspended = false })
	case stalled:
		return generation.Update(ctx, m.regional.Catalog(), strongCluster.Name, func(now *catalog.StrongCluster) { now.Aborting = !now.Bootstrapped })
	case empty:
		return retireCluster(ctx, l.Catalog())
	case isolated && replies.quorumLost():
		return m.recordRetired(ctx, strongCluster.Name, false)
	case isolated && len(tables) == 0 && !strongCluster.Suspended:
		m.logger.Info("suspending an unused multi-region cluster until its other regions are reachable", "cluster", strongCluster.Name)
		return generation.Update(ctx, m.regional.Catalog(), strongCluster.Name, func(now *catalog.StrongCluster) { now.Suspended = !generation.Recovered(now) })
	}
	return nil
}

// dispensable reports whether this region's peers store no table that another region has. A
// witness may hold the last copy of one.
func (m *membership) dispensable(strongCluster *catalog.StrongCluster, l *embedded.Node) bool {
	if !strongCluster.Bootstrapped || strongCluster.Rejoining {
		return true
	}
	if !l.Joined() {
		return false
	}
	for _, t := range l.Catalog().State().Tables {
		if t.Status != catalog.Deleting && t.Strong != nil && !slices.Equal(t.Strong.Regions, []string{m.region}) {
			return false
		}
	}
	return true
}

// retirable reports whether a cluster's catalog allows its retirement.
func retirable(s *catalog.State) bool {
	return len(s.Tables) == 0 && len(s.Past) == 0
}

// retireCluster closes a cluster's catalog to new tables, if it is still empty.
func retireCluster(ctx context.Context, c *catalog.Catalog) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return c.Update(ctx, func(t *catalog.Txn) error {
		if r := t.State().Region; !r.Retired && retirable(t.State()) {
			r.Retired = true
			t.PutRegion(&r)
		}
		return nil
	})
}

// unmovedTable returns a table in a cluster whose only replica is this region's, or nil.
func unmovedTable(region string, s *catalog.State, name string) *catalog.Table {
	for _, t := range tablesIn(s, name) {
		if t.Status != catalog.Deleting && onlyIn(t.Strong, region) {
			return t
		}
	}
	return nil
}

// recordRetired turns the region's record of a cluster into a tombstone, and deletes older ones.
func (m *membership) recordRetired(ctx context.Context, name string, forced bool) error {
	return m.regional.Catalog().Update(ctx, func(t *catalog.Txn) error {
		s := t.State()
		known := generation.Record(s, name)
		if known == nil || known.Retired || forced && generation.Recovered(known) {
			return nil
		}
		if table := unmovedTable(m.region, s, name); forced && table != nil {
			return fmt.Errorf("another region has force-recovered the cluster, but table %s has yet to move to this region: "+
				"if the move has stalled, run roundtable recover --lost-regions here too, or delete the table", table.Name)
		}
		for _, old := range s.InactiveUnions {
			if old.Retired && old.Generation < known.Generation && slices.Equal(old.Regions, known.Regions) {
				t.DeleteUnion(old.Name)
			}
		}
		now := known.Clone()
		now.Retired, now.Forced, now.Suspended, now.InitialMembers = true, forced, false, nil
		t.PutUnion(now)
		return nil
	})
}
