// Package opsguard routes and authorizes the requests of the operations port.
//
// A Guard is built from a route table in which every route has an access class. A caller is an
// operator if it is local (a loopback connection with a loopback Host), or if it has a valid SigV4
// signature and its policies allow the route's action. Requests to routes that are not public are
// audited, and refused if a browser sends them from another site.
package opsguard

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/region/audit"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/policy"
)

const (
	// Service is the SigV4 service name and the prefix of actions.
	Service = "roundtable"
	// RegionHeader is the response header that names the region to sign for.
	RegionHeader = "Roundtable-Region"
	// ClientHeader is "console" in the web console's requests. On a node that checks credentials,
	// such a request has no local privilege, so the signed-in user's policies apply.
	ClientHeader = "Roundtable-Client"
)

// Class says who may call a route. The zero value is invalid.
type Class int

const (
	// Public routes are open to everybody.
	Public Class = iota + 1
	// Redacted routes are open to every program, but their handlers must withhold anything that
	// may contain item data unless IsOperator is true.
	Redacted
	// Operator routes show item data or change the cluster.
	Operator
)

// Route is an entry of the route table.
type Route struct {
	// Pattern is an http.ServeMux pattern.
	Pattern string
	Class   Class
	// Action, without the service prefix, and Resource, an ARN, are what a signed caller must be
	// allowed. Only public routes have none.
	Action   string
	Resource func(*http.Request) string
	Handler  http.Handler
}

// Options connect a Guard to credentials, policies and the audit log.
type Options struct {
	Region string
	// Authenticate verifies a signature. If it is nil or returns a nil principal, the node accepts
	// any credentials and a signature proves nothing.
	Authenticate func(service string, r *http.Request, body []byte) (*policy.Principal, error)
	// ChecksCredentials is set unless the node accepts any credentials.
	ChecksCredentials bool
	// RemoteOperators gives callers on other machines the rights of local ones. It is for
	// development, and has no effect if ChecksCredentials is set.
	RemoteOperators bool
	// Authorize evaluates the caller's policies.
	Authorize func(r *awsjson.Request, action, resource string) error
	// Audit, if not nil, receives events without their time, region and node.
	Audit func(audit.Event)
}

// Guard serves a route table. It is safe for concurrent use.
type Guard struct {
	o       Options
	mux     http.ServeMux
	origins http.CrossOriginProtection
}

// New returns an error if a route does not say who may call it.
func New(o Options, routes []Route) (*Guard, error) {
	g := &Guard{o: o}
	for _, route := range routes {
		switch route.Class {
		case Public:
			g.mux.Handle(route.Pattern, route.Handler)
		case Redacted, Operator:
			if route.Action == "" || route.Resource == nil {
				return nil, fmt.Errorf("opsguard: route %q needs an action and a resource", route.Pattern)
			}
			g.mux.HandleFunc(route.Pattern, func(w http.ResponseWriter, r *http.Request) { g.serve(route, w, r) })
		default:
			return nil, fmt.Errorf("opsguard: route %q has no access class", route.Pattern)
		}
	}
	return g, nil
}

// Matches reports whether the table has a route for r.
func (g *Guard) Matches(r *http.Request) bool {
	_, pattern := g.mux.Handler(r)
	return pattern != ""
}

// ServeHTTP routes a request.
func (g *Guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(RegionHeader, g.o.Region)
	g.mux.ServeHTTP(w, r)
}

type operatorKey struct{}

// IsOperator reports whether the caller is local, or signed and authorized.
func IsOperator(r *http.Request) bool { return r.Context().Value(operatorKey{}) == true }

type callerKey struct{}

// Caller returns the signed request whose policies a handler may check further. It is nil for a
// privileged local caller, who needs no signature.
func Caller(r *http.Request) *awsjson.Request {
	call, _ := r.Context().Value(callerKey{}).(*awsjson.Request)
	return call
}

func (g *Guard) serve(route Route, w http.ResponseWriter, r *http.Request) {
	call := &awsjson.Request{Remote: r.RemoteAddr, Secure: r.TLS != nil}
	response := &statusRecorder{ResponseWriter: w, code: http.StatusOK}
	response.audit = sync.OnceFunc(func() { g.audit(route, r, call, response.code) })
	if operator, err := g.admit(route, r, call); err != nil {
		http.Error(response, err.Error(), http.StatusForbidden)
	} else {
		ctx := context.WithValue(r.Context(), operatorKey{}, operator)
		if !g.privileged(r) {
			ctx = context.WithValue(ctx, callerKey{}, call)
		}
		route.Handler.ServeHTTP(response, r.WithContext(ctx))
	}
	response.audit()
}

func (g *Guard) audit(route Route, r *http.Request, call *awsjson.Request, code int) {
	if g.o.Audit == nil {
		return
	}
	e := audit.Event{Source: call.Source(), Operation: operation(r), Resource: route.Resource(r), Outcome: "success"}
	e.SetCaller(call.Caller)
	if code >= http.StatusBadRequest {
		e.Outcome = http.StatusText(code)
	}
	g.o.Audit(e)
}

// operation names a request in the audit log. It omits cursors, presigned credentials, the name of
// an identity store and parameters that the resource already shows.
func operation(r *http.Request) string {
	var kept []string
	for parameter := range strings.SplitSeq(r.URL.RawQuery, "&") {
		switch name, _, _ := strings.Cut(parameter, "="); name {
		case "", "from", "run", "table", "region", "store":
		default:
			if !strings.HasPrefix(name, "X-Amz-") {
				kept = append(kept, parameter)
			}
		}
	}
	return strings.TrimSuffix(r.Method+" "+r.URL.Path+"?"+strings.Join(kept, "&"), "?")
}

type statusRecorder struct {
	http.ResponseWriter
	code  int
	audit func()
}

// FlushError audits a streamed response when it begins, because the process may end before it does.
func (s *statusRecorder) FlushError() error {
	s.audit()
	return http.NewResponseController(s.ResponseWriter).Flush()
}

func (s *statusRecorder) WriteHeader(code int) {
	s.code = code
	s.ResponseWriter.WriteHeader(code)
}

// Unwrap is for http.ResponseController.
func (s *statusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }
