package telemetry

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
)

var slowRequestsMethod = rpc.Method[rpc.None, slowRequestsReport]{Number: transport.SlowRequests, Lane: transport.Client}

const maxListed = 500

// NodeSlowRequest is a slow request and the node that received it.
type NodeSlowRequest struct {
	SlowRequest
	Node cluster.NodeID `json:"node"`
}

// SlowRequestsResponse is the body of GET /slow-requests.
type SlowRequestsResponse struct {
	// Requests has the newest first.
	Requests []NodeSlowRequest `json:"requests"`
	// Disabled lists the nodes whose slow-request log is off.
	Disabled    []cluster.NodeID `json:"disabled"`
	Unreachable []cluster.NodeID `json:"unreachable"`
}

type slowRequestsReport struct {
	Enabled  bool          `json:"enabled"`
	Requests []SlowRequest `json:"requests"`
}

// SlowRequestsFeature serves the recent slow requests of the region at GET /slow-requests.
func SlowRequestsFeature(env *service.Env) (service.Service, error) {
	t := service.Use[*Telemetry](env)
	local := func() slowRequestsReport { return slowRequestsReport{t.LogsSlowRequests(), t.SlowRequests()} }
	slowRequestsMethod.HandleFunc(env.Node().Transport(), func(rpc.None) (slowRequestsReport, error) { return local(), nil })
	route := service.GatherRoute(env, "GET /slow-requests", "ListSlowRequests", slowRequestsMethod, local, mergeSlowRequests)
	return service.Service{Routes: []opsguard.Route{route}}, nil
}

func mergeSlowRequests(reports []rpc.Result[slowRequestsReport], unreachable []cluster.NodeID) any {
	all, disabled := []NodeSlowRequest{}, []cluster.NodeID{}
	for _, r := range reports {
		if !r.Value.Enabled {
			disabled = append(disabled, r.Node)
		}
		for _, request := range slices.Backward(r.Value.Requests) {
			all = append(all, NodeSlowRequest{request, r.Node})
		}
	}
	slices.SortStableFunc(all, func(a, b NodeSlowRequest) int { return b.Time.Compare(a.Time) })
	return SlowRequestsResponse{all[:min(len(all), maxListed)], disabled, unreachable}
}
