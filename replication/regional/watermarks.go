package regional

import (
	"context"
	"iter"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// watermarksTimeout is how long AskWatermarks waits for the slowest node.
	watermarksTimeout = time.Second
	applyTimeout      = 5 * time.Second
)

var watermarksMethod = rpc.Method[link.WatermarkQuery, []replication.PartitionWatermark]{
	Number: transport.ReplicationWatermarks, Lane: transport.Control, Timeout: watermarksTimeout,
	Malformed: func(error) error { return errNotRunning },
}

// Barrier implements replication.Cluster. Like a consistent read, it does not wake a hibernating group.
func (r *Node) Barrier(ctx context.Context, id cluster.GroupID) (uint64, error) {
	var g *group.Group
	if err := await(ctx, func(done func(error)) {
		r.node.Host().Confirm(id, host.Asker{}, func(leader *group.Group, err error) { g = leader; done(err) })
	}); err != nil {
		return 0, err
	}
	if err := dispatch.AwaitLocks(ctx, g.Machine()); err != nil {
		return 0, err
	}
	// A lock disappears before the change that replaces it is published.
	if err := await(ctx, func(done func(error)) { g.WhenApplied(g.CommitIndex(), applyTimeout, done) }); err != nil {
		return 0, err
	}
	meta := g.Machine().Meta()
	if meta.Retired() {
		return 0, storage.Errorf(storage.WrongPartition, "partition %v has split", id)
	}
	return meta.NextSeq - 1, nil
}

func await(ctx context.Context, start func(done func(error))) error {
	result := make(chan error, 1)
	start(func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// AskWatermarks implements replication.Cluster. It leaves out nodes that do not respond.
func (r *Node) AskWatermarks(ctx context.Context, q link.WatermarkQuery) iter.Seq[replication.PartitionWatermark] {
	return func(yield func(replication.PartitionWatermark) bool) {
		for partitions := range watermarksMethod.Stream(ctx, r.node.Transport(), r.State().NodeIDs(), q) {
			for _, p := range partitions {
				if !yield(p) {
					return
				}
			}
		}
	}
}

func (r *Node) serveWatermarks(_ cluster.NodeID, _ cluster.GroupID, q link.WatermarkQuery, reply rpc.Reply[[]replication.PartitionWatermark]) {
	replicator := r.replicator.Load()
	if replicator == nil {
		reply(nil, errNotRunning)
		return
	}
	replicator.ServeWatermarks(q, func(all []replication.PartitionWatermark) { reply(all, nil) })
}
