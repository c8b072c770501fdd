package node

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/host"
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
}

// Inventory describes a running node.
func (n *Node) Inventory() (*Inventory, error) {
	peers, err := n.host.Survivors()
	if err != nil {
		return nil, err
	}
	return n.inventory(peers)
}

func (n *Node) inventory(peers []host.Survivor) (*Inventory, error) {
	f := n.identity.read()
	inv := &Inventory{Node: f.Node, Store: f.Store, Recovered: f.Recovered}
	for _, p := range peers {
		if p.Nothing {
			continue
		}
		meta := p.State.Meta()
		inv.Copies = append(inv.Copies, Copy{
			Group: p.Group, Peer: p.Peer, TableID: p.Table, Lo: meta.Lo, Hi: meta.Hi,
			Items: meta.Items, Term: p.Term, Last: p.Last, Written: p.Written, Behind: p.Behind,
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

var errInspected = errors.New("the data directory was only opened for inspection")

// Inspect describes a stopped node without starting or changing its peers.
func Inspect(c Config) (inv *Inventory, err error) {
	c.isolate()
	c.Fatal = func(error) {} // no peer runs, and New returns disk errors
	c.survive = func(n *Node, peers []host.Survivor) (err error) {
		if inv, err = n.inventory(peers); err != nil {
			return err
		}
		return errInspected
	}
	if _, err := New(c); !errors.Is(err, errInspected) {
		return nil, err
	}
	return inv, nil
}

// Identify sets ID and Region to the names stored in the data directory, and Cluster too if it is empty.
func (c *Config) Identify() error {
	var f facts
	if err := f.read(filepath.Join(c.Dir, identityFile)); err != nil {
		return err
	}
	if c.ID, c.Region = f.Node, f.Region; c.Cluster == "" {
		c.Cluster = f.Cluster
	}
	return nil
}

// isolate disconnects a node from all others.
func (c *Config) isolate() {
	c.Gossip, c.Expect = nil, 1
	c.Listener = deaf{make(chan struct{})}
	c.Dial = func(context.Context, string) (net.Conn, error) { return nil, errAlone }
}
