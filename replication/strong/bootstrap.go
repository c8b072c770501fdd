package strong

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
	"github.com/roundtabledb/roundtable/storage"
)

// Each region names one initial member, which never changes, and only the initial members may bootstrap. A
// region uses the cluster only after it has recorded Bootstrapped: because its initial member saw all three
// register, or because another region has recorded it.
//
// A stalled bootstrap is aborted, and the next generation gets new initial members. Each region first
// promises not to be the first to record Bootstrapped. With three promises, the cluster has never
// stored a table and never will.

const (
	// joinTimeout bounds one Join call.
	joinTimeout = 5 * time.Second
	// bootstrapTimeout is how long the initial members have while all regions are reachable.
	bootstrapTimeout = 20 * time.Second
)

// errRetired refuses a generation that has ended.
var errRetired = errors.New("the multi-region cluster is retired")

// remotes is how a node calls other regions.
type remotes struct {
	deployment string // Options.Cluster
	addresses  func(region string) []string
	link       func(region string) *link.Link
	pool       *tunnel.Pool
}

// membership agrees with the other regions on when their clusters begin and end.
type membership struct {
	site
	remotes     remotes
	nodes       *embedded.Supervisor
	coordinator func() bool
}

// validRegions reports whether regions names three distinct regions in order, each local or a
// configured remote.
func (m *membership) validRegions(regions []string) bool {
	return len(regions) == generation.Regions && slices.IsSorted(regions) && len(slices.Compact(slices.Clone(regions))) == generation.Regions &&
		!slices.ContainsFunc(regions, func(r string) bool { return r != m.region && m.remotes.addresses(r) == nil })
}

// clusterFor names the cluster that takes new tables of three regions, and starts its bootstrap
// if necessary. Its errors are for clients.
func (m *membership) clusterFor(ctx context.Context, regions []string) (string, error) {
	for number := uint64(0); ; {
		number = max(number, generation.Current(m.state(), generation.Series(regions)))
		strongCluster, err := m.registerCluster(ctx, &pb.JoinRequest{Regions: regions, Generation: &number})
		var replies joinReplies
		if err == nil {
			replies, err = m.syncClusterState(ctx, strongCluster)
		}
		if errors.Is(err, errRetired) {
			number = max(number+1, replies.next)
			continue
		}
		if err == nil && (strongCluster.Suspended || !strongCluster.Bootstrapped) {
			err = replies.failure
		}
		if err == nil {
			err = generation.Update(ctx, m.regional.Catalog(), strongCluster.Name, func(now *catalog.StrongCluster) { now.Suspended = false })
		}
		switch {
		case err == nil:
			return strongCluster.Name, nil
		case storage.KindOf(err) == storage.Validation:
			return "", err
		}
		return "", storage.Errorf(storage.Unavailable, "not all of the regions %v take part: %w", regions, err)
	}
}

// registerCluster merges what is known of a cluster into the region's record, which it creates if necessary.
func (m *membership) registerCluster(ctx context.Context, r *pb.JoinRequest) (*catalog.StrongCluster, error) {
	name, self := generation.Name(r.Regions, r.GetGeneration()), m.region
	var strongCluster *catalog.StrongCluster
	err := m.regional.Catalog().Update(ctx, func(t *catalog.Txn) error {
		s := t.State()
		known := generation.Record(s, name)
		switch {
		case generation.IsRetired(s, name) || known != nil && generation.Recovered(known):
			return errRetired
		case known != nil:
			strongCluster = known.Clone()
		default:
			strongCluster = &catalog.StrongCluster{Name: name, Regions: r.Regions, Generation: r.GetGeneration(), InitialMembers: map[string]cluster.NodeID{self: m.chooseInitialMember(s)}}
		}
		if !strongCluster.Bootstrapped {
			// An initial member starts only when it knows the others, so this region has lost its earlier record.
			strongCluster.Rejoining = r.Founded && len(strongCluster.InitialMembers) < generation.Regions
			strongCluster.Aborting = !r.Founded && (strongCluster.Aborting || r.Abort)
		}
		strongCluster.Bootstrapped = strongCluster.Bootstrapped || r.Founded
		for region, initialMember := range r.Founders {
			if slices.Contains(r.Regions, region) && strongCluster.InitialMembers[region] == "" && initialMember != "" {
				strongCluster.InitialMembers[region] = cluster.NodeID(initialMember)
			}
		}
		if !reflect.DeepEqual(strongCluster, known) {
			t.PutUnion(strongCluster)
		}
		return nil
	})
	return strongCluster, err
}

// chooseInitialMember prefers this node, which is known to be up, unless it is leaving.
func (m *membership) chooseInitialMember(s *catalog.State) cluster.NodeID {
	for _, id := range append([]cluster.NodeID{m.regional.ID()}, s.NodeIDs()...) {
		if s.Leaving(id) == nil {
			return id
		}
	}
	return m.regional.ID()
}

// joinReplies sums up the other regions' replies to Join.
type joinReplies struct {
	// These count regions.
	replied, aborting, rejoining, unused int
	// failure is why regions did not respond.
	failure error
	// next is the current generation, if this one is retired.
	next uint64
}

// quorumLost reports whether both other regions have lost their peers.
func (s joinReplies) quorumLost() bool { return s.rejoining == generation.Regions-1 }

func (s *joinReplies) add(reply *pb.JoinReply) {
	s.replied++
	if reply.Aborting {
		s.aborting++
	}
	if reply.Rejoining {
		s.rejoining++
	}
	if reply.Unused {
		s.unused++
	}
}

// syncClusterState exchanges the state of a cluster with the other regions and records the result. It
// returns errRetired if the cluster has ended.
func (m *membership) syncClusterState(ctx context.Context, strongCluster *catalog.StrongCluster) (joinReplies, error) {
	r := &pb.JoinRequest{
		Cluster: m.remotes.deployment, Union: strongCluster.Name, Regions: strongCluster.Regions, Generation: &strongCluster.Generation,
		Founders: map[string]string{}, Founded: strongCluster.Bootstrapped, Abort: strongCluster.Aborting,
	}
	for region, initialMember := range strongCluster.InitialMembers {
		r.Founders[region] = string(initialMember)
	}
	learned := &pb.JoinRequest{Regions: strongCluster.Regions, Generation: &strongCluster.Generation, Founders: map[string]string{}}
	var replies joinReplies
	end := func(forced bool) (joinReplies, error) {
		if err := m.recordRetired(ctx, strongCluster.Name, forced); err != nil {
			return replies, err
		}
		return replies, errRetired
	}
	for _, region := range strongCluster.Regions {
		if region == m.region {
			continue
		}
		reply, err := m.callJoin(ctx, region, r)
		switch {
		case err != nil:
			replies.failure = errors.Join(replies.failure, err)
		case reply.Retired:
			replies.next = reply.NextGeneration
			return end(reply.Forced)
		default:
			replies.add(reply)
			learned.Founders[region], learned.Founded = reply.Founder, learned.Founded || reply.Founded
		}
	}
	if strongCluster.Aborting && replies.aborting == generation.Regions-1 || strongCluster.Suspended && replies.quorumLost() {
		return end(false)
	}
	_, err := m.registerCluster(ctx, learned)
	return replies, err
}

func (m *membership) callJoin(ctx context.Context, region string, r *pb.JoinRequest) (*pb.JoinReply, error) {
	client, err := m.remotes.pool.Client(tunnel.Address{Region: region})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return client.Join(ctx, r)
}

// service is the Union gRPC service.
type service struct {
	tunnel.Server
	membership *membership
}

// Register registers the gRPC service used by remote regions and by this region's other nodes.
func (m *Manager) Register(s grpc.ServiceRegistrar) { pb.RegisterUnionServer(s, m.service) }

// Join records another region's view of a cluster, and replies with this region's.
func (s service) Join(ctx context.Context, r *pb.JoinRequest) (*pb.JoinReply, error) {
	m := s.membership
	if r.Cluster != m.remotes.deployment {
		return nil, status.Errorf(codes.FailedPrecondition, "this is a region of cluster %q, not of %q", m.remotes.deployment, r.Cluster)
	}
	if r.Union != generation.Name(r.Regions, r.GetGeneration()) || !slices.Contains(r.Regions, m.region) || !m.validRegions(r.Regions) {
		return nil, status.Errorf(codes.FailedPrecondition, "region %s cannot form a multi-region cluster with %v: link it to the other two with --remotes or \"roundtable region link\"", m.region, r.Regions)
	}
	if err := tunnel.Authorize(ctx, m.region, r.Regions); err != nil {
		return nil, err
	}
	// The caller may retire the cluster because of the reply.
	if err := m.regional.Catalog().Refresh(ctx); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	strongCluster, err := m.registerCluster(ctx, r)
	state := m.regional.Catalog().State()
	switch {
	case errors.Is(err, errRetired):
		known := generation.Record(state, r.Union)
		return &pb.JoinReply{Retired: true, Forced: known == nil || known.Forced || generation.Recovered(known), NextGeneration: generation.Current(state, generation.Series(r.Regions))}, nil
	case err != nil:
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.JoinReply{
		Founder: string(strongCluster.InitialMembers[m.region]), Founded: strongCluster.Bootstrapped, Aborting: strongCluster.Aborting, Rejoining: strongCluster.Rejoining,
		Unused: len(tablesIn(state, strongCluster.Name)) == 0,
	}, nil
}
