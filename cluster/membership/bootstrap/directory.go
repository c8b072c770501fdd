package bootstrap

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
)

// Gossip is the node's view of the gossip pool.
type Gossip interface {
	Nodes() []gossip.Meta
	Latest(id cluster.NodeID) (gossip.Meta, bool)
	Runs(id cluster.NodeID, store string) bool
	Announce(regionID string, catalog []cluster.PeerID) error
}

// DirectoryOptions configures a Directory.
type DirectoryOptions struct {
	ID        cluster.NodeID
	Address   string
	Identity  *datadir.Identity
	Catalog   Catalog
	Transport Transport
	// Gossip returns nil until gossip has started.
	Gossip func() Gossip
	// Fatal stops the node.
	Fatal  func(error)
	Logger *slog.Logger
}

// Directory reports which nodes are up, their addresses, and the peers of the catalog group. It
// combines gossip, handshakes, the catalog and the identity file.
type Directory struct {
	opts DirectoryOptions
	// joining is the id of the region that a new node has begun to join.
	joining atomic.Pointer[string]
}

// NewDirectory returns a Directory.
func NewDirectory(o DirectoryOptions) *Directory {
	dir := &Directory{opts: o}
	if previous := dir.MovedFrom(); previous != "" && len(o.Identity.Read().Addresses) > 1 {
		o.Logger.Warn("this data directory was used at another address, so the node finds others only through --seeds, unless it has none and is still on the same machine; if it is a copy, stop it and run roundtable detach", "address", previous)
	}
	return dir
}

// Alive lists the nodes that gossip considers alive.
func (dir *Directory) Alive() []gossip.Meta {
	members := dir.opts.Gossip()
	if members == nil {
		return nil
	}
	return members.Nodes()
}

// Up is the set of live nodes, including this one.
func (dir *Directory) Up() map[cluster.NodeID]bool {
	up := map[cluster.NodeID]bool{dir.opts.ID: true}
	for _, m := range dir.Alive() {
		up[m.NodeID] = true
	}
	return up
}

// Running reports whether a node is up with its registered disk.
func (dir *Directory) Running(known *catalog.Node) bool {
	members := dir.opts.Gossip()
	return known.ID == dir.opts.ID || members != nil && members.Runs(known.ID, known.Store)
}

// Resolve returns the address of a node's latest known start. It compares all sources, because a
// node that has moved may have reached only some of the others.
func (dir *Directory) Resolve(id cluster.NodeID) (string, bool) {
	address, boot := dir.opts.Identity.Read().Addresses[id], uint64(0)
	if known, ok := dir.opts.Catalog.State().Nodes[id]; ok {
		address, boot = known.Address, known.Boot
	}
	if dir.MovedFrom() != "" {
		if id == dir.opts.ID {
			return dir.opts.Address, true
		}
		address, boot = "", 0
	}
	if members := dir.opts.Gossip(); members != nil {
		if m, ok := members.Latest(id); ok && m.Boot >= boot {
			address, boot = m.PeerAddr, m.Boot
		}
	}
	if g, ok := dir.opts.Transport.LastHandshake(id); ok && g.Address != "" && g.Boot >= boot {
		address = g.Address
	}
	return address, address != ""
}

// MovedFrom returns this disk's previous address, until the node has met all others from its new one.
// It may be a copy that must not reach the original's nodes, so it uses no stored address until then.
func (dir *Directory) MovedFrom() string {
	if previous := dir.opts.Identity.Read().Addresses[dir.opts.ID]; previous != dir.opts.Address {
		return previous
	}
	return ""
}

// metAll reports whether this process has met each node at the address that the catalog has for it.
func (dir *Directory) metAll() bool {
	s := dir.opts.Catalog.State()
	nodes := s.NodeIDs()
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(id cluster.NodeID) bool {
		address, _ := dir.Resolve(id)
		return address != s.Nodes[id].Address
	})
}

// RegionID is the id of the region that this node belongs to or is joining, or empty.
func (dir *Directory) RegionID() string {
	if id := dir.opts.Identity.Read().RegionID; id != "" {
		return id
	}
	if id := dir.joining.Load(); id != nil {
		return *id
	}
	return ""
}

// CatalogPeers returns the catalog group's peers from the catalog, else the identity file, else
// gossip.
func (dir *Directory) CatalogPeers() []cluster.PeerID {
	if p, ok := dir.opts.Catalog.State().Groups[cluster.CatalogGroup]; ok {
		return p.Peers
	}
	if peers := dir.opts.Identity.Read().Catalog; len(peers) > 0 {
		return peers
	}
	return dir.announcedCatalog()
}

// announcedCatalog returns the catalog peers that other nodes announce, and adopts their region id.
// It returns nil while they announce different regions.
func (dir *Directory) announcedCatalog() []cluster.PeerID {
	var peers []cluster.PeerID
	region := ""
	for _, m := range dir.Alive() {
		if len(m.Catalog) == 0 {
			continue
		}
		if region != "" && m.RegionID != "" && region != m.RegionID {
			dir.opts.Logger.Warn("cannot join: gossip shows two regions with this name; check the seeds", "ids", []string{region, m.RegionID})
			return nil
		}
		region = cmp.Or(region, m.RegionID)
		if peers == nil {
			peers = m.Catalog
		}
	}
	if region != "" {
		dir.joining.Store(&region)
	}
	return peers
}

// CatalogCandidates is CatalogPeers plus all announced peers, since every peer may have moved while
// this node was down.
func (dir *Directory) CatalogCandidates() []cluster.PeerID {
	peers := slices.Clone(dir.CatalogPeers())
	for _, m := range dir.Alive() {
		for _, peer := range m.Catalog {
			if !slices.Contains(peers, peer) {
				peers = append(peers, peer)
			}
		}
	}
	return peers
}

// PublishCatalog gossips the catalog's peers, and persists them with the nodes' addresses.
func (dir *Directory) PublishCatalog(peers []cluster.PeerID) error {
	f := dir.opts.Identity.Read()
	if members := dir.opts.Gossip(); members != nil {
		if err := members.Announce(f.RegionID, peers); err != nil {
			dir.opts.Logger.Warn("failed to gossip the catalog's peers", "error", err)
		}
	}
	addresses := maps.Clone(f.Addresses)
	if addresses == nil {
		addresses = map[cluster.NodeID]string{}
	}
	for _, m := range dir.Alive() {
		addresses[m.NodeID] = m.PeerAddr
	}
	addresses[dir.opts.ID] = dir.opts.Address
	if previous := dir.MovedFrom(); previous != "" && !dir.metAll() {
		addresses[dir.opts.ID] = previous
	}
	if slices.Equal(f.Catalog, peers) && maps.Equal(f.Addresses, addresses) {
		return nil
	}
	err := dir.opts.Identity.Update(func(f *datadir.Record) { f.Catalog, f.Addresses = peers, addresses })
	if err != nil {
		dir.opts.Fatal(err)
	}
	return err
}
