// Package opsguard routes and authorizes the requests of the operations port, and encodes their JSON responses.
//
// A Guard is built from a route table in which every route has an access class. A caller is an
// operator if it has a valid SigV4 signature and its policies allow the route's action, or if it is
// local (a loopback connection with a loopback Host). On a node that checks credentials, a local caller
// must also have the LocalKey. Requests to routes that are not public are audited, and refused if a
// browser sends them from another site.
package opsguard

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const (
	// Service is the SigV4 service name and the prefix of actions.
	Service = "roundtable"
	// RegionHeader is the response header that names the region to sign for.
	RegionHeader = "Roundtable-Region"
)

// Class says who may call a route. The zero value is invalid.
type Class int

const (
	// Public routes are open to everybody.
	Public Class = iota + 1
	// Redacted routes are Operator routes if the node checks credentials. Otherwise they are open to every
	// program, so their handlers must withhold anything that may contain item data unless IsOperator is true.
	Redacted
	// Operator routes show item data or change the cluster.
	Operator
	// Filtered routes need a valid signature if the node checks credentials, and are public otherwise.
	// If Caller is not nil and IsOperator is false, their handlers show only what the caller's policies allow.
	Filtered
	// Metrics routes are for operators and for holders of the token. They are public if the node has
	// neither credentials nor a token.
	Metrics
)

// polled reports whether successful requests are too frequent for the audit log.
func (c Class) polled() bool { return c == Filtered || c == Metrics }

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
	// Sets names the query parameters that a signed request may repeat, because their order does not matter.
	Sets []string
	// ForMembers lets a member account call the route. Its {table} is then one of that account, and the handler sees the
	// qualified name. The handler of a route without one must show only what belongs to Member.
	ForMembers bool
	// IsPublic, if set, selects requests that are served as if the route were public.
	IsPublic func(*http.Request) bool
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
	// LocalKey is what local callers need if ChecksCredentials is set. If it is nil, they must sign.
	LocalKey *LocalKey
	// MetricsToken grants the routes of class Metrics. It may be nil.
	MetricsToken *Token
	// Logger may be nil.
	Logger *slog.Logger
	// Authorize evaluates the caller's policies.
	Authorize func(r *awsjson.Request, action, resource string) error
	// Audit, if not nil, receives events without their time, region and node.
	Audit func(audit.Event)
}

// Guard serves a route table. It is safe for concurrent use.
type Guard struct {
	o       Options
	routes  []Route
	mux     http.ServeMux
	origins http.CrossOriginProtection
	// warnOfScraper logs the first refusal of metrics, because scrapers do not show the response.
	warnOfScraper sync.Once
}

// New returns an error if a route does not say who may call it.
func New(o Options, routes []Route) (*Guard, error) {
	g := &Guard{o: o, routes: routes}
	for _, route := range routes {
		switch route.Class {
		case Public:
			g.mux.Handle(route.Pattern, route.Handler)
		case Redacted, Operator, Filtered, Metrics:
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

// Routes returns the table. The caller must not change it.
func (g *Guard) Routes() []Route { return g.routes }

// Matches reports whether the table has a route for r.
func (g *Guard) Matches(r *http.Request) bool {
	_, pattern := g.mux.Handler(r)
	return pattern != ""
}

// ServeHTTP routes a request.
func (g *Guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(RegionHeader, g.o.Region)
	if k := g.o.LocalKey; k != nil && k.path != "" && IsLocal(r) {
		w.Header().Set(KeyFileHeader, url.PathEscape(k.path))
	}
	g.mux.ServeHTTP(w, r)
}

type operatorKey struct{}

// IsOperator reports whether the caller is a privileged local one, or signed and authorized.
func IsOperator(r *http.Request) bool { return r.Context().Value(operatorKey{}) == true }

type callerKey struct{}

// Caller returns the signed request whose policies a handler may check further. It is nil for a
// privileged local caller, who needs no signature.
func Caller(r *http.Request) *awsjson.Request {
	call, _ := r.Context().Value(callerKey{}).(*awsjson.Request)
	return call
}

// Member returns the caller's member account, or "" if it has none.
func Member(r *http.Request) string {
	if call := Caller(r); call != nil && call.Caller != nil {
		return call.Caller.Member
	}
	return ""
}

func (g *Guard) serve(route Route, w http.ResponseWriter, r *http.Request) {
	open := !g.o.ChecksCredentials && (route.Class == Filtered || route.Class == Metrics && g.o.MetricsToken == nil)
	if open || route.IsPublic != nil && route.IsPublic(r) {
		route.Handler.ServeHTTP(w, r)
		return
	}
	call := &awsjson.Request{Remote: r.RemoteAddr, Secure: r.TLS != nil, HTTP: r}
	response := &statusRecorder{ResponseWriter: w, code: http.StatusOK}
	response.audit = sync.OnceFunc(func() { g.audit(route, r, call, response.code) })
	if caller, err := g.admit(route, r, call); err != nil {
		refuse(response, err)
		if route.Class == Metrics && call.Caller == nil && g.o.Logger != nil {
			g.warnOfScraper.Do(func() {
				g.o.Logger.Warn("refused a request without the metrics token", "path", r.URL.Path, "source", call.Source(), "reason", err)
			})
		}
	} else {
		ctx := context.WithValue(r.Context(), operatorKey{}, caller != limited)
		if caller != privileged {
			ctx = context.WithValue(ctx, callerKey{}, call)
		}
		route.Handler.ServeHTTP(response, r.WithContext(ctx))
	}
	response.audit()
}

// refuse tells a caller to retry if the node cannot check its key at the moment. As on the API port, it omits the cause.
func refuse(w http.ResponseWriter, err error) {
	if x := awsjson.ExceptionOf(err); x.Status == http.StatusServiceUnavailable {
		http.Error(w, x.Name+": "+x.Message, x.Status)
	} else {
		http.Error(w, err.Error(), http.StatusForbidden)
	}
}

func (g *Guard) audit(route Route, r *http.Request, call *awsjson.Request, code int) {
	if g.o.Audit == nil || route.Class.polled() && code != http.StatusForbidden {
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
