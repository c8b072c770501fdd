package dispatch

import (
	"context"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

// Directory knows the groups of a region.
type Directory interface {
	// Peers returns the current peers of a group, or false if the group does not exist.
	Peers(cluster.GroupID) ([]cluster.PeerID, bool)
}

// relocate updates the peers of a call before its next attempt. If the group no longer exists, it
// ends the call with WrongPartition and returns false. A command that may have been applied still
// ends as Ambiguous.
func (c *call) relocate() bool {
	if c.target.Directory == nil {
		return true
	}
	peers, ok := c.target.Directory.Peers(c.target.Group)
	if !ok {
		c.err = storage.Errorf(storage.WrongPartition, "partition %v no longer exists", c.target.Group)
		return false
	}
	c.target.Peers = peers
	return true
}

// pruneEvery is how often the state of deleted groups is dropped.
const pruneEvery = time.Minute

// Prune drops the state of groups that no longer exist, periodically until ctx ends.
func (d *Dispatcher) Prune(ctx context.Context, directory Directory) {
	for range loop.Ticks(ctx, pruneEvery) {
		d.prune(directory)
	}
}

func (d *Dispatcher) prune(directory Directory) {
	gone := func(id cluster.GroupID) bool {
		_, ok := directory.Peers(id)
		return !ok
	}
	for id := range d.leaders.Range {
		if gone(id.(cluster.GroupID)) {
			d.leaders.Delete(id)
		}
	}
	for id := range d.windows.byGroup.Range {
		if gone(id.(cluster.GroupID)) {
			d.windows.byGroup.Delete(id)
		}
	}

	d.following.Lock()
	maps.DeleteFunc(d.following.behind, func(id cluster.GroupID, _ time.Time) bool { return gone(id) })
	d.following.Unlock()

	o := &d.outages
	o.Lock()
	defer o.Unlock()
	maps.DeleteFunc(o.groups, func(id cluster.GroupID, _ *outage) bool { return gone(id) })
	maps.DeleteFunc(o.aged, func(id cluster.GroupID, _ time.Time) bool { return gone(id) })
	o.some.Store(len(o.groups) > 0)
}
