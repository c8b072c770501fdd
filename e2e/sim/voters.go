package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// embeddedID is the machine's node ID in the multi-region cluster.
func (n *Node) embeddedID() cluster.NodeID { return n.id + "@" + cluster.NodeID(n.region.Name) }

// embeddedNodes is the running nodes of the multi-region cluster.
func (w *World) embeddedNodes() []*node.Node {
	var all []*node.Node
	for _, r := range w.Regions {
		for _, p := range r.processes() {
			if e := p.embedded(); e != nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// strongCatalog is the newest catalog of the multi-region cluster that a running node has.
func (w *World) strongCatalog() *catalog.State {
	newest := new(catalog.State)
	for _, e := range w.embeddedNodes() {
		if s := e.Catalog().State(); s.Revision > newest.Revision {
			newest = s
		}
	}
	return newest
}

// strongPeers is the running peers of a group of the multi-region cluster.
func (w *World) strongPeers(id cluster.GroupID) []*group.Group {
	var peers []*group.Group
	for _, e := range w.embeddedNodes() {
		if g, ok := e.Host().Group(id); ok {
			peers = append(peers, g)
		}
	}
	return peers
}

// mostInOneRegion is the largest number of peers that share a region.
func mostInOneRegion(peers []cluster.PeerID) int {
	most, count := 0, map[string]int{}
	for _, peer := range peers {
		_, region, _ := strings.Cut(string(peer.Node), "@")
		count[region]++
		most = max(most, count[region])
	}
	return most
}

// watchVoters samples the placement until ctx ends, and reports the first violation.
func (w *World) watchVoters(ctx context.Context) {
	_ = w.Await(ctx, glance, func() bool {
		err := w.checkVoters()
		if err != nil {
			w.unexpected(err)
		}
		return err != nil
	})
}

// checkVoters checks what must hold at all times. While a peer moves within a region, Raft has
// two voters there, but they are never a majority.
func (w *World) checkVoters() error {
	for id, p := range w.strongCatalog().Groups {
		if mostInOneRegion(p.Peers) > 1 {
			return &check.Violation{Promise: OneVoterPerRegion, Detail: fmt.Sprintf("the catalog places %v on %v", id, p.Peers)}
		}
		for _, g := range w.strongPeers(id) {
			c, err := g.Configuration()
			if err != nil {
				return err
			}
			var voters []cluster.PeerID
			for _, m := range c.Members {
				if m.Voter {
					voters = append(voters, m.Peer)
				}
			}
			if 2*mostInOneRegion(voters) > len(voters) {
				return &check.Violation{Promise: OneVoterPerRegion, Detail: fmt.Sprintf("%v has the voters %v", id, voters)}
			}
		}
	}
	return nil
}

// placementSettled reports why some group does not have exactly its three voters running.
func (w *World) placementSettled() error {
	s := w.strongCatalog()
	if len(s.Nodes) != len(w.nodes()) {
		return fmt.Errorf("the multi-region cluster has the nodes %v, want %d", s.NodeIDs(), len(w.nodes()))
	}
	for id, p := range s.Groups {
		peers := w.strongPeers(id)
		if len(p.Peers) != strongRegions || len(peers) != strongRegions {
			return fmt.Errorf("%v is placed on %v and has %d running peers", id, p.Peers, len(peers))
		}
		for _, g := range peers {
			if c, err := g.Configuration(); err != nil || !c.Consists(p.Peers) {
				return errors.Join(err, fmt.Errorf("%v has the members %v at %v, want %v", id, c.Members, g.Peer(), p.Peers))
			}
		}
	}
	return nil
}

func checkHashes(sums []uint64) error {
	if slices.Min(sums) != slices.Max(sums) {
		return &check.Violation{Promise: "peers of a group hold the same", Detail: fmt.Sprintf("their hashes are %x", sums)}
	}
	return nil
}

// compareStrongPeers is ComparePeers for the multi-region cluster.
func (w *World) compareStrongPeers(ctx context.Context) error {
	s := w.strongCatalog()
	for id, p := range s.Groups {
		var peers []*group.Group
		var sums []uint64
		if err := w.eventually(ctx, func(context.Context) (err error) {
			peers = w.strongPeers(id)
			sums, err = hashesAtOneIndex(peers)
			return err
		}); err != nil {
			return fmt.Errorf("%v: %w", id, err)
		}
		if err := checkHashes(sums); err != nil {
			return fmt.Errorf("%v: %w", id, err)
		}
		if t, ok := s.TableByID(p.TableID); ok {
			if err := w.checkDerived(t, peers[0].Machine(), func(id cluster.GroupID) *machine.Partition { return newestPeer(w.strongPeers(id)) }); err != nil {
				return fmt.Errorf("%v: %w", id, err)
			}
		}
	}
	return nil
}

func hashesAtOneIndex(peers []*group.Group) ([]uint64, error) {
	var applied, sums []uint64
	for _, g := range peers {
		at, sum, err := g.Machine().Hash()
		if err != nil {
			return nil, err
		}
		applied, sums = append(applied, at), append(sums, sum)
	}
	if len(applied) != strongRegions || slices.Min(applied) != slices.Max(applied) {
		return nil, fmt.Errorf("the peers have applied %v", applied)
	}
	return sums, nil
}

// firstPartition is that of the strong table, nil if no running node knows it.
func (w *World) firstPartition() *catalog.Partition {
	s := w.strongCatalog()
	for _, t := range s.Tables {
		if len(t.Partitions) > 0 {
			return s.Groups[t.Partitions[0].Group]
		}
	}
	return nil
}

// has reports whether the machine has a role.
func (n *Node) has(role Role) bool {
	switch role {
	case Copied:
		return n.disk.copied.dir != ""
	case InitialMember:
		return n.founder
	case Voter:
		p := n.region.world.firstPartition()
		return p != nil && slices.Contains(p.Nodes(), n.embeddedID())
	}
	return false
}

// noteFounders marks the machines that have bootstrapped the multi-region cluster.
func (w *World) noteFounders() {
	for _, n := range w.nodes() {
		for _, u := range n.process().Node.Catalog().State().Unions {
			n.founder = u.InitialMembers[n.region.Name] == n.id
		}
	}
}

// killStrongLeader cuts the power of the machine that leads the first partition.
func (w *World) killStrongLeader() error {
	p := w.firstPartition()
	if p == nil {
		return nil
	}
	for _, g := range w.strongPeers(p.Group) {
		for _, n := range w.nodes() {
			if g.IsLeader() && g.Peer().Node == n.embeddedID() {
				return n.Kill(true)
			}
		}
	}
	return nil
}

// newestPeer is the state of the peer that has applied the most, or nil.
func newestPeer(peers []*group.Group) (newest *machine.Partition) {
	for _, g := range peers {
		if newest == nil || g.Machine().Meta().AppliedIndex > newest.Meta().AppliedIndex {
			newest = g.Machine()
		}
	}
	return newest
}
