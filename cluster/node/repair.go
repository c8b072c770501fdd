package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/repair/diskrepair"
	"github.com/roundtabledb/roundtable/cluster/repair/peerrepair"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

// ErrRestart matches, with errors.Is, an error from New, Start or Config.Fatal if the node has to be
// opened again to continue the repair of damaged files. After Fatal that needs a new process.
var ErrRestart = diskrepair.ErrRestart

// ErrLocked matches an error from New or VerifyDir if another process uses the data directory.
var ErrLocked = datadir.ErrLocked

// VerifyDir checks the files of a stopped node and of its embedded nodes, and changes nothing. It
// needs c.Dir and c.Keys. progress is told how many more bytes were read. The findings include those
// of an unfinished repair.
func VerifyDir(ctx context.Context, c Config, progress func(bytes int64)) ([]finding.Finding, error) {
	return diskrepair.VerifyDir(ctx, c.dirOptions(), progress)
}

// Damage says why the node does not use its files, while it waits for the region to replace its disk.
// It is nil at other times.
func (n *Node) Damage() error { return n.disk.Damage() }

// openDir locks the data directory and loads the identity, which may be that of a stand-in.
func (n assembler) openDir() (err error) {
	c := &n.config
	if !c.InMemory && n.lock == nil {
		if err := datadir.MakePrivate(c.Dir, n.logger); err != nil {
			return err
		}
		if n.lock, err = datadir.Lock(c.Dir); err != nil {
			return err
		}
	}
	err = n.disk.Open()
	if n.identity = n.disk.Identity(); n.disk.StandIn() {
		c.InMemory, c.JoinOnly, c.LogFS, c.LogSegmentBytes = true, true, nil, 1<<20
	}
	return err
}

// serveStatus answers another node's status request. A node that has just started may have connected
// to a stand-in before it read its catalog. The stand-in then reports itself as unreachable, because the
// replacement of its disk waits for all reachable nodes to have the latest catalog.
func (n *Node) serveStatus(from cluster.NodeID, id cluster.GroupID, body []byte, reply rpc.Reply[status.Node]) {
	if !n.disk.StandIn() {
		n.StatusCollector.Serve(from, id, body, reply)
		return
	}
	s := n.StatusCollector.Local()
	s.Reachable = false
	reply(s, nil)
}

// openPeerRepairs returns engine.Options.Damaged. All damage is fatal to a recovery, which repairs nothing.
func (n assembler) openPeerRepairs() (damaged func()) {
	n.peerRepairs = peerrepair.New(n.config.dirOptions())
	if n.config.survive != nil {
		return nil
	}
	return n.peerRepairs.Damaged
}

func (n *Node) repairPeers(ctx context.Context) {
	n.peerRepairs.Run(ctx, peerrepair.Options{
		Engine: n.engine, Host: n.host, Catalog: n.catalog.State, LoseDerived: n.vectors.Lose,
		KnownDamage: n.disk.StoreDamaged(), Fatal: n.config.Fatal, Events: n.emit, Now: n.time.bestTime, Budget: n.BackgroundBudget(),
	})
}
