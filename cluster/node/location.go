package node

import (
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/internal/datadir"
	"github.com/roundtabledb/roundtable/cluster/internal/handshake"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Location says where a data directory is. Compare two with Matches.
type Location = datadir.Location

// Location is that of the node's data directory. It is unknown without Config.Host.
func (n *Node) Location() Location { return n.location }

// openCopyGuard fails if the data directory is known to be a copy of another node's.
func (n *Node) openCopyGuard() (err error) {
	c := &n.config
	if c.InMemory || c.Lent || c.survive != nil || n.disk.StandIn() {
		return nil
	}
	if c.Host != "" {
		if n.location, err = datadir.Locate(c.Host, c.Dir); err != nil {
			return fmt.Errorf("locate the data directory: %w", err)
		}
	}
	return n.copyGuard.Open(handshake.CopyGuardOptions{
		Dir: c.Dir, Address: c.Address, Location: n.location, Identity: n.identity,
		Position: func() uint64 { return n.log.Position() }, Stop: n.refused,
	})
}

// admit checks this node first, because a copy must not judge others by its outdated catalog.
func (n *Node) admit(g transport.Greeting) error {
	if err := n.copyGuard.Admit(g); err != nil {
		return err
	}
	return n.gate.Admit(g)
}
