package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// catalogSource is how the catalog of a node reaches the catalog group.
type catalogSource struct{ n *Node }

var _ catalog.Source = catalogSource{}

// Local is this node's own peer.
func (s catalogSource) Local() *machine.Partition {
	g, ok := s.n.host.Group(cluster.CatalogGroup)
	if !ok {
		return nil
	}
	return g.Machine()
}

// Execute runs a command at the group's leader.
func (s catalogSource) Execute(ctx context.Context, cmd *command.Command) (command.Result, error) {
	return s.n.dispatcher.Execute(ctx, s.n.catalogTarget(), cmd)
}

func (n *Node) catalogTarget() dispatch.Target {
	if g, ok := n.host.Group(cluster.CatalogGroup); ok && n.config.survive != nil {
		// During recovery, the catalog may not list its surviving peer.
		return dispatch.Target{Group: cluster.CatalogGroup, Peers: []cluster.PeerID{g.Peer()}}
	}
	return dispatch.Target{Group: cluster.CatalogGroup, Peers: n.catalogPlaces()}
}

// catalogPlaces is the peers that the catalog may have now: those that this node knows, and
// those that others announce, since all may have moved while it was away.
func (n *Node) catalogPlaces() []cluster.PeerID {
	peers := slices.Clone(n.catalogPeers())
	for _, m := range n.alive() {
		for _, peer := range m.Catalog {
			if !slices.Contains(peers, peer) {
				peers = append(peers, peer)
			}
		}
	}
	return peers
}

// Watch asks the peers of the group, one after the other, what is new.
func (s catalogSource) Watch(ctx context.Context, after uint64) (catalog.Delta, error) {
	err := storage.Errorf(storage.Unavailable, "no peer of the catalog is known")
	var cause error = err
	for _, peer := range s.n.catalogPlaces() {
		if peer.Node == s.n.config.ID {
			continue
		}
		delta, err := s.n.watch(ctx, peer.Node, after)
		if err == nil {
			return delta, nil
		}
		cause = err
	}
	return catalog.Delta{}, cause
}

// A watch request is a revision in eight bytes. If pagedWatch and the key of a catalog.Cursor
// follow, the reply is one page. Otherwise it is the whole delta.
const pagedWatch = 1

func (n *Node) watch(ctx context.Context, peer cluster.NodeID, after uint64) (catalog.Delta, error) {
	delta, err := catalog.JoinPages(after, func(at catalog.Cursor) (catalog.Page, error) {
		body := append(binary.BigEndian.AppendUint64(nil, at.Revision), pagedWatch)
		return n.callWatch(ctx, peer, append(body, at.Key...))
	})
	if storage.KindOf(err) != storage.Corrupt {
		return delta, err
	}
	// That is how binaries below cluster version 7 answer a paged request.
	whole, err := n.callWatch(ctx, peer, binary.BigEndian.AppendUint64(nil, after))
	return whole.Delta, err
}

func (n *Node) callWatch(ctx context.Context, peer cluster.NodeID, body []byte) (catalog.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, 6*time.Second)
	defer cancel()
	reply, err := n.transport.CallWait(ctx, peer, transport.Control, transport.Catalog, cluster.CatalogGroup, body)
	if err != nil {
		return catalog.Page{}, err
	}
	var page catalog.Page
	if err := json.Unmarshal(reply, &page); err != nil {
		return catalog.Page{}, storage.Errorf(storage.Corrupt, "catalog: answer of %s: %w", peer, err)
	}
	return page, nil
}

// serveCatalog answers the watch of another node. It may wait, so each has its
// own goroutine; there is one for each node at the most.
func (n *Node) serveCatalog(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	paged := len(body) > 8 && body[8] == pagedWatch
	if len(body) != 8 && !paged {
		reply(nil, storage.Errorf(storage.Corrupt, "catalog: malformed watch request"))
		return
	}
	after := catalog.Cursor{Revision: binary.BigEndian.Uint64(body)}
	if paged {
		after.Key = string(body[9:])
	}
	// "No change" from a node that gets no updates itself would keep the watcher here for ever.
	if after.Key == "" && n.catalog.State().Revision <= after.Revision && !n.receivesCatalog() {
		reply(nil, storage.Errorf(storage.Unavailable, "catalog: node %s is not in contact with the leader", n.config.ID))
		return
	}
	n.task(func() {
		var page catalog.Page
		var err error
		if paged {
			page, err = n.catalog.WatchPage(n.ctx, after)
		} else {
			page.Delta, err = n.catalog.WatchLocal(n.ctx, after.Revision)
		}
		if err != nil {
			reply(nil, storage.Errorf(storage.Unavailable, "catalog: %w", err))
			return
		}
		reply(json.Marshal(page))
	})
}

// receivesCatalog reports whether this node has a peer of the catalog that hears from a leader.
func (n *Node) receivesCatalog() bool {
	g, ok := n.host.Group(cluster.CatalogGroup)
	return ok && g.Fresh(cutOffAfter)
}

// Get reads a record as the leader has it.
func (s catalogSource) Get(ctx context.Context, key []byte) (machine.Stored, error) {
	return s.n.dispatcher.Get(ctx, s.n.catalogTarget(), key, true)
}
