package node

import (
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// ExplainNoLeader replaces a NotLeader error that has outlasted the router's retries with one that
// names the table and the likely cause. It returns any other error unchanged.
//
// A full disk cannot create peers, so a new table gets no leader until there is free space.
func (n *Node) ExplainNoLeader(err error, table string) error {
	if storage.KindOf(err) != storage.NotLeader {
		return err
	}
	if space, spaceState := n.Host().Space(); spaceState == engine.Full {
		return storage.Errorf(storage.Full, "%s is unavailable, probably because disks are too full to create its peers: node %s has %d MiB free",
			table, n.ID(), space.Free>>20)
	}
	return storage.Errorf(storage.NotLeader, `%s has no leader: nodes are down, or their disks are too full to create its peers; see "roundtable status"`, table)
}
