package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// Remains is what one disk has of a region.
type Remains struct {
	Node   cluster.NodeID
	Region string
	// Others is the region's other nodes, as far as this one knows them.
	Others []cluster.NodeID
	// Partitions is in order of tables and of ranges.
	Partitions []PartitionRemains
	// Unverified lists the other nodes that accept connections but do not answer, as when TLS
	// settings are missing. They may still have a quorum.
	Unverified []cluster.NodeID
	// Catalog is the region's catalog.
	Catalog *catalog.State
}

// PartitionRemains is what is left of one partition.
type PartitionRemains struct {
	Table string
	Group cluster.GroupID
	// Items is how many there are, Last the index of the newest log entry and Written
	// when the newest write was made that it has.
	Items   int64
	Last    uint64
	Written time.Time
	// Missing says that there is nothing, and Behind that other peers were known to have
	// more.
	Missing, Behind bool
}

// Recover makes a region of what one disk has of it, for when the other nodes are gone
// for good: this node's peers become the only ones of their groups, the other nodes are
// struck off, and the region gets another id, by which they are refused should they come
// back. What only they had is lost. A partition that this disk has nothing of is empty
// from then on. Replicas of global tables become new members: other regions ship them
// everything before they serve.
//
// The disk is c.Dir, which names the node; c.Cluster may give the region another name of
// its deployment. agree is shown what there is, as of the last checkpoint, before anything
// is changed; its error ends it. A Recover that was interrupted has to be repeated before
// the node can start. While the other nodes have a leader for the catalog it refuses: they
// would be the ones to be struck off.
func Recover(ctx context.Context, c Config, agree func(*Remains) error) (*Remains, error) {
	var f facts
	if err := f.read(filepath.Join(c.Dir, identityFile)); err != nil {
		return nil, err
	}
	r := &recovery{cluster: cmp.Or(c.Cluster, f.Cluster), dial: c.Dial}
	c.ID, c.Region, c.Address = f.Node, f.Region, cmp.Or(f.Addresses[f.Node], "unknown")
	c.isolate()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.Fatal = fail

	var refusal error
	c.survive = func(n *Node, survivors []host.Survivor) error {
		r.node = n
		refusal = r.decide(survivors, agree)
		return refusal
	}
	n, err := New(c)
	switch {
	case refusal != nil:
		return nil, refusal
	case err != nil:
		return nil, fmt.Errorf("open the disk of node %s, which must not be running: %w", c.ID, err)
	}
	err = r.run(ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	done := r.remains(n.catalog.State(), func(id cluster.GroupID) int64 {
		g, ok := n.host.Group(id)
		if !ok {
			return 0
		}
		return g.Machine().Meta().Items
	})
	return done, errors.Join(err, n.Close())
}

var errAlone = errors.New("this node is being recovered, and reaches no other")

// deaf is where nobody connects.
type deaf struct{ closed chan struct{} }

func (d deaf) Accept() (net.Conn, error) {
	<-d.closed
	return nil, net.ErrClosed
}
func (d deaf) Close() error   { close(d.closed); return nil }
func (d deaf) Addr() net.Addr { return &net.TCPAddr{} }

// recovery is one run of Recover.
type recovery struct {
	// cluster is the name of the deployment, empty if a disk of an older version has none.
	cluster string
	// dial reaches the other nodes, which the node itself does not.
	dial       func(context.Context, string) (net.Conn, error)
	node       *Node
	survivors  map[cluster.GroupID]host.Survivor
	others     []cluster.NodeID
	unverified []cluster.NodeID
	// begun is when this node knew the time, and the region is founded anew.
	begun int64
}

// decide has somebody agree to what there is, and writes that down: from then on the
// node does not start as one of the old region.
func (r *recovery) decide(survivors []host.Survivor, agree func(*Remains) error) error {
	r.survivors = map[cluster.GroupID]host.Survivor{}
	for _, s := range survivors {
		if !s.Nothing {
			r.survivors[s.Group] = s
		}
	}
	f := r.node.identity.read()
	of, ok := r.survivors[cluster.CatalogGroup]
	if !ok {
		return storage.Validationf("this disk has no copy of the region's catalog: recover the region from the disk of a node that has one, by their peers %v", f.Catalog)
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
	r.others = slices.Sorted(maps.Keys(addresses))
	if err := r.lives(addresses); err != nil {
		return err
	}
	if err := agree(r.remains(s, func(id cluster.GroupID) int64 { return r.survivors[id].State.Meta().Items })); err != nil {
		return err
	}
	return r.node.identity.update(func(f *facts) {
		f.Recovering, f.Cluster = cmp.Or(f.Recovering, uuid.NewString()), r.cluster
	})
}

// askTimeout bounds the question whether the region lives.
const askTimeout = 2 * time.Second

// lives asks the other nodes whether the region goes on without this one.
func (r *recovery) lives(addresses map[cluster.NodeID]string) error {
	n := r.node
	dial := r.dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	var connected sync.Map // by address
	t := transport.New(transport.Options{
		Self:  n.config.ID,
		Peers: n.config.Peers,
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
		Greeting: func() transport.Greeting {
			g := n.greeting()
			g.Cluster = r.cluster
			return g
		},
	})
	defer t.Close()
	ctx, cancel := context.WithTimeout(n.ctx, askTimeout)
	defer cancel()
	answered, errs := make([]bool, len(r.others)), make([]error, len(r.others))
	var asking sync.WaitGroup
	for i, id := range r.others {
		asking.Go(func() { answered[i], errs[i] = leads(ctx, t, id) })
	}
	asking.Wait()
	for i, id := range r.others {
		if _, ok := connected.Load(addresses[id]); ok && !answered[i] {
			r.unverified = append(r.unverified, id)
		}
	}
	return cmp.Or(errs...)
}

// leads returns an error if a node knows a leader of the catalog.
func leads(ctx context.Context, t *transport.Transport, id cluster.NodeID) (answered bool, _ error) {
	var status NodeStatus
	reply, err := t.CallWait(ctx, id, transport.Control, transport.NodeStatus, cluster.CatalogGroup, nil)
	if err != nil || json.Unmarshal(reply, &status) != nil {
		return false, nil // it is gone, or as good as that
	}
	for _, peer := range status.Peers {
		if peer.Group == cluster.CatalogGroup && (peer.Leads || peer.Leader != "") {
			return true, storage.Validationf("region %s is not lost: node %s answers at %s, and the catalog has a leader. Start this node as it is, and it catches up. "+
				"If other regions are lost, see --lost-regions",
				status.Region, id, status.Address)
		}
	}
	return true, nil
}

// remains describes what there is, by a state of the catalog. items counts those of a
// partition that is here.
func (r *recovery) remains(s *catalog.State, items func(cluster.GroupID) int64) *Remains {
	c := &r.node.config
	out := &Remains{Node: c.ID, Region: c.Region, Others: r.others, Unverified: r.unverified, Catalog: s}
	for _, name := range s.TableNames() {
		for _, p := range s.Tables[name].Partitions {
			left, ok := r.survivors[p.Group]
			part := PartitionRemains{Table: name, Group: p.Group, Missing: !ok}
			if ok {
				part.Items, part.Last, part.Written, part.Behind = items(p.Group), left.Last, left.Written, left.Behind
			}
			out.Partitions = append(out.Partitions, part)
		}
	}
	return out
}

// run changes the catalog, once this node leads it, and has the node hold what that says.
func (r *recovery) run(ctx context.Context) error {
	n := r.node
	if _, err := n.catalog.Await(ctx, func(s *catalog.State) bool { return s.Revision > 0 }); err != nil {
		return err
	}
	if err := n.clock.Await(ctx); err != nil {
		return err
	}
	r.begun = n.Now().UnixMilli()
	for done := false; !done; {
		err := n.catalog.Update(ctx, func(t *catalog.Txn) error {
			done = r.rewrite(t)
			return nil
		})
		if err != nil && (storage.KindOf(err) == storage.Validation || ctx.Err() != nil) {
			return err
		}
		if err != nil { // nobody leads yet
			done = false
			n.await(nil, lookAgain)
		}
	}
	n.task(n.reconcile)
	for !r.settled() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n.await(nil, newbornEvery)
	}
	return n.host.Checkpoint(ctx)
}

// rewrite makes the next part of the change, which may be too much for one transaction,
// and reports whether that was the last. The region's id comes last.
func (r *recovery) rewrite(t *catalog.Txn) (done bool) {
	changed := r.keepPeers(t)
	if changed < addedAtOnce {
		changed += r.rejoin(t, addedAtOnce-changed)
	}
	if changed > 0 {
		return false
	}
	region := t.State().Region
	if next := r.node.identity.read().Recovering; region.ID != next {
		if region.ID != "" {
			region.Former = append(slices.Clone(region.Former), region.ID)
		}
		region.ID, region.FoundedMillis = next, r.begun
	}
	region.LeftStores = slices.Clone(region.LeftStores)
	for id, node := range t.State().Nodes {
		if id != r.node.config.ID {
			region.LeftStores = append(region.LeftStores, node.Store)
			t.DeleteNode(id)
		}
	}
	t.PutRegion(&region)
	return true
}

// keepPeers leaves partitions no peer but the one here, or a new and empty one.
func (r *recovery) keepPeers(t *catalog.Txn) (changed int) {
	self := r.node.config.ID
	for id, p := range t.State().Groups {
		if len(p.Peers) == 1 && p.Peers[0].Node == self {
			continue
		}
		if changed++; changed > addedAtOnce {
			break
		}
		p, _ := t.Partition(id)
		if left, ok := r.survivors[id]; ok {
			p.Peers = []cluster.PeerID{left.Peer}
		} else {
			p.Peers = []cluster.PeerID{{Node: self, Replica: p.NextReplica}}
			p.Birth = p.Peers
			p.NextReplica++
		}
		t.PutPartition(p)
	}
	return changed
}

// rejoin makes the region a new member of the global tables that other regions have: they
// count on what it has acknowledged, and it may have lost some of that.
func (r *recovery) rejoin(t *catalog.Txn, atMost int) (changed int) {
	self := r.node.config.Region
	for _, name := range t.State().TableNames() {
		table, _ := t.Table(name)
		if table.Global == nil || table.Status == catalog.Deleting || !table.Global.Shared(self) {
			continue
		}
		member := table.Global.Members[self]
		invited := member.Status == catalog.ReplicaCreating && member.Version.Region == self && member.Version.Time.Millis() >= r.begun
		if !member.Present || invited {
			continue
		}
		if changed++; changed > atMost || t.Full() {
			break
		}
		table.Global.Invite(self, self, r.begun)
		table.Status = catalog.Creating
		t.PutTable(table)
	}
	return changed
}

// settled reports whether the node holds a leading peer of every partition, and its disk
// belongs to the new region.
func (r *recovery) settled() bool {
	n := r.node
	for id := range n.catalog.State().Groups {
		if g, ok := n.host.Group(id); !ok || !g.IsLeader() {
			return false
		}
	}
	return n.identity.read().Recovering == ""
}
