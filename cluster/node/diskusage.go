package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/diskusage"
)

func (n wiring) startDiskMeter() {
	if !n.config.InMemory && !n.config.Lent {
		n.DiskMeter = diskusage.NewMeter()
		n.task(func(ctx context.Context) { n.DiskMeter.Run(ctx, n.measureDisk) })
	}
}

func (n wiring) measureDisk(ctx context.Context) *diskusage.Usage {
	stores := map[string]diskusage.Store{}
	for _, m := range n.processNodes() {
		stores[m.config.Dir] = m.describeStore()
	}
	usage, err := diskusage.Measure(ctx, n.config.Dir, stores)
	if err != nil && ctx.Err() == nil {
		n.logger.Warn("failed to measure disk use", "error", err)
	}
	return usage
}

func (n *Node) describeStore() diskusage.Store {
	groups := n.host.Groups()
	s := diskusage.Store{
		Peers: make([]diskusage.Peer, len(groups)), SSTables: n.engine.SampleSSTables(),
		SnapshotBytes: n.host.IncomingSnapshotBytes(), GarbageBytes: n.engine.Stats().GarbageBytes,
	}
	for i, g := range groups {
		p := g.Machine()
		s.Peers[i] = diskusage.Peer{Keyspace: p.Keyspace(), Meta: p.Meta(), Journal: p.Journal()}
	}
	for _, x := range n.vectors.Stats() {
		s.VectorBytes += x.StoredBytes
	}
	return s
}
