// Package handshake decides which nodes may connect or gossip. It refuses other regions and
// clusters, removed disks and outdated binaries, admits replacement disks, and detects a region
// that was bootstrapped twice.
//
// A refusal of kind storage.Validation is final and stops the refused node. Others are retried.
package handshake

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// GateOptions configures a Gate.
type GateOptions struct {
	ID      cluster.NodeID
	Region  string
	Cluster string
	Address string
	// MaxVersion is the highest cluster version that this binary supports.
	MaxVersion command.ClusterVersion
	// MultiRegion is set for an embedded node.
	MultiRegion bool
	// Expect is the number of initial members.
	Expect int
	// Recovering is set if the node was opened for disaster recovery.
	Recovering bool
	Identity   *datadir.Identity
	Catalog    Catalog
	Transport  Transport
	Discovery  Discovery
	Replacer   *DiskReplacer
	// Fatal stops the node.
	Fatal func(error)
}

// Gate checks other nodes against this node's identity and catalog.
type Gate struct {
	opts       GateOptions
	duplicates duplicateRegions
	// caller is the last node of an existing region that has sent this one a handshake.
	caller atomic.Pointer[cluster.NodeID]
}

// NewGate returns a Gate.
func NewGate(o GateOptions) *Gate {
	return &Gate{opts: o}
}

// Handshake is this node's half of the handshake.
func (gate *Gate) Handshake() transport.Handshake {
	f := gate.opts.Identity.Read()
	return transport.Handshake{
		Cluster:        gate.opts.Cluster,
		Account:        f.Account,
		Region:         gate.opts.Region,
		RegionID:       gate.opts.Discovery.RegionID(),
		Store:          f.Store,
		Boot:           f.Boot,
		ClusterVersion: uint8(gate.opts.MaxVersion),
		Address:        gate.opts.Address,
	}
}

// Admit checks another node's half of the handshake.
func (gate *Gate) Admit(g transport.Handshake) error {
	s := gate.opts.Catalog.State()
	if g.RegionID != "" && g.Region == gate.opts.Region && g.Cluster == gate.opts.Cluster {
		gate.caller.Store(new(g.Node))
	}
	if command.ClusterVersion(g.ClusterVersion) < command.MinVersion {
		return gate.checkVersion(s, g) // its handshake may lack what the other checks need
	}
	if err := cmp.Or(gate.checkFormerMember(g.Node, g.RegionID, g.Store), gate.checkOrigin(g.Node, origin{g.Cluster, g.Region, g.RegionID}), gate.checkAccount(g)); err != nil {
		return err
	}
	if known, ok := s.Nodes[g.Node]; ok && known.Store != g.Store {
		return gate.opts.Replacer.admitDisk(known, g.Store)
	}
	return gate.checkVersion(s, g)
}

// Caller returns a node whose handshake has shown that a region of this name exists, or "".
func (gate *Gate) Caller() cluster.NodeID {
	if id := gate.caller.Load(); id != nil {
		return *id
	}
	return ""
}

// AdmitGossip returns why a gossiping node must be ignored, or nil.
func (gate *Gate) AdmitGossip(m gossip.Meta) error {
	if err := gate.checkFormerMember(m.NodeID, m.RegionID, m.Store); err != nil {
		// Under an ID that this region never had, the disk was recovered too.
		r := &gate.opts.Catalog.State().Region
		if slices.Contains(r.LeftStores, m.Store) && m.Cluster == gate.opts.Cluster && m.RegionID != "" && m.RegionID != r.ID && !slices.Contains(r.Former, m.RegionID) {
			gate.duplicates.note(m)
		}
		return err
	}
	// Older releases send neither field. They cannot reach another region's pool by
	// mistake, and disk ids are unique.
	if m.Cluster != "" || m.RegionID != "" {
		if err := gate.checkOrigin(m.NodeID, origin{m.Cluster, gate.opts.Region, m.RegionID}); err != nil {
			if id := gate.opts.Discovery.RegionID(); m.Cluster == gate.opts.Cluster && id != "" && m.RegionID != "" && m.RegionID != id {
				gate.duplicates.note(m)
			}
			return err
		}
	}
	gate.opts.Replacer.noteGossip(m)
	if known, ok := gate.opts.Catalog.State().Nodes[m.NodeID]; ok && known.Store != m.Store {
		return gate.opts.Replacer.admitDisk(known, m.Store)
	}
	return nil
}

// origin identifies the region that a node belongs to.
type origin struct{ cluster, region, id string }

// checkOrigin refuses a node of another region. Ids take precedence over names, which deployments
// often share.
func (gate *Gate) checkOrigin(id cluster.NodeID, remote origin) error {
	here := origin{gate.opts.Cluster, gate.opts.Region, gate.opts.Discovery.RegionID()}
	switch {
	case here.id != "" && here.id == remote.id:
		return gate.checkClusterName(id, remote.cluster)
	case here.id != "" && remote.id != "":
		return fmt.Errorf("node %s belongs to another region also named %s: its region id is %s, ours is %s", id, remote.region, remote.id, here.id)
	case remote.cluster != here.cluster || remote.region != here.region:
		return fmt.Errorf("node %s belongs to region %s of cluster %s, this is region %s of cluster %s", id, remote.region, remote.cluster, here.region, here.cluster)
	}
	return nil
}

// checkFormerMember refuses a disk that was removed, replaced or left out of a recovery. Groups may
// still list its peers, which could undo later writes.
func (gate *Gate) checkFormerMember(id cluster.NodeID, regionID, store string) error {
	if d := gate.opts.Catalog.State().Departures[store]; d != nil && d.Done {
		return RemovedError(d, gate.opts.Region)
	}
	r := &gate.opts.Catalog.State().Region
	if !slices.Contains(r.LeftStores, store) && !slices.Contains(gate.opts.Identity.Read().Left, store) && !slices.Contains(r.Former, regionID) {
		return nil
	}
	return storage.Validationf("region %s was recovered without node %s, whose disk predates the recovery: start it with an empty data directory",
		gate.opts.Region, id)
}

// checkClusterName refuses a node of this region with a different cluster name: the groups it led
// would not replicate to other regions. The refusal is final only once this node's name is pinned.
func (gate *Gate) checkClusterName(id cluster.NodeID, name string) error {
	switch {
	case name == "" || name == gate.opts.Cluster:
		return nil
	case gate.opts.Identity.Read().Cluster == "":
		return fmt.Errorf("node %s has --cluster %s, but this node has --cluster %s: all nodes of region %s need the same name",
			id, name, gate.opts.Cluster, gate.opts.Region)
	}
	return storage.Validationf("region %s belongs to cluster %s, but node %s has --cluster %s: restart it with the same name as the other nodes",
		gate.opts.Region, gate.opts.Cluster, id, name)
}

// checkAccount refuses a node with another account ID, under which policies would match other requests. The
// refusal is final only once this node has joined, because until then its own ID may be the wrong one.
func (gate *Gate) checkAccount(g transport.Handshake) error {
	f := gate.opts.Identity.Read()
	here, remote := datadir.AccountID(f.Account), datadir.AccountID(g.Account)
	switch {
	case here == remote:
		return nil
	case !f.HasJoined():
		return fmt.Errorf("node %s has account ID %s, but this node has %s: all nodes of region %s need the same --account-id", g.Node, remote, here, gate.opts.Region)
	}
	return storage.Validationf("region %s has account ID %s, but node %s has %s: restart it with --account-id %[2]s",
		gate.opts.Region, here, g.Node, remote)
}

// PinClusterName persists the cluster name once a majority uses it. Older directories have none,
// and this node's configured name may be wrong.
func (gate *Gate) PinClusterName(s *catalog.State) error {
	if gate.opts.Identity.Read().Cluster != "" || gate.opts.Recovering || len(s.Nodes) == 0 || !gate.opts.Identity.BootstrapComplete(s) {
		return nil
	}
	agree := 0
	for id := range s.Nodes {
		if g, ok := gate.opts.Transport.LastHandshake(id); id == gate.opts.ID || ok && g.Cluster == gate.opts.Cluster {
			agree++
		}
	}
	if 2*agree <= len(s.Nodes) {
		return nil
	}
	err := gate.opts.Identity.Update(func(f *datadir.Record) { f.Cluster = gate.opts.Cluster })
	if err != nil {
		gate.opts.Fatal(err)
	}
	return err
}
