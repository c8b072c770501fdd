package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// Nodes decides which nodes of the region hold data.
type Nodes interface {
	// Decommission decommissions a node: its data moves to other nodes.
	Decommission(ctx context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error
	// Recommission cancels Decommission.
	Recommission(ctx context.Context, id cluster.NodeID) error
}

// changeTimeout bounds how long a change to the region may take to commit.
const changeTimeout = 20 * time.Second

// changeNodes changes which nodes hold data.
func changeNodes(nodes Nodes, verb string) http.Handler {
	return operated(func(ctx context.Context, r *http.Request) error {
		id, fewer := cluster.NodeID(r.PathValue("id")), r.URL.Query().Has("fewer-peers")
		switch verb {
		case "drain":
			return nodes.Decommission(ctx, id, catalog.Drained, fewer)
		case "remove":
			return nodes.Decommission(ctx, id, catalog.Removed, fewer)
		case "keep":
			return nodes.Recommission(ctx, id)
		default:
			return errNoChange
		}
	})
}

// errNoChange is the error for an unknown operation.
var errNoChange = errors.New("unknown operation")

// operated serves a change that has no response body.
func operated(change func(context.Context, *http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		err := change(ctx, r)
		switch {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, errNoChange):
			http.NotFound(w, r)
		default:
			opsguard.Refuse(w, err, http.StatusConflict)
		}
	})
}
