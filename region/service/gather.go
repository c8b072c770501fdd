package service

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// gatherTimeout bounds the wait for a node that does not respond.
const gatherTimeout = 2 * time.Second

// GatherRoute returns an operator route whose response merges a report of every node of the region. local
// returns this node's. Both lists of merge are ordered by node. unreachable is never nil, and includes the
// nodes of a release without the method.
func GatherRoute[R any](env *Env, pattern, action string, m rpc.Method[rpc.None, R], local func() R, merge func(reports []rpc.Result[R], unreachable []cluster.NodeID) any) opsguard.Route {
	n := env.Node()
	return opsguard.Route{
		Pattern: pattern, Class: opsguard.Operator, Action: action, Resource: env.ClusterResource,
		Handler: opsguard.JSON(gatherTimeout, http.StatusBadRequest, func(ctx context.Context, _ *http.Request) (any, error) {
			// A node that is joining is not in the catalog yet.
			nodes := slices.Compact(slices.Sorted(slices.Values(append(n.Catalog().State().NodeIDs(), n.ID()))))
			var reports []rpc.Result[R]
			unreachable := []cluster.NodeID{}
			for _, r := range m.WithLocal(n.ID(), local).Gather(ctx, n.Transport(), nodes, rpc.None{}) {
				if r.Err != nil {
					unreachable = append(unreachable, r.Node)
				} else {
					reports = append(reports, r)
				}
			}
			return merge(reports, unreachable), nil
		}),
	}
}
