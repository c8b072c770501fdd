package partial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Scope says which links fail.
type Scope string

// The scopes, in terms of a Fault's Node and Other.
const (
	LAN   Scope = "lan"   // the link between the two, in one region
	WAN   Scope = "wan"   // all links between their regions
	NoWAN Scope = "nowan" // the node's links to other regions
	NoLAN Scope = "nolan" // the node's links in its own region
)

// Mode says how links fail. Packets are always dropped silently.
type Mode string

// The modes.
const (
	Down   Mode = "down"
	OneWay Mode = "oneway" // only what the node, or its region, sends is dropped
	Flap   Mode = "flap"   // down and up in turn, for 1 to 20 seconds
	Large  Mode = "large"  // only packets over MTU bytes are dropped
)

// MTU is the size of the largest packet that passes in the mode Large.
const MTU = 1400

// Scopes returns all scopes.
func Scopes() []Scope { return []Scope{LAN, WAN, NoWAN, NoLAN} }

// Modes returns all modes.
func Modes() []Mode { return []Mode{Down, OneWay, Flap, Large} }

// Link is one direction between two nodes, by their names.
type Link struct{ From, To string }

// Network injects faults.
type Network interface {
	// Drop makes links drop all packets, or only the large ones.
	Drop(links []Link, onlyLarge bool) error
	// Restore undoes Drop.
	Restore(links []Link) error
}

// Fault is one partial failure. It must leave every partition a connected quorum.
type Fault struct {
	Scope Scope
	Mode  Mode
	// Node is the target. Other is needed only for the scopes LAN and WAN.
	Node, Other *Node
	// Idle starts the clients only Delay after the fault, and counts all times from then. Otherwise they are already working.
	Idle  bool
	Delay time.Duration
	// Burst, with Idle, makes each client write only once, so that no later write can set replication going again.
	Burst bool
	// Hot adds a client at Node that is busy enough to attract the leader of the first partition.
	Hot bool
	// Hold is how long the fault lasts after recovery was due.
	Hold time.Duration
}

func (f Fault) String() string {
	how := map[Mode]string{Down: "down", OneWay: "down one way", Flap: "flapping", Large: "dropping large packets"}[f.Mode]
	switch f.Scope {
	case LAN:
		return fmt.Sprintf("link from %s to %s %s", f.Node.Name, f.Other.Name, how)
	case WAN:
		return fmt.Sprintf("link from %s to %s %s", f.Node.Region, f.Other.Region, how)
	case NoWAN:
		return fmt.Sprintf("WAN of %s %s", f.Node.Name, how)
	}
	return fmt.Sprintf("LAN of %s %s", f.Node.Name, how)
}

// outbound reports whether a link fails and leads away from the target.
func (f Fault) outbound(from, to *Node) bool {
	switch f.Scope {
	case LAN:
		return from == f.Node && to == f.Other
	case WAN:
		return from.Region == f.Node.Region && to.Region == f.Other.Region
	case NoWAN:
		return from == f.Node && to.Region != from.Region
	}
	return from == f.Node && to != from && to.Region == from.Region
}

func (f Fault) links(nodes []*Node) (links []Link) {
	for _, from := range nodes {
		for _, to := range nodes {
			if f.outbound(from, to) || f.Mode != OneWay && f.outbound(to, from) {
				links = append(links, Link{from.Name, to.Name})
			}
		}
	}
	return links
}

// singlesOut reports whether a node is worse connected than others of its region, and so may fail its traffic check.
func (f Fault) singlesOut(n *Node) bool {
	return f.Scope != WAN && n == f.Node || f.Scope == LAN && n == f.Other
}

// affects reports whether a node is worse connected than some other node.
func (f Fault) affects(n *Node) bool {
	return f.singlesOut(n) || f.Scope == WAN && (n.Region == f.Node.Region || n.Region == f.Other.Region)
}

// separates reports whether all direct links between two regions fail.
func (f Fault) separates(a, b string) bool {
	return f.Scope == WAN && (a == f.Node.Region && b == f.Other.Region || b == f.Node.Region && a == f.Other.Region)
}

// flaps is the cycle of a flapping link, in seconds: down, up, down and so on.
var flaps = []int{3, 2, 6, 3, 20, 8, 1, 1}

// due is when recovery must be complete. Nodes need not react to a flapping link before its longest outage.
func (f Fault) due() time.Duration {
	due := Limit
	if f.Mode == Flap {
		for _, seconds := range flaps[:slices.Index(flaps, slices.Max(flaps))] {
			due += time.Duration(seconds) * time.Second
		}
	}
	return due
}

// Duration is how long clients work under the fault.
func (f Fault) Duration() time.Duration { return f.due() + f.Hold }

// Inject breaks the fault's links among nodes until ctx ends, and then restores them. It is for callers that have
// clients and checks of their own.
func (f Fault) Inject(ctx context.Context, network Network, nodes []*Node) error {
	links := f.links(nodes)
	return errors.Join(f.inject(ctx, network, links), network.Restore(links))
}

// inject keeps the links broken until ctx ends. The caller restores them.
func (f Fault) inject(ctx context.Context, network Network, links []Link) error {
	err := network.Drop(links, f.Mode == Large)
	for i := 0; err == nil && loop.Sleep(ctx, time.Duration(flaps[i%len(flaps)])*time.Second); i++ {
		switch {
		case f.Mode != Flap:
		case i%2 == 0:
			err = network.Restore(links)
		default:
			err = network.Drop(links, false)
		}
	}
	return err
}
