package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/placement"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// CreateTable enters a table and its partitions into the catalog. It is ACTIVE
// once its groups have leaders. global is the replica set that it begins with,
// nil for a table of one region. A missing id, creation time or hash seed is
// made up.
func (n *Node) CreateTable(ctx context.Context, table schema.Table, global *catalog.Global) (*catalog.Table, error) {
	return n.EnterTable(ctx, &catalog.Table{Table: table, Global: global})
}

// EnterTable is CreateTable of a table with more than a schema. One whose items are in a
// union gets no partitions.
func (n *Node) EnterTable(ctx context.Context, record *catalog.Table) (*catalog.Table, error) {
	table := &record.Table
	if table.ID == "" {
		table.ID = uuid.NewString()
	}
	if table.CreatedMillis == 0 {
		now, err := n.clock.Now()
		if err != nil {
			return nil, fmt.Errorf("create table %s: %w", table.Name, err)
		}
		table.CreatedMillis = now.UnixMilli()
	}
	if table.HashSeed == [16]byte{} {
		if _, err := rand.Read(table.HashSeed[:]); err != nil {
			return nil, fmt.Errorf("create table %s: hash seed: %w", table.Name, err)
		}
	}
	n.awaitFounders(ctx)
	record.Status = catalog.Creating
	n.awaitSettable(ctx, record)
	err := n.catalog.Update(ctx, func(t *catalog.Txn) error {
		if _, ok := t.Table(table.Name); ok {
			return storage.Errorf(storage.ResourceInUse, "Table already exists: %s", table.Name)
		}
		if err := n.settable(t.State(), record); err != nil {
			return err
		}
		if err := n.requireRegions(t.State()); err != nil {
			return err
		}
		t.PutTable(record)
		if !record.Lent(n.config.Region) {
			n.AddPartitions(t, table.ID)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return record, nil
}

// awaitSettable waits until the partitions of a region can take the settings of a table, if
// that is only a matter of time: a region that was just founded raises its level at once.
func (n *Node) awaitSettable(ctx context.Context, t *catalog.Table) {
	settings, some := t.Settings()
	if !some {
		return
	}
	needed := settings.Level()
	ctx, cancel := context.WithTimeout(ctx, foundersTimeout)
	defer cancel()
	_, _ = n.catalog.Await(ctx, func(s *catalog.State) bool {
		return s.Region.Level >= needed || n.foundersRegistered(s) && readByAll(s) < needed
	})
}

// settable refuses settings that the partitions of a region cannot take yet.
func (n *Node) settable(s *catalog.State, t *catalog.Table) error {
	settings, some := t.Settings()
	switch {
	case some && s.Region.Level < command.ThirdLevel:
		return s.RequireLevel(command.ThirdLevel, "A table with secondary indexes, a stream or TTL")
	case settings.Level() >= command.SixthLevel && s.Region.Level < command.SixthLevel:
		return s.RequireLevel(command.SixthLevel, "Setting the retention of stream or conflict records")
	case t.Strong != nil:
		return s.RequireLevel(command.SixthLevel, "Multi-region strong consistency")
	case len(t.Paused) > 0 || t.Parting:
		return s.RequireLevel(command.SixthLevel, "Pausing replication or disassociating a replica")
	}
	return nil
}

// foundersTimeout bounds how long a table waits for the region to be complete.
const foundersTimeout = 10 * time.Second

// awaitFounders waits until every node that founded the region is in the
// catalog. They enter it one by one in the first moments, and a table that came
// between would have the partitions of a smaller region for ever. A founder that
// does not come in time is done without.
func (n *Node) awaitFounders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, foundersTimeout)
	defer cancel()
	_, _ = n.catalog.Await(ctx, n.foundersRegistered)
}

// foundersRegistered reports whether every node that founded the region is in a
// state of the catalog. A node that joined later does not know them and says yes.
func (n *Node) foundersRegistered(s *catalog.State) bool {
	for _, id := range n.identity.read().Founders {
		if _, ok := s.Nodes[id]; !ok && !wasMember(s, id) {
			return false
		}
	}
	return true
}

// AddPartitions lays a new table out over the region's nodes.
func (n *Node) AddPartitions(t *catalog.Txn, tableID string) {
	count := n.config.Partitions
	if count == 0 {
		count = placement.Partitions(len(n.placeable(t.State())))
	}
	var partitions []*catalog.Partition
	for _, r := range placement.Ranges(count) {
		partitions = append(partitions, &catalog.Partition{TableID: tableID, Lo: r.Lo, Hi: r.Hi})
	}
	n.placePartitions(t, partitions)
}

// placePartitions gives new partitions their groups and peers, and writes their records.
func (n *Node) placePartitions(t *catalog.Txn, partitions []*catalog.Partition) {
	nodes := n.placeable(t.State())
	for _, p := range partitions {
		p.Group = t.NewGroup()
		for i, id := range placement.Peers(nodes) {
			p.Birth = append(p.Birth, cluster.PeerID{Node: id, Replica: uint64(i + 1)})
		}
		p.Peers = p.Birth
		p.NextReplica = uint64(len(p.Birth) + 1)
		t.PutPartition(p)
	}
}

// placeable is the nodes that new peers may be placed on: those that gossip
// believes alive, as long as they are enough; else all that are to stay.
func (n *Node) placeable(s *catalog.State) []placement.Node {
	alive := n.up()
	all := staying(s)
	up := slices.DeleteFunc(slices.Clone(all), func(node placement.Node) bool { return !alive[node.ID] })
	if zones := n.constraint(s); zones != nil { // a region that is down gets its peers, too
		var live []cluster.NodeID
		for _, node := range up {
			live = append(live, node.ID)
		}
		return append(up, zones.Vacant(all, live)...)
	}
	if len(up) >= min(placement.Replication, len(all)) {
		return up
	}
	return all
}

// staying is the nodes of a region that are not to leave it, with what each holds.
func staying(s *catalog.State) []placement.Node {
	load, leads := map[cluster.NodeID]int{}, map[cluster.NodeID]int{}
	for _, p := range s.Groups {
		leads[p.Home()]++
		for _, peer := range p.Peers {
			load[peer.Node]++
		}
	}
	var nodes []placement.Node
	for _, id := range s.NodeIDs() {
		if s.Leaving(id) == nil {
			nodes = append(nodes, placement.Node{ID: id, Zone: s.Nodes[id].Zone, Load: load[id], Leads: leads[id]})
		}
	}
	return nodes
}

// UpdateTable changes a table's record and returns it as changed.
func (n *Node) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	var changed *catalog.Table
	err := n.catalog.Update(ctx, func(t *catalog.Txn) error {
		table, ok := t.Table(name)
		if !ok {
			return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
		}
		if err := change(table); err != nil {
			return err
		}
		if err := n.settable(t.State(), table); err != nil {
			return err
		}
		t.PutTable(table)
		changed = table
		return nil
	})
	return changed, err
}
