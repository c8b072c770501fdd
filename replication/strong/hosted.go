package strong

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
)

// Clusters lists the clusters that this process is, or has yet to become, a member of.
func (m *Manager) Clusters() hosted.List {
	list := hosted.List{hosted.Regional(m.regional)}
	records := m.state().Unions
	if len(records) == 0 { // writes ask, and sorting allocates
		return list
	}
	for _, name := range slices.Sorted(maps.Keys(records)) {
		if records[name].Bootstrapped {
			list = append(list, hostedCluster{m.site, m.nodes, records[name], m.nodes.Running(name)})
		}
	}
	return list
}

// hostedCluster implements hosted.Cluster.
type hostedCluster struct {
	site
	nodes    *embedded.Supervisor
	record   *catalog.StrongCluster
	embedded *embedded.Node // nil while it is not running
}

func (c hostedCluster) Name() string      { return c.record.Name }
func (c hostedCluster) Regions() []string { return c.record.Regions }

func (c hostedCluster) Node() *node.Node {
	if c.embedded == nil {
		return nil
	}
	return c.embedded.Node
}

func (c hostedCluster) MemberID(host cluster.NodeID) cluster.NodeID {
	return cluster.NodeID(tunnel.Address{Node: host, Region: c.region}.String())
}

func (c hostedCluster) Drain(ctx context.Context) error {
	if !c.embedded.Joined() {
		return nil
	}
	return c.Node().Drain(ctx)
}

func (c hostedCluster) Table(t *catalog.Table) *catalog.Table {
	if c.embedded == nil || !c.serves(t) {
		return nil
	}
	stored, _ := c.Node().Catalog().State().TableByID(t.Strong.ID)
	return stored
}

func (c hostedCluster) serves(t *catalog.Table) bool {
	return !t.Local() && t.Strong.Cluster == c.Name() && t.Strong.Serves(c.region)
}

var errNotJoined = errors.New("this node has not joined their cluster yet")

func (c hostedCluster) Ready() error {
	err := cmp.Or(c.nodes.JoinError(c.Name()), errNotJoined)
	if c.embedded.Joined() {
		err = c.Node().Ready()
	}
	if err == nil || !c.inUse() {
		return nil
	}
	return fmt.Errorf("strong tables of %s: %w", strings.Join(c.Regions(), ", "), explainMigration(c.embedded, err))
}

// inUse reports whether this region may be a replica or the witness of one of the cluster's tables.
func (c hostedCluster) inUse() bool {
	if c.embedded == nil || c.Node().Catalog().State().Revision == 0 {
		return true // only the cluster's catalog names the witnesses
	}
	for _, t := range c.Node().Catalog().State().Tables {
		if t.Strong != nil && t.Strong.Witness == c.region && t.Status != catalog.Deleting {
			return true
		}
	}
	for _, t := range c.state().Tables {
		if c.serves(t) {
			return true
		}
	}
	return false
}

// syncDecommissions extends drain and remove to the embedded nodes while this node is the coordinator.
func syncDecommissions(ctx context.Context, clusters func() hosted.List, coordinator func() bool, logger *slog.Logger) {
	leader.Loop{Leads: coordinator, Schedule: loop.Sleeps(ctx, pollInterval)}.Run(ctx, func(ctx context.Context) {
		if err := clusters().SyncDecommissions(ctx); err != nil && ctx.Err() == nil {
			logger.Warn("failed to decommission a node from strong tables; retrying", "error", err)
		}
	})
}
