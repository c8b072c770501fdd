package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/storage"
)

// Recover rebuilds a region from the disk in c.Dir after the other nodes are permanently lost. The
// local peers become the only members of their groups, and the region gets a new id, so the old
// nodes are refused. Writes that only they had are lost, and a partition without a local copy
// becomes empty. Replicas of global tables are backfilled from other regions before they serve.
//
// c.Cluster may rename the cluster. agree sees the data as of the last checkpoint before anything
// changes, and aborts by returning an error. Recover refuses while the other nodes have a catalog
// leader, and if a file is damaged or the disk is being rebuilt. If interrupted, it must be repeated before the node can start.
func Recover(ctx context.Context, c Config, agree func(*recovery.Assessment) error) (*recovery.Assessment, error) {
	f, err := datadir.ReadRecord(c.Dir)
	if err != nil {
		return nil, err
	}
	if f.Detaching {
		return nil, fmt.Errorf("%s: %w", c.Dir, datadir.ErrDetaching)
	}
	clusterName, dial := cmp.Or(c.Cluster, f.Cluster), c.Dial
	c.ID, c.Region, c.Address = f.Node, f.Region, cmp.Or(f.Addresses[f.Node], "unknown")
	c.isolate()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.Fatal = fail

	var assessor *recovery.Assessor
	var refusal error
	c.survive = func(n *Node, survivors []host.Survivor) error {
		if err := checkCatalogIntact(c.Dir, survivors); err != nil {
			return err
		}
		assessor = n.newAssessor(clusterName, dial)
		refusal = assessor.Confirm(n.ctx, survivors, agree)
		return refusal
	}
	n, err := New(c)
	switch {
	case refusal != nil:
		return nil, refusal
	case storage.AsDamage(err) != nil:
		return nil, fmt.Errorf("%w: recover the region from a node whose files are intact. "+
			"To salvage a single node, start it and run roundtable verify first. If it does not become ready, restore its tables from backups", err)
	case storage.KindOf(err) == storage.Validation:
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("open the disk of node %s, which must not be running: %w", c.ID, err)
	}
	err = n.newRebuilder().FromDisk(ctx, assessor)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	done := n.remains(assessor)
	return done, errors.Join(err, n.Close())
}

func checkCatalogIntact(dir string, survivors []host.Survivor) error {
	if slices.ContainsFunc(survivors, func(s host.Survivor) bool { return s.Group == cluster.CatalogGroup && s.Damaged }) {
		return storage.Damaged(dir, errors.New("its copy of the catalog has not been rebuilt"))
	}
	return nil
}

// remains describes the running peers.
func (n *Node) remains(assessor *recovery.Assessor) *recovery.Assessment {
	return assessor.Report(n.catalog.State(), func(id cluster.GroupID) int64 {
		g, ok := n.host.Group(id)
		if !ok {
			return 0
		}
		return g.Machine().Meta().Items
	})
}

// BestCopies picks each group's most up-to-date copy, by Raft's election rule.
func BestCopies(nodes []*recovery.Inventory) map[cluster.GroupID]recovery.Copy {
	return recovery.BestCopies(nodes)
}

// PlanRecovery plans how a cluster continues with the given nodes, of which there must be at
// least one. previous is the plan to supersede, or nil.
func PlanRecovery(nodes []*recovery.Inventory, previous *catalog.Recovery) *catalog.Recovery {
	return recovery.Plan(nodes, previous)
}

// RecoveredPartitions lists a table's partitions under a plan, in key order. A key range without a
// surviving copy is a partition without peers.
func RecoveredPartitions(plan *catalog.Recovery, tableID string) []*catalog.Partition {
	return recovery.Partitions(plan, tableID)
}

// ApplyRecovery carries out a stopped node's part of a plan: its chosen peers become the only
// members of their groups, and its other peers are destroyed. It does nothing if the directory
// is not part of the plan or has completed it. If interrupted, it must be repeated.
//
// The node with the catalog peer also rewrites the catalog. There, tables is called for each
// transaction until it reports that it has changed no more table records.
func ApplyRecovery(ctx context.Context, c Config, plan *catalog.Recovery, tables func(*catalog.Txn) (changed bool)) error {
	if pending, err := recovery.Pending(c.Dir, c.ID, plan); !pending {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.isolate()
	c.Fatal = fail
	c.survive = func(n *Node, peers []host.Survivor) error {
		return recovery.BeginPlan(n.identity, plan, peers)
	}
	n, err := New(c)
	if err != nil {
		return err
	}
	return errors.Join(n.newRebuilder().ApplyPlan(ctx, plan, tables), n.Close())
}

// Inventory describes a running node.
func (n *Node) Inventory() (*recovery.Inventory, error) {
	peers, err := n.host.Survivors()
	if err != nil {
		return nil, err
	}
	return recovery.TakeInventory(n.identity.Read(), peers)
}

var errInspected = errors.New("the data directory was only opened for inspection")

// Inspect describes a stopped node without starting or changing its peers.
func Inspect(c Config) (inv *recovery.Inventory, err error) {
	c.isolate()
	c.Fatal = func(error) {} // no peer runs, and New returns disk errors
	c.survive = func(n *Node, peers []host.Survivor) (err error) {
		if inv, err = recovery.TakeInventory(n.identity.Read(), peers); err != nil {
			return err
		}
		return errInspected
	}
	if _, err := New(c); !errors.Is(err, errInspected) {
		return nil, err
	}
	return inv, nil
}

// Identify sets ID and Region to the names stored in the data directory, and Cluster too if it is empty.
func (c *Config) Identify() error {
	f, err := datadir.ReadRecord(c.Dir)
	if err != nil {
		return err
	}
	if c.ID, c.Region = f.Node, f.Region; c.Cluster == "" {
		c.Cluster = f.Cluster
	}
	return nil
}

// KnowsOtherNodes reports whether the data directory records a peer of the catalog on another node. It is false
// for a directory that cannot be read, whose error New reports.
func (c *Config) KnowsOtherNodes() bool {
	f, err := datadir.ReadRecord(c.Dir)
	return err == nil && slices.ContainsFunc(f.Catalog, func(p cluster.PeerID) bool { return p.Node != f.Node })
}

// isolate disconnects a node from all others.
func (c *Config) isolate() {
	c.Gossip, c.Expect = nil, 1
	c.Listener = recovery.IdleListener()
	c.Dial = recovery.RefuseDial
}

func (n *Node) newAssessor(clusterName string, dial func(context.Context, string) (net.Conn, error)) *recovery.Assessor {
	return recovery.NewAssessor(recovery.AssessorOptions{
		ID:       n.config.ID,
		Region:   n.config.Region,
		Cluster:  clusterName,
		Peers:    n.config.Peers,
		Dial:     dial,
		Identity: n.identity,
		Gate:     n.gate,
	})
}

func (n *Node) newRebuilder() *recovery.Rebuilder {
	return recovery.NewRebuilder(recovery.RebuilderOptions{
		ID:         n.config.ID,
		Region:     n.config.Region,
		Cluster:    n.config.Cluster,
		Zone:       n.config.Zone,
		Identity:   n.identity,
		Catalog:    n.catalog,
		Host:       n.host,
		Clock:      n.clock,
		Versions:   n.versions,
		Reconciler: n.reconciler,
		Now:        n.Now,
		Go:         n.task,
	})
}
