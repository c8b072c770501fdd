// Package gossip keeps the list of a region's nodes by gossip. It owns the
// memberlist library and, with its test network, is the only importer of it.
//
// What it says is a hint: an address to try, a guess at who is alive. Members
// of groups are in the groups, nodes of the region are in the catalog, and
// nothing is ever decided by gossip alone.
package gossip

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// announceTimeout bounds the wait for an announcement to be sent. It goes
	// out with a later exchange of states in any case.
	announceTimeout = time.Second
	// maxStrangers is how many nodes that were passed over are remembered.
	maxStrangers = 100
)

// Options configures Start.
type Options struct {
	// Self is announced to the others.
	Self Meta
	// Seeds are gossip addresses, "host:port", of nodes to join.
	Seeds []string
	// BindAddr is where to listen for gossip, "host:port", UDP and TCP. The
	// default is ":7946".
	BindAddr string
	// AdvertiseAddr is where others reach that, "host:port". The default is
	// BindAddr, or an address of this machine where that has none.
	AdvertiseAddr string
	// Region is the name of the region. Pools of different names do not meet.
	Region string
	// Stranger says why a node is passed over that has found its way into the pool,
	// nil for one of the region's. It is asked under the locks of memberlist, so it must
	// not wait, and of Members it may call Runs alone. The default takes all.
	Stranger func(Meta) error
	// SecretKey encrypts the gossip when it is 16, 24 or 32 bytes long.
	SecretKey []byte
	// SecondaryKey also decrypts gossip, so that SecretKey can be replaced one node at a time.
	// Without a SecretKey, the node sends and accepts plaintext too.
	SecondaryKey []byte
	// AcceptPlaintext also accepts gossip that is not encrypted, so that a first key can be added one node at a time.
	AcceptPlaintext bool
	// Transport replaces the sockets in tests and in the simulator.
	Transport memberlist.Transport
	// Via is where the sockets send what is for an address. The default is there.
	Via func(address string) string
	// OnChange is called after the list has changed, on a goroutine of the
	// package, one call at a time.
	OnChange func()
	// Logger is for joins that fail and for memberlist's own log. The default is
	// silent.
	Logger *slog.Logger
}

// Members is a region's nodes as this node sees them. It is safe for concurrent
// use.
type Members struct {
	options Options
	name    string // in memberlist
	port    int    // where this node gossips
	list    gossiper
	// changed, announce and seeded have room for one signal each.
	changed, announce, seeded chan struct{}
	// ctx ends with Close, and left is closed by Leave.
	ctx     context.Context
	cancel  context.CancelFunc
	left    chan struct{}
	running sync.WaitGroup

	mu struct {
		sync.Mutex
		self Meta
		// encoded is self as it is gossiped.
		encoded []byte
		// alive holds what memberlist believes alive, by its names. A node that
		// has just restarted may be in it twice.
		alive map[string]seen
		// lost holds what memberlist believes dead or gone, to be tried again.
		lost map[string]seen
		// latest holds the announcement of each node's newest live process, or else of its last one.
		latest map[cluster.NodeID]Meta
		// strangers holds why nodes were passed over, by memberlist's names.
		strangers map[string]string
		// gone says that Leave or Close has begun.
		gone bool
	}
}

// seen is a node and where it gossips.
type seen struct {
	meta Meta
	addr string
	at   time.Time
}

// Start joins the pool. It does not wait for the seeds: they are tried again
// until they answer.
func Start(o Options) (*Members, error) {
	if o.OnChange == nil {
		o.OnChange = func() {}
	}
	if o.Stranger == nil {
		o.Stranger = func(Meta) error { return nil }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if err := o.Self.check(); err != nil {
		return nil, err
	}
	m := &Members{
		options: o,
		// A name is never used with two addresses: memberlist would take the second
		// for an impostor. So a node has a new name each time it starts, and another
		// than a node of the same name in another region.
		name:     fmt.Sprintf("%s#%d.%.8s", o.Self.NodeID, o.Self.Boot, o.Self.Store),
		changed:  make(chan struct{}, 1),
		announce: make(chan struct{}, 1),
		seeded:   make(chan struct{}, 1),
		left:     make(chan struct{}),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.mu.alive, m.mu.lost = make(map[string]seen), make(map[string]seen)
	m.mu.latest = make(map[cluster.NodeID]Meta)
	m.mu.strangers = make(map[string]string)
	m.mu.self = o.Self
	var err error
	if m.mu.encoded, err = o.Self.encode(); err != nil {
		return nil, err
	}
	config, err := m.config()
	if err != nil {
		return nil, err
	}
	if m.list, err = memberlist.Create(config); err != nil {
		return nil, errors.Join(fmt.Errorf("member: %w", err), config.Transport.Shutdown())
	}
	m.port = int(m.list.LocalNode().Port)
	m.running.Go(m.tell)
	m.running.Go(m.join)
	return m, nil
}

func (m *Members) config() (*memberlist.Config, error) {
	o := &m.options
	c := memberlist.DefaultLANConfig()
	c.Name = m.name
	c.DeadNodeReclaimTime = 30 * time.Second
	c.EnableCompression = false
	c.Label = "roundtable/" + o.Region
	c.SecretKey = o.SecretKey
	c.GossipVerifyOutgoing = len(o.SecretKey) > 0
	c.GossipVerifyIncoming = c.GossipVerifyOutgoing && !o.AcceptPlaintext
	if len(o.SecretKey) == 0 {
		c.SecretKey = o.SecondaryKey
	} else if len(o.SecondaryKey) > 0 {
		var err error
		if c.Keyring, err = memberlist.NewKeyring([][]byte{o.SecondaryKey}, o.SecretKey); err != nil {
			return nil, fmt.Errorf("member: gossip keys: %w", err)
		}
	}
	c.Transport = o.Transport
	c.Delegate = delegate{m}
	c.Events = delegate{m}
	c.Alive = delegate{m}
	c.Logger = log.New(logWriter{o.Logger, new(atomic.Int64)}, "", 0)
	if o.Transport != nil {
		return c, nil
	}
	if err := m.addresses(c); err != nil {
		return nil, err
	}
	transport, err := listen(c, c.Logger)
	if err != nil {
		return nil, err
	}
	if o.Via != nil {
		transport.via = o.Via
	}
	c.Transport = transport
	return c, nil
}

// addresses fills in where to listen and what to tell others of it.
func (m *Members) addresses(c *memberlist.Config) error {
	o := &m.options
	host, port, err := splitAddr(cmp.Or(o.BindAddr, fmt.Sprintf(":%d", c.BindPort)))
	if err != nil {
		return err
	}
	c.BindPort, c.AdvertisePort = port, port
	if o.AdvertiseAddr != "" {
		advertised, port, err := splitAddr(o.AdvertiseAddr)
		if err != nil {
			return err
		}
		if c.AdvertiseAddr, err = addressOf(advertised); err != nil {
			return err
		}
		c.AdvertisePort = port
	}
	if host != "" {
		c.BindAddr, err = addressOf(host)
		return err
	}
	// A socket for all addresses of IPv4 does not reach those of IPv6.
	c.BindAddr = "0.0.0.0"
	if ip := net.ParseIP(c.AdvertiseAddr); ip != nil && ip.To4() == nil {
		c.BindAddr = "::"
	}
	return nil
}

// Nodes returns the nodes believed alive, this one included, by id.
func (m *Members) Nodes() []Meta {
	m.mu.Lock()
	alive := maps.Clone(m.mu.alive)
	m.mu.Unlock()
	newest := make(map[cluster.NodeID]Meta, len(alive))
	for name, s := range alive {
		if name != m.name && m.options.Stranger(s.meta) != nil {
			continue // it came before this node knew better
		}
		if n, ok := newest[s.meta.NodeID]; !ok || n.Boot < s.meta.Boot {
			newest[s.meta.NodeID] = s.meta
		}
	}
	nodes := make([]Meta, 0, len(newest))
	for _, n := range newest {
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b Meta) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return nodes
}

// Addresses returns the gossip addresses of the other live nodes, in order.
func (m *Members) Addresses() (all []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.mu.alive {
		if s.meta.NodeID != m.options.Self.NodeID {
			all = append(all, s.addr)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Runs reports whether a node is believed alive on a disk. Stranger may ask it.
func (m *Members) Runs(id cluster.NodeID, store string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.mu.alive {
		if s.meta.NodeID == id && s.meta.Store == store {
			return true
		}
	}
	return false
}

// Latest returns what a node announced last, be it alive or not: a node that gossip
// has lost may still answer.
func (m *Members) Latest(id cluster.NodeID) (Meta, bool) {
	m.mu.Lock()
	n, ok := m.mu.latest[id]
	m.mu.Unlock()
	return n, ok && n.PeerAddr != "" && m.options.Stranger(n) == nil
}

// Announce tells the others of which region this node is and which peers of the
// catalog group it knows, if that is news. It does not wait. A node that has left
// says nothing any more.
func (m *Members) Announce(regionID string, catalog []cluster.PeerID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	self := m.mu.self
	self.RegionID, self.Catalog = regionID, slices.Clone(catalog)
	encoded, err := self.encode()
	if err != nil {
		return err
	}
	if m.mu.gone || bytes.Equal(encoded, m.mu.encoded) {
		return nil
	}
	m.mu.self, m.mu.encoded = self, encoded
	loop.Signal(m.announce)
	return nil
}

// Leave tells the others that the node goes away on purpose, and waits until
// somebody has been told or ctx ends. Close must still be called, afterwards.
func (m *Members) Leave(ctx context.Context) error {
	m.mu.Lock()
	gone := m.mu.gone
	m.mu.gone = true
	m.mu.Unlock()
	if gone {
		return nil
	}
	close(m.left)
	timeout := farewell
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(min(farewell, time.Until(deadline)), time.Millisecond)
	}
	if err := m.list.Leave(timeout); err != nil {
		return fmt.Errorf("member: leave: %w", err)
	}
	return nil
}

// farewell is how long Leave waits until others have heard of it. Where all
// nodes of a region stop together nobody is left to hear it, and others find out
// by themselves.
const farewell = 2 * time.Second

// Linger is how long goroutines of memberlist, which cannot be waited for, may
// go on after Close: as long as the slowest probe. A testing/synctest bubble has
// to sleep that long after the last Close.
const Linger = 10 * time.Second

// Close leaves without a word, as a crash would, and returns when the
// goroutines of this package have ended. Those of memberlist end within Linger.
func (m *Members) Close() error {
	m.mu.Lock()
	m.mu.gone = true
	m.mu.Unlock()
	m.cancel()
	err := m.list.Shutdown()
	m.running.Wait()
	if err != nil {
		return fmt.Errorf("member: close: %w", err)
	}
	return nil
}

// passOver notes why a node does not enter the list, and says so once.
func (m *Members) passOver(n *memberlist.Node, reason error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.strangers[n.Name] == reason.Error() {
		return
	}
	if len(m.mu.strangers) >= maxStrangers {
		clear(m.mu.strangers)
	}
	m.mu.strangers[n.Name] = reason.Error()
	m.options.Logger.Warn("ignoring a gossip member", "name", n.Name, "addr", n.Address(), "error", reason)
}

// tell passes changes on to the others and to OnChange. Once the node has left,
// memberlist soon forgets it and must not be asked to announce it.
func (m *Members) tell() {
	announce, left := m.announce, m.left
	for {
		select {
		case <-m.changed:
			m.options.OnChange()
		case <-left:
			announce, left = nil, nil
		case <-announce:
			if err := m.list.UpdateNode(announceTimeout); err != nil {
				m.options.Logger.Debug("timed out announcing this node through gossip", "error", err)
			}
		case <-m.ctx.Done():
			return
		}
	}
}

// gossiper keeps the generic types of a memberlist.Memberlist from being compiled again by every importer.
type gossiper interface {
	Join(addresses []string) (int, error)
	LocalNode() *memberlist.Node
	UpdateNode(timeout time.Duration) error
	Leave(timeout time.Duration) error
	Shutdown() error
}
