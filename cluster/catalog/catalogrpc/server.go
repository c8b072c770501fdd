package catalogrpc

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
)

// leaderTimeout is how long a peer may go without hearing from a leader before it counts as stale.
const leaderTimeout = 10 * time.Second

// Method watches the catalog. The request is a revision, the kind of watch and, for a paged one, a key.
var Method = rpc.Method[[]byte, catalog.Page]{Number: transport.Catalog, Lane: transport.Control, Group: cluster.CatalogGroup, Timeout: 6 * time.Second}

// ServerOptions configures a Server.
type ServerOptions struct {
	ID      cluster.NodeID
	Catalog Catalog
	Host    Host
	// Go starts a goroutine that the node cancels and waits for when it closes.
	Go func(func(context.Context))
}

// Server serves the catalog to other nodes.
type Server struct {
	opts ServerOptions
}

// NewServer returns a Server.
func NewServer(o ServerOptions) *Server {
	return &Server{opts: o}
}

// Serve answers a watch. Watches block, so each gets a goroutine; a node sends one at a time.
func (srv *Server) Serve(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply rpc.Reply[catalog.Page]) {
	paged := len(body) > 8 && body[8] == pagedWatch
	partial := len(body) == 9 && body[8] == partialWatch
	if !paged && !partial {
		reply(catalog.Page{}, storage.Errorf(storage.Corrupt, "catalog: malformed watch request"))
		return
	}
	after := catalog.Cursor{Revision: binary.BigEndian.Uint64(body)}
	if paged {
		after.Key = string(body[9:])
	}
	// "No change" from a node that gets no updates itself would keep the watcher here for ever.
	if after.Key == "" && srv.opts.Catalog.State().Revision <= after.Revision && !srv.receivesCatalog() {
		reply(catalog.Page{}, storage.Errorf(storage.Unavailable, "catalog: node %s is not in contact with the leader", srv.opts.ID))
		return
	}
	srv.opts.Go(func(ctx context.Context) {
		var page catalog.Page
		var err error
		if partial {
			page, err = srv.opts.Catalog.WatchChanges(ctx, after.Revision)
		} else {
			page, err = srv.opts.Catalog.WatchPage(ctx, after)
		}
		if err != nil {
			reply(catalog.Page{}, storage.Errorf(storage.Unavailable, "catalog: %w", err))
			return
		}
		reply(page, nil)
	})
}

// receivesCatalog reports whether this node has a peer of the catalog that hears from a leader.
func (srv *Server) receivesCatalog() bool {
	g, ok := srv.opts.Host.Group(cluster.CatalogGroup)
	return ok && g.Fresh(leaderTimeout)
}
