// Package bugreport serves POST /bug-report: a zip archive with the status, settings, recent log
// lines, metrics and profiles of every node of the region that responds.
//
// Each node redacts its own files. Nothing here needs a leader, or a node that has joined its region.
package bugreport

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/service"
)

// method asks a node for one file, which it compresses with gzip.
var method = rpc.Method[request, []byte]{Number: transport.BugReportFile, Lane: transport.Client}

// Sources is what a process contributes to a report.
type Sources struct {
	Version string
	// Settings and SecretSettings are those of process.Config.
	Settings, SecretSettings map[string][]string
	Log                      *Log
	// Status, Events and Samples return values to be encoded as JSON.
	Status          func(context.Context) any
	Events, Samples func() any
}

// Feature adds the route, and serves the requests of the other nodes.
func Feature(s Sources) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		c := newCollector(files{s, service.Use[*telemetry.Telemetry](env)}.write)
		method.Handle(env.Node().Transport(), c.handle)
		route := opsguard.Route{
			Pattern: "POST /bug-report", Class: opsguard.Operator, Action: "CreateBugReport", Handler: &handler{node: env.Node()},
			Resource: env.ClusterResource,
		}
		return service.Service{Routes: []opsguard.Route{route}, Close: c.close}, nil
	}
}
