// Package globalendpoint serves a request on items in the region that has the clients of its signed region.
//
// Package failover decides which region that is, and package routing carries requests between regions. A request is
// passed on only if it is known not to have run. See docs/design/global-endpoint.md.
package globalendpoint

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/sts"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	// maxWait bounds the wait for a handover. It is below the timeouts of the SDKs and of an operation.
	maxWait = 10 * time.Second
	// maxHops bounds the regions that pass a request on. Each knows a newer assignment than the one before.
	maxHops = 4

	describeEndpoints = "DynamoDB_20120810.DescribeEndpoints"
)

// route is why a region gets a request. It is a wire format between regions.
type route struct {
	// Assignment is what the sender knows of the signed region's clients. It may be nil.
	Assignment *catalog.Assignment `json:"assignment,omitempty"`
	Hops       int                 `json:"hops"`
	// Home says that the request names a table that does not move, so its signed region must not pass it on.
	Home bool `json:"home,omitempty"`
	// Replay asks only for the result of a transaction that has committed here.
	Replay bool `json:"replay,omitempty"`
}

// Endpoint is safe for concurrent use once Wrap has returned.
type Endpoint struct {
	env       *service.Env
	clients   *failover.Clients
	forwarder *routing.Forwarder
	guard     *access.Guard
	// movable has the operations on items, by target.
	movable awsjson.Targets
	homes   homeGuards
}

// New returns an Endpoint. It must follow the failover feature.
func New(env *service.Env, forwarder *routing.Forwarder) *Endpoint {
	return &Endpoint{env: env, clients: service.Use[*failover.Clients](env), forwarder: forwarder, homes: homeGuards{targets: map[string]awsjson.Targets{}}}
}

// Wrap replaces the operations on items in guarded, which guard has authorized.
func (e *Endpoint) Wrap(guarded awsjson.Targets, onItems access.Operations, guard *access.Guard) {
	e.guard, e.movable = guard, awsjson.Targets{}
	for target := range onItems.Targets() {
		operation := guarded[target]
		e.movable[target] = operation
		guarded[target] = func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			if v, ok := ctx.Value(visitKey{}).(*visit); ok {
				return e.serve(ctx, v, r, dst)
			}
			return operation(ctx, r, dst)
		}
	}
}

// Entry returns the handler of the endpoint's port. api serves a request in this region. plain gets those that always
// belong to their signed region, such as table changes and stream reads.
func (e *Endpoint) Entry(api, forward, plain http.Handler) http.Handler {
	self := e.env.Region
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()[routing.RegionHeader] = []string{self}
		home := auth.SignedRegion(r)
		// DescribeEndpoints only repeats the host that was called, and a role's session is valid in all regions.
		anywhere := awsjson.Target(r) == describeEndpoints || sts.IsFor(r) && auth.SignedService(r) == "sts" && e.servedWithout(home)
		if anywhere && e.forwarder.Linked(home) {
			api.ServeHTTP(w, r.WithContext(auth.AcceptRegion(r.Context(), home)))
			return
		}
		if e.movable[awsjson.Target(r)] == nil || home != self && !e.forwarder.Linked(home) {
			plain.ServeHTTP(w, r)
			return
		}
		e.enter(w, r, api, forward, time.Now().Add(maxWait))
	})
}

// enter sends a request on items to the region that serves its clients. If that cannot be reached, the request may
// wait for a takeover until the deadline: an SDK that had failed would sleep for longer.
func (e *Endpoint) enter(w http.ResponseWriter, r *http.Request, api, forward http.Handler, deadline time.Time) {
	self, home := e.env.Region, auth.SignedRegion(r)
	w.Header()[routing.RegionHeader] = []string{self}
	a, server := e.clients.Assignment(home), home
	if a != nil && (a.Server == self || e.forwarder.Linked(a.Server)) {
		server = a.Server
	}
	if home == self || server == self || a != nil && e.clients.Silent(server) && e.hasStrongTable(home) {
		api.ServeHTTP(w, withVisit(r, home, route{}))
		return
	}
	to := e.destination(server, route{Assignment: a, Hops: 1})
	to.Instead = func(w http.ResponseWriter, r *http.Request) bool {
		// A client that has given up may have repeated its request.
		again := a != nil && e.clients.AwaitServer(r.Context(), a, server == a.Server && e.hasStrongTable(home), deadline) && !httpserve.Disconnected(r.Context())
		if again {
			e.enter(w, r, api, forward, deadline)
		}
		return again
	}
	forward.ServeHTTP(w, routing.Direct(r, to))
}

// destination addresses a request to a region. The search for one of its nodes takes seconds if it is lost, so a takeover ends it.
func (e *Endpoint) destination(region string, why route) routing.Destination {
	text, _ := json.Marshal(why) // these types cannot fail
	to := routing.Destination{Region: region, Route: text}
	if a := why.Assignment; a != nil && a.Server == region {
		to.Obsolete = func() bool { return e.clients.TakenOverSince(a) }
	}
	return to
}

// Forwarded returns the handler of the requests that other regions pass on.
func (e *Endpoint) Forwarded(api http.Handler) http.Handler {
	self := e.env.Region
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()[routing.RegionHeader] = []string{self}
		var from route
		home := auth.SignedRegion(r)
		// Release 1.0.0 sends no route. Neither does the console, which shows the signed region itself.
		routed := json.Unmarshal(routing.Route(r), &from) == nil || !awsjson.FromConsole(r)
		if routed && e.movable[awsjson.Target(r)] != nil && (home == self || e.forwarder.Linked(home)) {
			e.clients.Hear(from.Assignment)
			r = withVisit(r, home, from)
		}
		api.ServeHTTP(w, r)
	})
}

func (e *Endpoint) state() *catalog.State { return e.env.Node().Catalog().State() }

func (e *Endpoint) hasStrongTable(home string) bool {
	for _, t := range e.state().Tables {
		if t.Strong != nil && failover.Moves(t, home, e.env.Region) {
			return true
		}
	}
	return false
}

// servedWithout reports whether a region is silent while others serve its clients.
func (e *Endpoint) servedWithout(home string) bool {
	a := e.clients.Assignment(home)
	return a != nil && e.clients.Silent(home) && (a.Server != home || e.hasStrongTable(home))
}

// tables is those that a request names, as this region knows them. An unknown one is nil.
type tables []*catalog.Table

func (e *Endpoint) tablesOf(names []string) (all tables) {
	state := e.state()
	for _, name := range names {
		all = append(all, state.Tables[name])
	}
	return all
}

func (all tables) anyMoves(home, server string) bool {
	return slices.ContainsFunc(all, func(t *catalog.Table) bool { return failover.Moves(t, home, server) })
}

func (all tables) allMove(home, server string) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(t *catalog.Table) bool { return !failover.Moves(t, home, server) })
}

func (all tables) allStrong() bool {
	return !slices.ContainsFunc(all, func(t *catalog.Table) bool { return t == nil || t.Strong == nil })
}
