package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/reach"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func (n *Node) wireReach() {
	n.reach = reach.New(reach.Options{
		ID:        n.config.ID,
		Nodes:     func() []cluster.NodeID { return n.catalog.State().NodeIDs() },
		Transport: n.transport,
		Pad:       !n.config.Lent, // traffic between regions is expensive
	})
	n.transport.Handle(transport.Reach, n.reach.Serve)
}

// BrokenLinks lists the nodes and regions from which this node gets no answers.
func (n *Node) BrokenLinks() []reach.BrokenLink { return n.reach.View().BrokenLinks() }

// Reaches reports whether the link to another node is not broken.
func (n *Node) Reaches(id cluster.NodeID) bool { return n.reach.View().Reaches(id) }

// Isolated reports whether this node reaches no majority of its cluster's nodes.
func (n *Node) Isolated() bool { return n.reach.View().Isolated() }

// WatchRegions sets the function that says of each linked region whether it responds to this node.
// The leaders of global tables move to the nodes that reach their regions. f also has the links to the
// suspects tested with large packets.
func (n *Node) WatchRegions(f func(suspects []string) map[string]bool) { n.reach.WatchRegions(f) }
