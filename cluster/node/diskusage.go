package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
)

func (n assembler) startDiskMeter() {
	if !n.config.InMemory && !n.config.Lent {
		n.DiskMeter = datadir.NewUsageMeter()
		n.task(func(ctx context.Context) { n.DiskMeter.Run(ctx, n.measureDisk) })
	}
}

func (n *Node) measureDisk(ctx context.Context) *datadir.Usage {
	stores := map[string]datadir.StoreUsage{}
	for _, m := range n.processNodes() {
		stores[m.config.Dir] = m.describeStore()
	}
	usage, err := datadir.MeasureUsage(ctx, n.config.Dir, stores)
	if err != nil && ctx.Err() == nil {
		n.logger.Warn("failed to measure disk use", "error", err)
	}
	return usage
}

func (n *Node) describeStore() datadir.StoreUsage {
	groups, stats := n.host.Groups(), n.engine.Stats()
	s := datadir.StoreUsage{
		Peers: make([]datadir.PeerUsage, len(groups)), SSTables: n.engine.SampleSSTables(),
		SnapshotBytes: n.host.IncomingSnapshotBytes(), GarbageBytes: stats.GarbageBytes, CompressionRatio: stats.CompressionRatio(),
	}
	for i, g := range groups {
		p := g.Machine()
		s.Peers[i] = datadir.PeerUsage{Keyspace: p.Keyspace(), Meta: p.Meta(), Journal: p.Journal()}
	}
	for _, x := range n.vectors.Stats() {
		s.VectorBytes += x.StoredBytes
	}
	return s
}
