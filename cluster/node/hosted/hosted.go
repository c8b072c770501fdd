// Package hosted lists the clusters that a process belongs to, its region's and those of strong tables, and
// finds the one that stores a table.
//
// A process has a node in its region's cluster, and an embedded node in each multi-region cluster
// that stores strong tables. Code that concerns all data of a process ranges over a List, and code
// that concerns one table finds it with List.Locate. Neither needs to know about strong tables.
package hosted

import (
	"context"
	"errors"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
)

// Cluster is a process's membership in one cluster, as of one moment.
type Cluster interface {
	// Name identifies the cluster.
	Name() string
	// Regions lists the regions whose nodes form the cluster.
	Regions() []string
	// Node is the process's member. It is nil while that is not running.
	Node() *node.Node
	// MemberID is the ID that a node of the region has in this cluster.
	MemberID(host cluster.NodeID) cluster.NodeID
	// Ready reports why the process cannot be relied on for the cluster's tables.
	Ready() error
	// Drain transfers leadership to other members before a shutdown.
	Drain(ctx context.Context) error
	// Table returns the cluster's record of a table of the region, or nil if it does not serve it.
	Table(t *catalog.Table) *catalog.Table
}

// List is the clusters of a process. The first is the region's own, whose node is always running.
type List []Cluster

// Regional is the cluster of a node's own region.
func Regional(n *node.Node) Cluster { return regional{n} }

type regional struct{ node *node.Node }

func (r regional) Name() string                                { return r.node.Region() }
func (r regional) Regions() []string                           { return []string{r.node.Region()} }
func (r regional) Node() *node.Node                            { return r.node }
func (r regional) MemberID(host cluster.NodeID) cluster.NodeID { return host }
func (r regional) Ready() error                                { return r.node.Ready() }
func (r regional) Drain(ctx context.Context) error             { return r.node.Drain(ctx) }

func (r regional) Table(t *catalog.Table) *catalog.Table {
	if t.InStrongCluster(r.node.Region()) && !t.Local() {
		return nil
	}
	return t
}

func (l List) regionalNode() *node.Node { return l[0].Node() }

// Nodes lists the members that are running.
func (l List) Nodes() (nodes []*node.Node) {
	for _, c := range l {
		if n := c.Node(); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Ready returns the first reason why the process is not ready, or nil.
func (l List) Ready() error {
	for _, c := range l {
		if err := c.Ready(); err != nil {
			return err
		}
	}
	return nil
}

// Located is a table's record in the cluster that stores its partitions.
type Located struct {
	Table *catalog.Table
	// Node is this process's member of that cluster.
	Node *node.Node
}

// Locate finds the partitions of a table of the region.
func (l List) Locate(t *catalog.Table) (Located, error) {
	for _, c := range l {
		if stored := c.Table(t); stored != nil {
			return Located{stored, c.Node()}, nil
		}
	}
	return Located{}, storage.Errorf(storage.Unavailable, "node %s does not serve table %s yet", l.regionalNode().ID(), t.Name)
}

// LocateByName is Locate with the newest catalogs, for operations that act on single partitions.
// The name may be catalog.SystemTableName or a catalog.IndexTableName.
func (l List) LocateByName(ctx context.Context, name string) (Located, error) {
	regional := l.regionalNode().Catalog()
	if err := regional.Refresh(ctx); err != nil {
		return Located{}, err
	}
	s := regional.State()
	if name == catalog.SystemTableName && s.System != nil {
		return Located{s.System, l.regionalNode()}, nil
	}
	for _, hidden := range s.IndexTables {
		if hidden.Name == name {
			return Located{hidden, l.regionalNode()}, nil
		}
	}
	t, ok := s.Tables[name]
	if !ok {
		return Located{}, storage.Errorf(storage.ResourceNotFound, "table %s not found", name)
	}
	at, err := l.Locate(t)
	if err != nil || at.Node == l.regionalNode() {
		return at, err
	}
	if err := at.Node.Catalog().Refresh(ctx); err != nil {
		return Located{}, err
	}
	return l.Locate(t)
}

// VerifyIndexes is router.VerifyIndexes in the cluster that stores the table.
func (l List) VerifyIndexes(ctx context.Context, table string, from []byte) (router.Verified, error) {
	t, err := l.regionalNode().Lookup(table)
	if err != nil {
		return router.Verified{}, err
	}
	at, err := l.Locate(t)
	if err != nil {
		return router.Verified{}, err
	}
	return at.Node.Router().VerifyIndexes(ctx, at.Table.Name, from)
}

// Drain transfers leadership away from all members before a shutdown. They drain concurrently, so
// that an unreachable region cannot use up the deadline.
func (l List) Drain(ctx context.Context) error {
	return errors.Join(loop.Map(l, func(c Cluster) error { return c.Drain(ctx) })...)
}
