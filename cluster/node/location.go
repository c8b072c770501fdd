package node

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/handshake"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Location is that of the node's data directory. It is unknown without Config.Host.
func (n *Node) Location() datadir.Location { return n.location }

// openCopyGuard fails if the data directory is known to be a copy of another node's.
func (n assembler) openCopyGuard() (err error) {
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

// CheckAddress fails until a call to the node's address has reached it. It uses no other node until then.
func (n *Node) CheckAddress() error { return n.copyGuard.CheckAddress() }

// AddressOf is where another node of the region serves nodes, as far as that is known.
func (n *Node) AddressOf(id cluster.NodeID) (string, bool) {
	if id != n.config.ID && n.CheckAddress() != nil {
		return "", false
	}
	return n.discovery.Resolve(id)
}

// callOwnAddress saves waiting for another node's call, if the region has no other machine. Otherwise it
// would prove nothing, because a clone in another network can have its original's name and IP address.
func (n *Node) callOwnAddress(ctx context.Context) {
	if n.CheckAddress() == nil {
		return
	}
	own, _ := netip.ParseAddrPort(n.config.Address) // a name is not a loopback address
	if !own.Addr().IsLoopback() && len(n.identity.Read().Addresses) > 1 {
		return
	}
	for retry := (loop.Backoff{Min: 50 * time.Millisecond, Max: 5 * time.Second}); n.CheckAddress() != nil; {
		if n.transport.CallSelf(ctx, n.config.Address); !retry.Sleep(ctx) {
			return
		}
	}
}

// admit checks this node first, because a copy must not judge others by its outdated catalog.
func (n *Node) admit(g transport.Handshake) error {
	if err := n.copyGuard.Admit(g); err != nil {
		return err
	}
	return n.gate.Admit(g)
}
