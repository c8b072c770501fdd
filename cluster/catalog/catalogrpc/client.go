// Package catalogrpc connects a node's copy of the catalog to the catalog group, and implements
// both ends of the watch protocol.
package catalogrpc

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// ClientOptions configures a Client.
type ClientOptions struct {
	ID cluster.NodeID
	// Recovering is set if the node was opened for disaster recovery.
	Recovering bool
	Host       Host
	Transport  rpc.Caller
	Dispatcher Dispatcher
	Discovery  Discovery
	// State returns the cached catalog.
	State func() *catalog.State
}

// removedAfter is how long a reassigned peer may go without hearing from a leader before the node
// watches another one. A removed peer gets no notice, and is destroyed only later.
const removedAfter = 500 * time.Millisecond

// Client implements catalog.Source.
type Client struct {
	opts ClientOptions
}

// NewClient returns a Client.
func NewClient(o ClientOptions) *Client {
	return &Client{opts: o}
}

// Local is the state of this node's catalog peer, or nil if it has none that is kept up to date.
func (cl *Client) Local() *machine.Partition {
	g, ok := cl.opts.Host.Group(cluster.CatalogGroup)
	if !ok || g.Withheld() {
		return nil
	}
	p := cl.opts.State().Groups[cluster.CatalogGroup]
	if p != nil && !slices.Contains(p.Peers, g.Peer()) && !cl.opts.Recovering && !g.Fresh(removedAfter) {
		return nil
	}
	return g.Machine()
}

// Execute runs a command at the group's leader.
func (cl *Client) Execute(ctx context.Context, cmd *command.Command) (command.Result, error) {
	return cl.opts.Dispatcher.Execute(ctx, cl.target(), cmd)
}

// Get reads a record as the leader has it.
func (cl *Client) Get(ctx context.Context, key []byte) (layout.Record, error) {
	return cl.opts.Dispatcher.Get(ctx, cl.target(), key, true)
}

func (cl *Client) target() dispatch.Target {
	if g, ok := cl.opts.Host.Group(cluster.CatalogGroup); ok && cl.opts.Recovering {
		// During recovery, the catalog may not list its surviving peer.
		return dispatch.Target{Group: cluster.CatalogGroup, Peers: []cluster.PeerID{g.Peer()}}
	}
	return dispatch.Target{Group: cluster.CatalogGroup, Peers: cl.opts.Discovery.CatalogCandidates()}
}

// Watch asks each catalog peer in turn for the changes after a revision.
func (cl *Client) Watch(ctx context.Context, after uint64) (catalog.Delta, error) {
	err := storage.Errorf(storage.Unavailable, "no peer of the catalog is known")
	var cause error = err
	for _, peer := range cl.opts.Discovery.CatalogCandidates() {
		if peer.Node == cl.opts.ID {
			continue
		}
		delta, err := cl.WatchNode(ctx, peer.Node, after)
		if err == nil {
			return delta, nil
		}
		cause = err
	}
	return catalog.Delta{}, cause
}

// A watch request is a revision in eight bytes. If pagedWatch and the key of a catalog.Cursor
// follow, the reply is one page. If partialWatch follows, it is the first page, which may be a
// partial delta.
const (
	pagedWatch   = 1
	partialWatch = 2
)

// WatchNode asks one node for the changes after a revision.
func (cl *Client) WatchNode(ctx context.Context, peer cluster.NodeID, after uint64) (catalog.Delta, error) {
	return catalog.JoinPages(after, func(at catalog.Cursor) (catalog.Page, error) {
		if at.Key == "" && after > 0 {
			return cl.callWatch(ctx, peer, append(binary.BigEndian.AppendUint64(nil, after), partialWatch))
		}
		body := append(binary.BigEndian.AppendUint64(nil, at.Revision), pagedWatch)
		return cl.callWatch(ctx, peer, append(body, at.Key...))
	})
}

func (cl *Client) callWatch(ctx context.Context, peer cluster.NodeID, body []byte) (catalog.Page, error) {
	page, err := Method.Call(ctx, cl.opts.Transport, peer, body)
	if rpc.IsMalformed(err) {
		err = storage.Errorf(storage.Corrupt, "catalog: answer of %s: %w", peer, err)
	}
	return page, err
}
