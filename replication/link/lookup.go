package link

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// This file asks the nodes at a link's addresses who they are.

const (
	// hedgeAfter is how long one address may take before all others are asked too.
	hedgeAfter = 250 * time.Millisecond
	// lookupTimeout bounds the wait for the first response, and stragglerTimeout that for the others.
	lookupTimeout    = 2 * handshakeTimeout
	stragglerTimeout = 2 * time.Second
	// memberTimeout bounds a question to another node of this region.
	memberTimeout = time.Second
)

// Members asks the nodes of this side's region about themselves.
type Members interface {
	// Nodes lists them, including this one.
	Nodes() []string
	Member(ctx context.Context, node string) (Member, error)
}

// Member is what a node reports to the others of its region.
type Member struct {
	Process string `json:"process"`
	// Current lists the regions whose links are Current there.
	Current []string `json:"current,omitempty"`
}

// addressReply is what one address says about a node.
type addressReply struct {
	from Identity
	// process is nil if it cannot tell.
	process *string
	err     error
}

// queryAll calls query with a new connection to each address, and yields the replies as they arrive.
func (l *Link) queryAll(ctx context.Context, query func(context.Context, *grpc.ClientConn) addressReply) iter.Seq[addressReply] {
	return func(yield func(addressReply) bool) {
		var callCtx sync.WaitGroup
		defer callCtx.Wait()
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		addresses := l.options.Addresses
		first, replies, all := rand.IntN(len(addresses)), make(chan addressReply, len(addresses)), make(chan struct{})
		for i, address := range addresses {
			callCtx.Go(func() {
				if i != first && !loop.Wait(ctx, hedgeAfter, all) {
					replies <- addressReply{err: ctx.Err()}
					return
				}
				conn, err := grpc.NewClient("passthrough:///"+address, l.dialOptions()...)
				if err != nil {
					replies <- addressReply{err: err}
					return
				}
				defer conn.Close()
				replies <- query(ctx, conn)
			})
		}
		for i := range addresses {
			a := <-replies
			if !yield(a) {
				return
			}
			if i == 0 {
				close(all)
			}
			if a.err == nil {
				defer time.AfterFunc(stragglerTimeout, cancel).Stop()
			}
		}
	}
}

// lookup asks the link's addresses which process runs a node.
func (l *Link) lookup(ctx context.Context, node string) iter.Seq[addressReply] {
	return l.queryAll(ctx, func(ctx context.Context, conn *grpc.ClientConn) (a addressReply) {
		reply, err := pb.NewIdentityClient(conn).Lookup(ctx, &pb.LookupRequest{Hello: helloMessage(l.options.Self), Node: node})
		if err != nil {
			return addressReply{err: err}
		}
		a.from, a.err = l.check(reply.GetHello())
		a.process = reply.Process
		return a
	})
}

// Clusters returns a node of each cluster that responds at the link's addresses, by region ID.
func (l *Link) Clusters(ctx context.Context) (map[string]Identity, error) {
	found := map[string]Identity{}
	var failure error
	for a := range l.lookup(ctx, "") {
		if failure = errors.Join(failure, a.err); a.err == nil {
			found[a.from.RegionID] = a.from
		}
	}
	if len(found) == 0 {
		return nil, storage.Errorf(storage.Unavailable, "region %s cannot be reached: %s", l.options.Remote, transport.OutageReason(failure))
	}
	return found, nil
}

type identityService struct {
	pb.UnimplementedIdentityServer
	server *Server
}

func (v identityService) Lookup(ctx context.Context, req *pb.LookupRequest) (*pb.LookupReply, error) {
	s := v.server
	peer, err := s.authenticate(ctx, req.GetHello())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	if _, err := s.options.Registry.ID(ctx); err != nil {
		return nil, unavailable(fmt.Errorf("node %s is starting: %v", s.options.Self.Node, err))
	}
	reply := &pb.LookupReply{Hello: s.hello(ctx, peer.Region)}
	if m, err := s.options.Members.Member(ctx, req.GetNode()); err == nil {
		reply.Process = &m.Process
	}
	return reply, nil
}
