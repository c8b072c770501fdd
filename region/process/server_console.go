package process

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/admin/console"
)

// Console configures the web console, which is served wherever the operator routes are.
type Console struct {
	Version string
	// Routing forwards the console's requests to linked regions even without a routing endpoint.
	Routing bool
}

// forwards reports whether any port forwards requests to linked regions.
func (o *ServerOptions) forwards() bool {
	return o.Routing != nil || o.Console != nil && o.Console.Routing
}

// withConsole adds the console to the handler of a port. api serves the console's API requests.
func withConsole(o ServerOptions, port, api http.Handler, operationsPort bool) http.Handler {
	if o.Console == nil || !operationsPort && !o.OperationsOnAPI {
		return port
	}
	var linked func() []string
	if o.Regions != nil {
		linked = func() []string { return slices.Sorted(maps.Keys(o.Regions.Links())) }
	}
	return console.Mount(console.Options{
		Config: console.Config{
			Region: o.Region, Node: o.Node, Account: cmp.Or(o.Account, cluster.DefaultAccount), Version: o.Console.Version,
			SignIn: o.ChecksCredentials(), Regions: []string{o.Region}, URLs: o.ConsoleURLs, Routing: o.forwards(),
		},
		LinkedRegions: linked, API: api, OperationsPort: operationsPort, APIHasTLS: o.TLS != nil,
	}, port)
}
