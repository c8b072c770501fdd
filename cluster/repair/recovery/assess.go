// Package recovery rebuilds a cluster that has permanently lost its quorum. A region is recovered
// from one disk (Assessor, then Rebuilder.FromDisk). A multi-region cluster is recovered from the
// best copies on several nodes (Plan, then Rebuilder.ApplyPlan on each). Both run on an isolated
// node.
package recovery

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/storage"
)

// Assessment describes what one disk holds of a region.
type Assessment struct {
	Node   cluster.NodeID
	Region string
	// Others is the region's other nodes, as far as this one knows them.
	Others []cluster.NodeID
	// Partitions is in order of tables and of ranges.
	Partitions []PartitionAssessment
	// Unverified lists the other nodes that accept connections but do not answer, as when TLS
	// settings are missing. They may still have a quorum.
	Unverified []cluster.NodeID
	// Catalog is the region's catalog.
	Catalog *catalog.State
}

// PartitionAssessment describes what the disk holds of one partition.
type PartitionAssessment struct {
	Table string
	Group cluster.GroupID
	// Items is the item count, Last the last log index, Written the time of the last write.
	Items   int64
	Last    uint64
	Written time.Time
	// Missing means that the disk has no copy, Behind that other peers had newer data.
	Missing, Behind bool
	// Damaged means that the copy has lost keys to a damaged file, was outvoted, or does not match
	// its counts. If Missing is set too, it is discarded, and another region backfills the partition.
	Damaged bool
}

// AssessorOptions configures an Assessor.
type AssessorOptions struct {
	ID     cluster.NodeID
	Region string
	// Cluster is empty if neither the operator nor the disk names one.
	Cluster string
	Peers   *certs.Peers
	// Dial reaches the other nodes. The default is TCP.
	Dial     func(context.Context, string) (net.Conn, error)
	Identity *datadir.Identity
	Gate     Gate
	// Detach makes the disk a deployment of its own, while the other nodes may continue.
	Detach bool
}

// Assessor examines a disk before its peers start.
type Assessor struct {
	opts               AssessorOptions
	survivors          map[cluster.GroupID]host.Survivor
	others, unverified []cluster.NodeID
	// damaged includes the peers that an interrupted run has discarded or returned to service.
	damaged map[cluster.GroupID]cluster.PeerID
}

// NewAssessor returns an Assessor.
func NewAssessor(o AssessorOptions) *Assessor {
	return &Assessor{opts: o}
}

// Confirm checks that the region is lost, unless it detaches, asks agree, and persists the decision.
// From then on the node cannot start in the old region.
func (as *Assessor) Confirm(ctx context.Context, survivors []host.Survivor, agree func(*Assessment) error) error {
	as.survivors = map[cluster.GroupID]host.Survivor{}
	for i, s := range survivors {
		if !s.Uninitialized {
			as.survivors[s.Group] = s
		}
		survivors[i].Discard = s.Uninitialized // an empty peer would wait for a snapshot for ever
	}
	f := as.opts.Identity.Read()
	of, ok := as.survivors[cluster.CatalogGroup]
	if !ok {
		return storage.Validationf("this disk has no copy of the region's catalog: use the disk of a node that has one; the catalog's peers are %v", f.Catalog)
	}
	s, err := catalog.Read(of.State)
	if err != nil {
		return err
	}
	// The last checkpoint may be older than the newest node.
	addresses := map[cluster.NodeID]string{}
	maps.Copy(addresses, f.Addresses)
	for id, node := range s.Nodes {
		addresses[id] = node.Address
	}
	delete(addresses, f.Node)
	as.others = slices.Sorted(maps.Keys(addresses))
	if !as.opts.Detach {
		if err := as.checkQuorumLost(ctx, addresses); err != nil {
			return err
		}
	}
	if as.damaged, err = findDamaged(ctx, survivors); err != nil {
		return err
	}
	maps.Copy(as.damaged, f.Damaged)
	if !as.opts.Detach { // no region will backfill a detached copy
		canStart := f.Recovering == "" && (len(as.others) == 0 || len(f.Catalog) == 1)
		if err := as.discardDamagedReplicas(s, survivors, canStart); err != nil {
			return err
		}
	}
	if err := agree(as.Report(s, func(id cluster.GroupID) int64 { return as.survivors[id].State.Meta().Items })); err != nil {
		return err
	}
	return as.opts.Identity.Update(func(f *datadir.Record) {
		f.Recovering, f.Cluster = cmp.Or(f.Recovering, uuid.NewString()), as.opts.Cluster
		f.Damaged = as.damaged
		if as.opts.Detach {
			f.Detaching, f.Addresses = true, nil
		}
	})
}

const probeTimeout = 2 * time.Second

// checkQuorumLost returns an error if the other nodes still have a catalog leader.
func (as *Assessor) checkQuorumLost(ctx context.Context, addresses map[cluster.NodeID]string) error {
	dial := as.opts.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	var connected sync.Map // by address
	t := transport.New(transport.Options{
		Self:  as.opts.ID,
		Peers: as.opts.Peers,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err == nil {
				connected.Store(address, true)
			}
			return conn, err
		},
		Resolve: func(id cluster.NodeID) (string, bool) {
			address, ok := addresses[id]
			return address, ok
		},
		Greeting: func() transport.Handshake {
			g := as.opts.Gate.Handshake()
			g.Cluster = as.opts.Cluster
			return g
		},
	})
	defer t.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	answered, errs := make([]bool, len(as.others)), make([]error, len(as.others))
	var asking sync.WaitGroup
	for i, id := range as.others {
		asking.Go(func() { answered[i], errs[i] = probeLeader(ctx, t, id) })
	}
	asking.Wait()
	for i, id := range as.others {
		if _, ok := connected.Load(addresses[id]); ok && !answered[i] {
			as.unverified = append(as.unverified, id)
		}
	}
	return cmp.Or(errs...)
}

// probeLeader returns an error if a node knows a leader of the catalog.
func probeLeader(ctx context.Context, t *transport.Transport, id cluster.NodeID) (answered bool, _ error) {
	report, err := status.Method.Call(ctx, t, id, nil)
	if err != nil {
		return false, nil // unreachable
	}
	for _, peer := range report.Peers {
		if peer.Group == cluster.CatalogGroup && (peer.Leads || peer.Leader != "") {
			return true, storage.Validationf("region %s is not lost: node %s answers at %s, and the catalog has a leader. Start this node as it is, and it catches up. "+
				"If other regions are lost, see --lost-regions",
				report.Region, id, report.Address)
		}
	}
	return true, nil
}

// Report describes the surviving data. items counts the items of a local partition.
func (as *Assessor) Report(s *catalog.State, items func(cluster.GroupID) int64) *Assessment {
	out := &Assessment{Node: as.opts.ID, Region: as.opts.Region, Others: as.others, Unverified: as.unverified, Catalog: s}
	var tables []*catalog.Table
	for _, name := range s.TableNames() {
		tables = append(tables, s.Tables[name])
	}
	if s.System != nil {
		tables = append(tables, s.System)
	}
	for _, table := range tables {
		var holders []cluster.GroupID
		for _, p := range table.Partitions {
			holders = append(holders, as.holders(p)...)
		}
		for _, id := range slices.Compact(holders) {
			left, ok := as.survivors[id]
			_, damaged := as.damaged[id]
			part := PartitionAssessment{Table: table.Name, Group: id, Missing: !ok, Damaged: damaged}
			if ok {
				part.Items, part.Last, part.Written, part.Behind = items(id), left.Last, left.Written, left.Behind
			}
			out.Partitions = append(out.Partitions, part)
		}
	}
	return out
}
