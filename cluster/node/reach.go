package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
)

func (n assembler) wireReach() {
	n.Reach = reach.New(reach.Options{
		ID:        n.config.ID,
		Nodes:     func() []cluster.NodeID { return n.catalog.State().NodeIDs() },
		Transport: n.transport,
		Pad:       !n.config.Lent, // traffic between regions is expensive
	})
	n.transport.Handle(transport.Reach, n.Reach.Serve)
}
