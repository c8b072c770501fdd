package union

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Located is a table's record in the cluster that stores its partitions.
type Located struct {
	Table *catalog.Table
	// Node is this process's member of that cluster.
	Node *node.Node
}

// Nodes lists this process's cluster members: the region's, and those that store strong tables.
func (u *Unions) Nodes() []*node.Node {
	nodes := []*node.Node{u.options.Home}
	for _, l := range u.all() {
		nodes = append(nodes, l.node)
	}
	return nodes
}

// Deleted lists the deleted tables whose streams are still stored, strong ones included.
func (u *Unions) Deleted() (all []Located) {
	for _, n := range u.Nodes() {
		for _, t := range n.Catalog().State().Past {
			if len(t.Partitions) > 0 {
				all = append(all, Located{t, n})
			}
		}
	}
	return all
}

// Purge is node.Purge for the table of a name or, if deleted is set, for all deleted tables of
// that name. A strong table has one stream, so its records are purged for all of its regions.
func (u *Unions) Purge(ctx context.Context, name string, deleted bool, req command.TrimRequest, deadline time.Time) (purged uint64, more bool, err error) {
	tables, err := u.locate(ctx, name, deleted)
	if err != nil {
		return 0, false, err
	}
	for _, at := range tables {
		n, more, err := at.Node.Purge(ctx, at.Table, req, deadline)
		if purged += n; err != nil || more {
			return purged, more, err
		}
	}
	return purged, false, nil
}

func (u *Unions) locate(ctx context.Context, name string, deleted bool) ([]Located, error) {
	// A stale catalog could mistake a deleted table for the existing one.
	if err := u.options.Home.Catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	past := slices.DeleteFunc(u.Deleted(), func(at Located) bool { return at.Table.Name != name })
	t := u.options.Home.Catalog().State().Tables[name]
	switch {
	case deleted && len(past) == 0:
		return nil, storage.Errorf(storage.ResourceNotFound, "no deleted table named %s has a retained stream", name)
	case deleted:
		return past, nil
	case t == nil && len(past) > 0:
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s was deleted: use --deleted to purge its records", name)
	case t == nil:
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s not found", name)
	case t.Strong == nil:
		return []Located{{t, u.options.Home}}, nil
	}
	l, there, err := u.find(t)
	if err != nil {
		return nil, err
	}
	return []Located{{there, l.node}}, nil
}
