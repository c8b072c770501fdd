package process

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/monitoring/nodemetrics"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

func (o operator) ListPartitions(ctx context.Context, table string) (admin.PartitionList, error) {
	at, err := o.process.Clusters().LocateByName(ctx, table)
	if err != nil {
		return admin.PartitionList{}, err
	}
	nodes := at.Node.StatusCollector.RegionWithUsage(ctx)
	return admin.PartitionList{Partitions: describePartitions(at.Table.Partitions, nodes), Retired: describePartitions(at.Table.Retired, nodes)}, nil
}

func describePartitions(partitions []*catalog.Partition, nodes []status.Node) []admin.Partition {
	described := make([]admin.Partition, len(partitions))
	for i, p := range partitions {
		status := partitionStatus(p, nodes)
		first, last := hashRange(p)
		described[i] = admin.Partition{
			Group: p.Group, Parent: p.Parent, FirstHash: fmt.Sprintf("%016x", first), LastHash: fmt.Sprintf("%016x", last), Splitting: p.Splitting(),
			Items: status.Items, Bytes: status.Bytes, Leader: status.Leader, Nodes: status.Peers, Requests: status.Requests, Term: status.Term,
		}
	}
	return described
}

// hashRange returns the first and last hash of the keys that a partition can have.
func hashRange(p *catalog.Partition) (first, last uint64) {
	var lo, hi [8]byte
	copy(lo[:], p.Lo)
	n := copy(hi[:], p.Hi)
	first, last = binary.BigEndian.Uint64(lo[:]), binary.BigEndian.Uint64(hi[:])
	switch {
	case len(p.Hi) == 0:
		last = math.MaxUint64
	case n == len(p.Hi):
		last = max(last, 1) - 1 // every key with the bound's hash is longer than the bound
	}
	return first, last
}

func (o operator) SplitPartition(ctx context.Context, table string, group, left cluster.GroupID, wait time.Duration) (admin.SplitProgress, error) {
	at, err := o.process.Clusters().LocateByName(ctx, table)
	if err != nil {
		return admin.SplitProgress{}, err
	}
	parent, err := findOrBeginSplit(ctx, at, table, group, left)
	if err != nil {
		return admin.SplitProgress{}, err
	}
	progress := admin.SplitProgress{Left: parent.Split.Left, Right: parent.Split.Right, Done: parent.Retired()}
	if progress.Done {
		return progress, nil
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err = at.Node.Splitter.Await(waiting, parent); err != nil && waiting.Err() == nil {
		return admin.SplitProgress{}, err
	}
	progress.Done = err == nil
	return progress, nil
}

// findOrBeginSplit returns the record of a partition whose split has begun. It begins one only if
// there is none and the caller does not wait for a certain left child.
func findOrBeginSplit(ctx context.Context, at hosted.Located, table string, group, left cluster.GroupID) (*catalog.Partition, error) {
	all := at.Table.AllPartitions()
	i := slices.IndexFunc(all, func(p *catalog.Partition) bool { return p.Group == group })
	if i < 0 {
		return nil, storage.Errorf(storage.ResourceNotFound, "table %s has no partition %v", table, group)
	}
	switch p := all[i]; {
	case left != 0 && (p.Split == nil || p.Split.Left != left):
		err := storage.Errorf(storage.Unavailable, "the split of partition %v was canceled: %s", group, cmp.Or(p.SplitFailure, "see the log of its leader"))
		if strings.Contains(p.SplitFailure, split.PeersMoving) { // the catalog stores only the text
			return nil, errcode.SplitPeersMoving.Wrap(err)
		}
		return nil, err
	case left == 0 && p.Retired():
		return nil, storage.Errorf(storage.ResourceInUse, "partition %v has already split into %v and %v", group, p.Split.Left, p.Split.Right)
	case p.Split != nil:
		return p, nil
	}
	return at.Node.Splitter.Begin(ctx, group, nil, catalog.SplitManual)
}

// addSplits adds the splits, hot keys and oversized partitions of all clusters.
func addSplits(s *regionstatus.Status, clusters hosted.List, statuses []status.Cluster) {
	for _, n := range clusters.Nodes() {
		s.Splits = append(s.Splits, nodemetrics.Splits(n.Catalog().State())...)
	}
	for _, c := range statuses {
		for i := range c.Nodes {
			found := &c.Nodes[i].AutoSplit
			s.HotKeys, s.Oversized = append(s.HotKeys, found.HotKeys...), append(s.Oversized, found.Oversized...)
			found.HotKeys, found.Oversized = nil, nil
		}
	}
}
