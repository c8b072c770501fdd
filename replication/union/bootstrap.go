package union

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Each region names one founder, which never changes, and only the founders may bootstrap. A
// region uses the cluster only after it has recorded Founded: because its founder saw all three
// register, or because another region has recorded it.
//
// A stalled bootstrap is aborted, and the next generation gets new founders. Each region first
// promises not to be the first to record Founded. With three promises, the cluster has never
// stored a table and never will.

const (
	// joinTimeout bounds one Join call.
	joinTimeout = 5 * time.Second
	// bootstrapTimeout is how long the founders have while all regions are reachable.
	bootstrapTimeout = 20 * time.Second
)

// errRetired refuses a generation that has ended.
var errRetired = errors.New("the multi-region cluster is retired")

// clusterFor names the cluster that takes new tables of three regions, and starts its bootstrap
// if necessary. Its errors are for clients.
func (u *Unions) clusterFor(ctx context.Context, regions []string) (string, error) {
	for generation := uint64(0); ; {
		generation = max(generation, currentGeneration(u.options.Home.Catalog().State(), nameOf(regions)))
		union, err := u.registerCluster(ctx, &pb.JoinRequest{Regions: regions, Generation: &generation})
		var heard joinReplies
		if err == nil {
			heard, err = u.syncClusterState(ctx, union)
		}
		if errors.Is(err, errRetired) {
			generation = max(generation+1, heard.next)
			continue
		}
		if err == nil && (union.Suspended || !union.Founded) {
			err = heard.failure
		}
		if err == nil {
			err = u.updateCluster(ctx, union.Name, func(now *catalog.Union) { now.Suspended = false })
		}
		switch {
		case err == nil:
			return union.Name, nil
		case storage.KindOf(err) == storage.Validation:
			return "", err
		}
		return "", storage.Errorf(storage.Unavailable, "not all of the regions %v take part: %w", regions, err)
	}
}

// registerCluster merges what is known of a cluster into the region's record, which it creates if necessary.
func (u *Unions) registerCluster(ctx context.Context, r *pb.JoinRequest) (*catalog.Union, error) {
	name, self := generationName(r.Regions, r.GetGeneration()), u.options.Region
	var union *catalog.Union
	err := u.options.Home.Catalog().Update(ctx, func(t *catalog.Txn) error {
		s, level := t.State(), command.SixthLevel
		if r.GetGeneration() > 0 {
			level = command.SeventhLevel
		}
		if err := s.RequireLevel(level, "Multi-region strong consistency"); err != nil {
			return err
		}
		known := clusterRecord(s, name)
		switch {
		case isRetired(s, name) || known != nil && recovered(known):
			return errRetired
		case known != nil:
			union = known.Clone()
		default:
			union = &catalog.Union{Name: name, Regions: r.Regions, Generation: r.GetGeneration(), Founders: map[string]cluster.NodeID{self: u.chooseFounder(s)}}
		}
		if !union.Founded && s.Region.Level >= command.SeventhLevel {
			// A founder starts only when it knows the others, so this region has lost its earlier record.
			union.Rejoining = r.Founded && len(union.Founders) < regionsPerCluster
			union.Aborting = !r.Founded && (union.Aborting || r.Abort)
		}
		union.Founded = union.Founded || r.Founded
		for region, founder := range r.Founders {
			if slices.Contains(r.Regions, region) && union.Founders[region] == "" && founder != "" {
				union.Founders[region] = cluster.NodeID(founder)
			}
		}
		if !reflect.DeepEqual(union, known) {
			t.PutUnion(union)
		}
		return nil
	})
	return union, err
}

// chooseFounder prefers this node, which is known to be up, unless it is leaving.
func (u *Unions) chooseFounder(s *catalog.State) cluster.NodeID {
	for _, id := range append([]cluster.NodeID{u.options.Home.ID()}, s.NodeIDs()...) {
		if s.Leaving(id) == nil {
			return id
		}
	}
	return u.options.Home.ID()
}

// updateCluster changes the region's record of a cluster, unless that is retired.
func (u *Unions) updateCluster(ctx context.Context, name string, change func(*catalog.Union)) error {
	return u.options.Home.Catalog().Update(ctx, func(t *catalog.Txn) error {
		if known := clusterRecord(t.State(), name); known != nil && !known.Retired {
			now := known.Clone()
			if change(now); !reflect.DeepEqual(now, known) {
				t.PutUnion(now)
			}
		}
		return nil
	})
}

// joinReplies sums up the other regions' replies to Join.
type joinReplies struct {
	// These count regions.
	answered, aborting, rejoining, unused int
	// failure is why regions did not answer.
	failure error
	// next is the current generation, if this one is retired.
	next uint64
}

// quorumLost reports whether both other regions have lost their peers.
func (s joinReplies) quorumLost() bool { return s.rejoining == regionsPerCluster-1 }

func (s *joinReplies) add(reply *pb.JoinReply) {
	s.answered++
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
func (u *Unions) syncClusterState(ctx context.Context, union *catalog.Union) (joinReplies, error) {
	r := &pb.JoinRequest{
		Cluster: u.options.Cluster, Union: union.Name, Regions: union.Regions, Generation: &union.Generation,
		Founders: map[string]string{}, Founded: union.Founded, Abort: union.Aborting,
	}
	for region, founder := range union.Founders {
		r.Founders[region] = string(founder)
	}
	learned := &pb.JoinRequest{Regions: union.Regions, Generation: &union.Generation, Founders: map[string]string{}}
	var heard joinReplies
	end := func(forced bool) (joinReplies, error) {
		if err := u.recordRetired(ctx, union.Name, forced); err != nil {
			return heard, err
		}
		return heard, errRetired
	}
	for _, region := range union.Regions {
		if region == u.options.Region {
			continue
		}
		reply, err := u.callJoin(ctx, region, r)
		switch {
		case err != nil:
			heard.failure = errors.Join(heard.failure, err)
		case reply.Retired:
			heard.next = reply.NextGeneration
			return end(reply.Forced)
		default:
			heard.add(reply)
			learned.Founders[region], learned.Founded = reply.Founder, learned.Founded || reply.Founded
		}
	}
	if union.Aborting && heard.aborting == regionsPerCluster-1 || union.Suspended && heard.quorumLost() {
		return end(false)
	}
	_, err := u.registerCluster(ctx, learned)
	return heard, err
}

func (u *Unions) callJoin(ctx context.Context, region string, r *pb.JoinRequest) (*pb.JoinReply, error) {
	client, err := u.pool.clientFor(nodeAddress{region: region})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	reply, err := client.Join(ctx, r)
	if s := status.Convert(err); s.Code() == codes.Unimplemented {
		err = storage.Validationf("Upgrade all nodes of region %s to use multi-region strong consistency. It answered: %s", region, s.Message())
	}
	return reply, err
}

// Join records another region's view of a cluster, and replies with this region's.
func (s service) Join(ctx context.Context, r *pb.JoinRequest) (*pb.JoinReply, error) {
	o := &s.unions.options
	if r.Cluster != o.Cluster {
		return nil, status.Errorf(codes.FailedPrecondition, "this is a region of cluster %q, not of %q", o.Cluster, r.Cluster)
	}
	if r.Union != generationName(r.Regions, r.GetGeneration()) || !slices.Contains(r.Regions, o.Region) || !s.unions.validRegions(r.Regions) {
		return nil, status.Errorf(codes.FailedPrecondition, "region %s cannot form a multi-region cluster with %v: link it to the other two with --remotes or \"roundtable region link\"", o.Region, r.Regions)
	}
	if err := authorizeRegion(ctx, o.Region, r.Regions); err != nil {
		return nil, err
	}
	// The caller may retire the cluster because of the reply.
	if err := o.Home.Catalog().Refresh(ctx); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	union, err := s.unions.registerCluster(ctx, r)
	state := o.Home.Catalog().State()
	switch {
	case errors.Is(err, errRetired) && r.Generation == nil:
		return nil, status.Errorf(codes.FailedPrecondition, "multi-region cluster %s is retired, and its successor requires cluster version 7 in all regions", r.Union)
	case errors.Is(err, errRetired):
		known := clusterRecord(state, r.Union)
		return &pb.JoinReply{Retired: true, Forced: known == nil || known.Forced || recovered(known), NextGeneration: currentGeneration(state, nameOf(r.Regions))}, nil
	case storage.KindOf(err) == storage.Validation:
		return nil, status.Error(codes.Unimplemented, err.Error()) // as the outdated nodes answer
	case err != nil:
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.JoinReply{
		Founder: string(union.Founders[o.Region]), Founded: union.Founded, Aborting: union.Aborting, Rejoining: union.Rejoining,
		Unused: state.Region.Level >= command.SeventhLevel && len(tablesIn(state, union.Name)) == 0,
	}, nil
}

// completeJoin records that this region has a node in a bootstrapped cluster. It reports whether
// the embedded node may be used.
func (u *Unions) completeJoin(ctx context.Context, l *embeddedNode) bool {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	usable := false
	err := u.updateCluster(ctx, l.name, func(now *catalog.Union) {
		now.Founded = now.Founded || !now.Aborting && len(l.node.Catalog().State().Nodes) >= regionsPerCluster
		now.Rejoining, usable = false, now.Founded
	})
	return err == nil && usable
}
