package integration

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/command"
)

// The delivering peer's state is from before the mapping, as after a crash, while the shard has been finished.
func TestStalePeerDoesNotRestartAFinishedShard(t *testing.T) {
	var stale atomic.Bool
	tap := func(m transport.Message) transport.Verdict {
		return transport.Verdict{Drop: stale.Load() && m.Group != cluster.CatalogGroup && m.Method == transport.RaftAppend && m.To == "eu-1@eu" && !m.Reply}
	}
	o := processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1, Configure: func(c *process.Config) {
		c.Tuning.Strong = func(o *strong.Options) { o.Configure = func(c *node.Config) { c.Tap = tap } }
	}}
	runTriggers(t, o, func(r *triggerRig) {
		eu, us := r.d.At("eu"), r.d.At("us")
		eu.CreateTable(triggerTable, withStream)
		eu.MakeStrong(triggerTable, "ap", "us")
		r.write(triggerTable, keys)
		group := eu.Stored(triggerTable).Partitions[0].Group
		peer, _ := eu.Clusters()[1].Node().Host().Group(group)
		stale.Store(true)
		r.d.Await("another region to lead, and eu to fall behind", func() bool {
			if peer.IsLeader() {
				_ = peer.TransferLeadership(r.Context(), cluster.PeerID{})
			}
			us.Put(triggerTable, processtest.Item{"pk": processtest.S("earlier")})
			return !peer.IsLeader()
		})
		id := r.create(triggerTable, "a", trigger.Latest, trigger.Change{})
		r.setStream(triggerTable, false)
		finished := &command.CursorRequest{Op: command.RemoveCursor, StreamCursor: command.StreamCursor{Region: "eu", Name: id}}
		res, err := us.Clusters()[1].Node().GroupClient(group).Execute(r.Context(), &command.Command{Kind: command.Cursor, Cursor: finished})
		if must.Succeed(r.T, err); !res.Applied || len(peer.Machine().Meta().Cursors) > 0 {
			r.Fatal("the leader had no cursor, or the peer is not stale")
		}
		time.Sleep(10 * time.Second)
		stale.Store(false)
		time.Sleep(30 * time.Second)
		if got := r.history("a"); got != "" {
			r.Errorf("records from before the mapping were delivered: %s", got)
		}
	})
}
