package recovery

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

// Inventory lists what one node can contribute to the recovery of its cluster.
type Inventory struct {
	Node  cluster.NodeID `json:"node"`
	Store string         `json:"store"`
	// Recovered is the attempt number of the last recovery plan that the node completed.
	Recovered int    `json:"recovered,omitempty"`
	Copies    []Copy `json:"copies,omitempty"`
	// Catalog is what the node's own catalog peer has applied, nil if it has no such peer.
	Catalog *catalog.State `json:"-"`
}

// Copy describes a peer that holds data.
type Copy struct {
	Group   cluster.GroupID `json:"group"`
	Peer    cluster.PeerID  `json:"peer"`
	TableID string          `json:"tableId"`
	Lo      []byte          `json:"lo,omitempty"`
	Hi      []byte          `json:"hi,omitempty"`
	// Items does not count the log tail.
	Items int64 `json:"items"`
	// Term and Last identify the last log entry. Written is the time of the last write.
	Term    uint64    `json:"term"`
	Last    uint64    `json:"last"`
	Written time.Time `json:"written"`
	// Behind means that the peer is not a voter.
	Behind bool `json:"behind,omitempty"`
	// Damaged means that the peer has lost keys to a damaged file, was outvoted, or has failed a check of its counts.
	Damaged bool `json:"damaged,omitempty"`
	// Outdated is set by BestCopies if a damaged copy has later entries.
	Outdated bool `json:"outdated,omitempty"`
	// Parent is the group whose split created this one. Split is set if this one has retired.
	Parent cluster.GroupID `json:"parent,omitempty"`
	Split  *catalog.Split  `json:"split,omitempty"`
}

// TakeInventory describes the peers of a disk.
func TakeInventory(f datadir.Record, peers []host.Survivor) (*Inventory, error) {
	inv := &Inventory{Node: f.Node, Store: f.Store, Recovered: f.Recovered}
	for _, p := range peers {
		if p.Uninitialized {
			continue
		}
		meta := p.State.Meta()
		inv.Copies = append(inv.Copies, Copy{
			Group: p.Group, Peer: p.Peer, TableID: p.Table, Lo: meta.Lo, Hi: meta.Hi,
			Items: meta.Items, Term: p.Term, Last: p.Last, Written: p.Written, Behind: p.Behind,
			Damaged: p.Damaged || p.State.CheckCopyable() != nil,
			Parent:  p.Parent, Split: splitOf(meta),
		})
		if p.Group == cluster.CatalogGroup {
			var err error
			if inv.Catalog, err = catalog.Read(p.State); err != nil {
				return nil, err
			}
		}
	}
	return inv, nil
}
