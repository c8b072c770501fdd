package union

import (
	"context"
	"errors"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/member"
	"github.com/roundtabledb/roundtable/cluster/node"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/storage"
)

// lent is a node of a union that runs in this process.
type lent struct {
	name   string // of the union
	node   *node.Node
	door   *door
	gossip *member.Carried
	// ready is set once the node is part of the union.
	ready atomic.Bool
}

const (
	// unionsDir has a directory for each union that a node is lent to.
	unionsDir = "unions"
	// A node that is lent gets a part of the memory that its process's own has, and not less than some.
	memoryShare = 4
	leastMemory = 32 << 20
)

// join lends this node to a union, if it is time: its founders come first.
func (u *Unions) join(union *catalog.Union) {
	self := place{u.options.Home.ID(), u.options.Region}
	founder := len(union.Founders) == size && union.Founders[self.region] == self.node
	if u.running(union.Name) != nil || !union.Founded && !founder {
		return
	}
	l := &lent{name: union.Name, door: newDoor(self.String())}
	l.gossip = member.NewCarried(self.String(), carrier{u, union.Name, self.String()})
	var seeds []string
	for region, founder := range union.Founders {
		if seed := (place{founder, region}); seed != self {
			seeds = append(seeds, l.gossip.Seed(seed.String()))
		}
	}
	slices.Sort(seeds)

	c := u.options.Like
	c.ID, c.Lent, c.Region, c.Zone = cluster.NodeID(self.String()), true, union.Name, self.region
	c.Dir = filepath.Join(c.Dir, unionsDir, union.Name)
	c.MemoryBudget = max(c.MemoryBudget/memoryShare, leastMemory)
	c.Listener, c.Address, c.Peers, c.ServerOptions = l.door, self.String(), nil, nil
	c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return u.dial(ctx, &pb.Way{Union: union.Name, From: self.String(), To: address})
	}
	c.Gossip, c.Expect = &node.Gossip{Transport: l.gossip, Seeds: seeds}, size
	c.Logger, c.LogFS, c.Tap = u.options.Logger, nil, nil
	if u.options.Configure != nil {
		u.options.Configure(&c)
	}
	var err error
	if l.node, err = node.New(c); err != nil {
		u.options.Logger.Error("union: this node cannot be lent", "union", union.Name, "regions", union.Regions, "error", err)
		return
	}
	u.mu.Lock()
	closed := u.mu.closed
	if !closed {
		u.mu.lent[union.Name] = l
	}
	u.mu.Unlock()
	if closed || !u.run(func() { u.start(l, founder && !union.Founded) }) {
		_ = l.node.Close()
	}
}

// start has a node take part in its union, and tells of each change of the union's catalog.
func (u *Unions) start(l *lent, founder bool) {
	if err := l.node.Start(u.ctx); err != nil {
		if u.ctx.Err() == nil {
			u.options.Logger.Warn("union: this node does not take part yet, and will try again", "union", l.name, "error", err)
			u.withdraw(l)
		}
		return
	}
	for founder && u.founded(l.name) != nil && u.ctx.Err() == nil {
		select {
		case <-time.After(lookEvery):
		case <-u.ctx.Done():
		}
	}
	l.ready.Store(true)
	for {
		changed := l.node.Catalog().Changed()
		u.signal()
		select {
		case <-changed:
		case <-u.ctx.Done():
			return
		}
	}
}

// withdraw ends what was lent to a union, so that it can be lent anew.
func (u *Unions) withdraw(l *lent) {
	u.mu.Lock()
	mine := u.mu.lent[l.name] == l
	if mine {
		delete(u.mu.lent, l.name)
	}
	u.mu.Unlock()
	if mine {
		_ = l.node.Close()
	}
}

// founded notes that a union has been founded.
func (u *Unions) founded(name string) error {
	ctx, cancel := context.WithTimeout(u.ctx, jobTimeout)
	defer cancel()
	return u.options.Home.Catalog().Update(ctx, func(t *catalog.Txn) error {
		if known := t.State().Unions[name]; known != nil && !known.Founded {
			now := known.Clone()
			now.Founded = true
			t.PutUnion(now)
		}
		return nil
	})
}

// joinTimeout bounds the answer of a region that is asked to join.
const joinTimeout = 5 * time.Second

// convene tells the other regions of a union, and hears who founds it there.
func (u *Unions) convene(ctx context.Context, union *catalog.Union) error {
	founders := map[string]string{}
	for region, founder := range union.Founders {
		founders[region] = string(founder)
	}
	heard := maps.Clone(founders)
	var errs []error
	for _, region := range union.Regions {
		if region == u.options.Region {
			continue
		}
		client, err := u.roads.to(place{region: region})
		if err != nil {
			return err
		}
		asking, cancel := context.WithTimeout(ctx, joinTimeout)
		reply, err := client.Join(asking, &pb.JoinRequest{Cluster: u.options.Cluster, Union: union.Name, Regions: union.Regions, Founders: founders, Founded: union.Founded})
		cancel()
		if s := status.Convert(err); s.Code() == codes.Unimplemented {
			err = storage.Validationf("Upgrade all nodes of region %s to use multi-region strong consistency. It answered: %s", region, s.Message())
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		heard[region] = reply.Founder
	}
	if !maps.Equal(heard, founders) {
		_, err := u.lend(ctx, union.Regions, heard, false)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// carrier carries the gossip of one union.
type carrier struct {
	unions      *Unions
	union, self string
}

const (
	// maxTelling bounds the packets of gossip that are on their way, which take tellTimeout at most.
	maxTelling  = 64
	tellTimeout = 2 * time.Second
)

func (c carrier) way(to string) *pb.Way { return &pb.Way{Union: c.union, From: c.self, To: to} }

// Tell implements member.Carrier.
func (c carrier) Tell(to string, packet []byte) {
	u := c.unions
	select {
	case u.telling <- struct{}{}:
	default:
		return
	}
	if !u.run(func() {
		defer func() { <-u.telling }()
		ctx, cancel := context.WithTimeout(u.ctx, tellTimeout)
		defer cancel()
		at, err := placeOf(to)
		if err != nil {
			return
		}
		if client, err := u.roads.to(at); err == nil {
			_, _ = client.Tell(ctx, &pb.Packet{Way: c.way(to), Data: packet})
		}
	}) {
		<-u.telling
	}
}

// Dial implements member.Carrier.
func (c carrier) Dial(ctx context.Context, to string) (net.Conn, error) {
	way := c.way(to)
	way.Gossip = true
	return c.unions.dial(ctx, way)
}
