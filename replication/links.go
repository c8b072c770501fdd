package replication

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/internal/bandwidth"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// linkSet keeps one open link to each region that the catalog or the node's configuration names.
// It is safe for concurrent use.
//
// Readers bring it up to date themselves, so the links are never older than a catalog state that the
// reader has seen. That matters because a replica in an unlinked region is deleted without a drain.
type linkSet struct {
	config  *Config
	server  *link.Server
	pacer   *flow.Pacer
	current atomic.Pointer[linkSnapshot]
	// closing has the goroutines that close replaced and removed links.
	closing sync.WaitGroup

	// mu serializes changes.
	mu struct {
		sync.Mutex
		paused map[string]bool
		closed bool
	}
}

// linkSnapshot is the links at one state of the catalog. It is immutable.
type linkSnapshot struct {
	state     *catalog.State
	links     map[string]*link.Link
	addresses map[string][]string
}

// open opens the links that are known so far. The caller must close the set even after an error.
func (s *linkSet) open(c *Config, server *link.Server, pacer *flow.Pacer) error {
	s.config, s.server, s.pacer = c, server, pacer
	s.mu.paused = map[string]bool{}
	s.current.Store(new(linkSnapshot))
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.updateLocked(c.Cluster.State())
}

// follow applies changes of the catalog until ctx ends.
func (s *linkSet) follow(ctx context.Context) {
	for range loop.Changes(ctx, s.config.Cluster.Changed) {
		s.snapshot()
	}
}

func (s *linkSet) close() {
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	for _, l := range s.current.Load().links {
		l.Close()
	}
	s.closing.Wait()
}

// snapshot returns the links at the node's newest state of the catalog.
func (s *linkSet) snapshot() *linkSnapshot {
	if at := s.current.Load(); at.state == s.config.Cluster.State() {
		return at
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A node that has discarded its catalog keeps its links until it has read it again.
	if state := s.config.Cluster.State(); !s.mu.closed && state.Revision > 0 && state != s.current.Load().state {
		if err := s.updateLocked(state); err != nil {
			s.config.Logger.Error("replication: failed to open a link", "error", err)
		}
	}
	return s.current.Load()
}

// updateLocked opens, replaces and closes links. It continues past a link that cannot be opened.
func (s *linkSet) updateLocked(state *catalog.State) (failure error) {
	old := s.current.Load()
	next := &linkSnapshot{state: state, links: map[string]*link.Link{}, addresses: linkedAddresses(s.config.Remotes, state)}
	for region, addresses := range next.addresses {
		if l := old.links[region]; l != nil && slices.Equal(addresses, old.addresses[region]) && !replaced(old.state, state, region) {
			next.links[region] = l
			continue
		}
		l, err := s.dial(region, addresses)
		if err != nil {
			failure = fmt.Errorf("replication: %w", err)
			delete(next.addresses, region)
			continue
		}
		next.links[region] = l
		if s.mu.paused[region] {
			l.Pause()
		} else {
			s.server.Resume(region)
		}
		if old.state != nil && !slices.Equal(addresses, old.addresses[region]) {
			s.config.Events.Emit(cluster.Event{Kind: cluster.LinkEvent}, "Region %s is linked at %s.", region, strings.Join(addresses, ", "))
			s.config.Logger.Info("replication: linked a region", "remote_region", region, "addresses", addresses)
		}
	}
	s.current.Store(next)
	for region, l := range old.links {
		if next.links[region] != l {
			s.closing.Go(l.Close)
			s.server.Disconnect(region) // the new link has confirmed nobody
		}
		if next.links[region] == nil {
			s.server.Pause(region)
			delete(s.mu.paused, region)
			s.logUnlinked(region)
			s.config.Events.Emit(cluster.Event{Kind: cluster.LinkEvent}, "Region %s is unlinked.", region)
		}
	}
	return failure
}

// replaced reports whether another cluster has become a region.
func replaced(before, after *catalog.State, region string) bool {
	old, now := before.Remotes[region], after.Remotes[region]
	return old != nil && now != nil && (old.ID != now.ID || old.Accepting != now.Accepting)
}

func (s *linkSet) logUnlinked(region string) {
	if s.config.Remotes[region] == nil {
		s.config.Logger.Info("replication: unlinked a region", "remote_region", region)
		return
	}
	s.config.Logger.Warn(`replication: ignoring a region in --remotes that an operator has unlinked; remove it there, or run "roundtable region link"`,
		"remote_region", region)
}

// linkedAddresses returns the addresses of each linked region. The catalog overrides the configuration.
func linkedAddresses(configured map[string][]string, state *catalog.State) map[string][]string {
	all := map[string][]string{}
	maps.Copy(all, configured)
	for region, l := range state.Links {
		if l.Unlinked {
			delete(all, region)
		} else if len(l.Addresses) > 0 {
			all[region] = l.Addresses
		}
	}
	return all
}

func (s *linkSet) dial(region string, addresses []string) (*link.Link, error) {
	c := s.config
	return link.Open(link.Options{
		Self:      c.Self,
		Remote:    region,
		Addresses: addresses,
		Registry:  registryOf(c),
		Members:   c.Cluster.Members(),
		Inbound:   slices.Contains(c.InboundRemotes, region),
		Level:     func() command.ClusterVersion { return c.Cluster.State().Region.Level },
		Dial:      func(ctx context.Context, address string) (net.Conn, error) { return s.connect(ctx, region, address) },
		Throttle:  s.throttle(region),
		Lanes:     c.Lanes,
		Pacer:     s.pacer,
		Events:    c.Events,
		Logger:    c.Logger,
	})
}

// connect opens a connection to a node of a region.
func (s *linkSet) connect(ctx context.Context, region, address string) (net.Conn, error) {
	return s.config.Peers.Connect(ctx, region, func(ctx context.Context) (net.Conn, error) {
		conn, err := s.config.Dial(ctx, region, address)
		if err == nil {
			limitUnsent(conn)
		}
		return conn, err
	})
}

// throttle applies whichever cap the catalog has for a region at the time of each batch.
func (s *linkSet) throttle(region string) link.Throttle {
	if s.config.Buckets == nil {
		return nil
	}
	return bandwidth.New(s.config.Buckets, region, func() int64 {
		if state := s.current.Load().state; state != nil && state.Links[region] != nil {
			return state.Links[region].Bandwidth
		}
		return 0
	})
}

// setPaused pauses or resumes both directions. A pause outlasts a change of the addresses.
func (s *linkSet) setPaused(region string, paused bool) error {
	s.snapshot()
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.current.Load().links[region]
	if l == nil {
		return errUnknownRegion(region)
	}
	s.mu.paused[region] = paused
	if paused {
		l.Pause()
		s.server.Pause(region)
	} else {
		s.server.Resume(region)
		l.Resume()
	}
	return nil
}

// Link returns the current link to a region, or nil. A link is closed and replaced when the
// region's addresses or ID change, which happens only with a change of the catalog.
func (r *Replicator) Link(region string) *link.Link { return r.links.snapshot().links[region] }

// Links returns the current link to each other region.
func (r *Replicator) Links() map[string]*link.Link { return maps.Clone(r.links.snapshot().links) }

// LinkedRegions returns the names of the linked regions, in order.
func (r *Replicator) LinkedRegions() []string {
	return slices.Sorted(maps.Keys(r.links.snapshot().links))
}

// Addresses returns where this node reaches a region, or nil if it is not linked. The caller must
// not change them.
func (r *Replicator) Addresses(region string) []string { return r.links.snapshot().addresses[region] }

// Pause cuts the links to and from a region at this node, as if the network
// had failed, until Resume.
func (r *Replicator) Pause(region string) error { return r.links.setPaused(region, true) }

// Resume ends a Pause.
func (r *Replicator) Resume(region string) error { return r.links.setPaused(region, false) }

func errUnknownRegion(region string) error {
	return storage.Errorf(storage.Unavailable, "region %s is not linked", region)
}

// remoteCalls is what the manager of global tables and repair need of a link.
type remoteCalls interface {
	globaltable.Link
	antientropy.Link
}

func (r *Replicator) linkOrNone(region string) remoteCalls {
	if l := r.Link(region); l != nil {
		return l
	}
	return noLink{region}
}

// noLink stands in for the link to a region that was unlinked while it was in use.
type noLink struct{ region string }

func (noLink) Up() bool                 { return false }
func (noLink) Refused() bool            { return false }
func (noLink) Reached() <-chan struct{} { return nil }
func (n noLink) Err() error             { return errUnknownRegion(n.region) }

func (n noLink) Exchange(context.Context, []byte) ([]byte, error)    { return nil, n.Err() }
func (n noLink) Lack(context.Context, *link.Shipment) ([]int, error) { return nil, n.Err() }

func (n noLink) Ship(_ *link.Shipment, done func(link.Verdict, error)) { done(link.Verdict{}, n.Err()) }

func (n noLink) Inquire(context.Context, string) (link.Presence, error) {
	return link.Presence{}, n.Err()
}

func (n noLink) Leave(context.Context, string, bool) (consent link.Consent, err error) {
	return consent, n.Err()
}

func (n noLink) Compare(context.Context, link.Comparison) (link.Compared, error) {
	return link.Compared{}, n.Err()
}
