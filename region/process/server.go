package process

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/iam"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/multiregion/globalendpoint"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// ServerOptions say what a Server serves, and where.
type ServerOptions struct {
	// Options are those of the operator routes. The API shares the identity, the tables and the logs.
	// Prepare sets Options.Store and InProcess.
	admin.Options
	// Home is the region and account that ARNs must name. The zero value takes any for this region's.
	Home validate.Home

	// API accepts the clients' connections. The Server closes it. nil serves none: see Handler.
	API net.Listener
	// Routing accepts connections to the global endpoint. nil serves none. The Server closes it.
	Routing net.Listener
	// Regions forwards requests to and from linked regions. nil means one region.
	Regions Regions
	// Env is that of the features, including failover. Without it, clients never move to another region.
	Env *service.Env
	// TLS secures the API and the global endpoint. nil serves plain HTTP.
	TLS *tls.Config
	// OperationsTLS has it secure Operations, too.
	OperationsTLS bool
	// Operations accepts the operators' connections: health, metrics, status.
	// nil serves none. The Server closes it.
	Operations net.Listener
	// OperationsOnAPI serves operators on the API's port too. It is for
	// development. The same access rules apply on both ports.
	OperationsOnAPI bool
	// Console serves the web console. nil serves none.
	Console *Console
	// ConsoleURLs are the origins of other regions' consoles, by region.
	ConsoleURLs map[string]string
	// Origins are the web pages that may call the API, and Proxies the load balancers in front of it.
	Origins Origins
	Proxies Proxies
	// InPlaceOfLocal answers visits as DynamoDB Local does: see server_local.go.
	InPlaceOfLocal bool

	// Store holds the items, and what happened to them.
	Store interface {
		items.Store
		streams.Store
	}
	// Interceptor, if set, wraps the operations on items, and WrapAPI the handler of the API port.
	Interceptor items.Interceptor
	WrapAPI     func(http.Handler) http.Handler
	// Observers are told what item operations consume.
	Observers usage.Observers
	// CachedTable is that of items.API.
	CachedTable func(name string) *catalog.Table
	// Throttle limits item operations. nil limits nothing.
	Throttle *throttle.Limiter
	// Admission queues and rejects item operations under overload. nil admits everything.
	Admission *admission.Controller
	// StreamReads, if set, is told about each successful GetRecords.
	StreamReads func(usage.StreamRead)
	// Control carries out the operations on tables.
	Control *tables.Control
	// Features are further control-plane operations, of any awsjson.Service.
	Features access.Operations
	// RefreshPartitions is streams.Options.Refresh.
	RefreshPartitions func(ctx context.Context, tableID string) error
	// TableSize is about how large a table is. nil means that nobody counts.
	TableSize func(t *catalog.Table) (items, bytes int64)
	// Authenticate finds out who calls. nil lets everybody in.
	Authenticate func(r *http.Request, body []byte) (*policy.Principal, error)
	// Identities is what the IAM API serves, together with Sessions. nil serves none.
	Identities iam.Store
	// Plausible checks the same as far as that goes before the body is read. nil
	// lets everybody send large ones.
	Plausible func(r *http.Request) error
	// Shares is what requests may take of the node. nil is without limits.
	Shares *fairshare.Shares
	// MaxConns bounds the clients' connections. 0 is no bound.
	MaxConns int
	// Connections, if set, counts them.
	Connections *httpserve.Monitor
	// IdleTimeout is how long a client may keep a connection without a request.
	// 0 means 5 minutes.
	IdleTimeout time.Duration
}

// Server is a running front door.
type Server struct {
	// api and operations wait for their requests when they are closed. The latter is
	// nil where operators have no port.
	api, operations *httpserve.Server
	// routing is nil without a global endpoint.
	routing *httpserve.Server
	// forwarded serves the requests that other regions forward.
	forwarded *routing.Target
	// handler is that of the API port.
	handler http.Handler
	// admin answers operators and health checks.
	admin   *admin.Server
	serving sync.WaitGroup
	log     *slog.Logger
}

// Prepare begins to serve operators, so that they see a node that starts. Clients
// are told to wait until Open. Serving ends with Close.
func Prepare(o ServerOptions) (*Server, error) {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if err := errors.Join(o.Origins.Validate(), o.Proxies.Validate()); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	routes, err := newRoutes(&o)
	if err != nil {
		return nil, err
	}
	handler, inProcess, err := newHandlers(o, routes.endpoint)
	if err != nil {
		return nil, err
	}
	o.Options.Store, o.InProcess = o.Store, inProcess
	s := &Server{log: o.Logger}
	if s.admin, err = admin.New(o.Options); err != nil {
		return nil, err
	}
	handler = dated(o.afterAccess(handler), o.Now, o.Sessions)
	handler = o.traced(withOrigins(handler, o))
	// Other regions get the API only, without the operations routes.
	s.forwarded = routing.NewTarget(tellPanics(routes.forwarded(handler), o.Logger), s.admin.Preferred)
	if o.InPlaceOfLocal {
		handler = inPlaceOfLocal(handler)
	}
	handler = s.admin.WithHealthChecks(s.admin.UntilOpen(handler))
	forward := s.admin.UntilOpen(o.traced(routes.forwarder))
	consoleAPI := routes.bySignature(handler, forward)
	if o.OperationsOnAPI {
		handler = s.admin.WithRoutes(handler)
	}
	conns := o.MaxConns
	if o.Routing != nil {
		routed := withConsole(o, routes.entry(handler, forward), consoleAPI, false)
		// The two ports share the node's file descriptors and memory.
		share := (conns + 3) / 4
		conns = max(conns-share, share)
		s.routing = newClientServer(o, routed, share)
		s.serve("routing", s.routing, o.clientListener(s.routing, o.Routing))
	}
	s.handler = withConsole(o, handler, consoleAPI, false)
	if o.WrapAPI != nil {
		s.handler = o.WrapAPI(s.handler)
	}
	s.api = newClientServer(o, s.handler, conns)
	if o.API != nil {
		s.serve("api", s.api, o.clientListener(s.api, o.API))
	}
	if o.Regions != nil {
		o.Regions.ServeRequests(s.forwarded)
	}
	if o.Operations != nil {
		operations := tellPanics(withConsole(o, s.admin.Handler(), consoleAPI, true), o.Logger)
		s.operations = httpserve.New(newHTTPServer(operations, o.Logger))
		if !o.OperationsTLS {
			o.TLS = nil
		}
		s.serve("operations", s.operations, secured(o.Operations, o.TLS))
	}
	return s, nil
}

func newClientServer(o ServerOptions, h http.Handler, maxConns int) *httpserve.Server {
	settings := newHTTPServer(tellPanics(h, o.Logger), o.Logger)
	settings.IdleTimeout = cmp.Or(o.IdleTimeout, idleTimeout)
	s := httpserve.New(settings)
	s.MaxConns(maxConns)
	s.ShedWhile(o.Drained)
	o.Connections.Add(s)
	return s
}

// clientListener adds TLS and, with admission control, the pacing of new connections.
func (o *ServerOptions) clientListener(s *httpserve.Server, l net.Listener) net.Listener {
	if o.Admission != nil {
		l = s.Pace(l, loop.CPUs(), o.Admission.Contended)
	}
	return secured(o.Proxies.Listener(l), o.TLS)
}

func secured(l net.Listener, c *tls.Config) net.Listener {
	if c == nil {
		return l
	}
	return tls.NewListener(l, c)
}

// Handler serves what the API port does. Close does not wait for its requests.
func (s *Server) Handler() http.Handler { return tellPanics(s.handler, s.log) }

// Open begins to carry out what clients ask for. It is called once.
func (s *Server) Open() {
	s.admin.Open()
	s.forwarded.Open()
}

// newHandlers makes the handlers of the API: for clients, and for operator routes.
func newHandlers(o ServerOptions, endpoint *globalendpoint.Endpoint) (public, inProcess http.Handler, err error) {
	account := cmp.Or(o.Account, cluster.DefaultAccount)
	items := items.New(globalendpoint.Store{Store: o.Store}, o.Home)
	items.Region = o.Region
	items.TableSize = o.TableSize
	items.Admission = o.Admission
	items.Observers, items.CachedTable, items.Now = o.Observers, o.CachedTable, o.Now
	items.Throttle, items.ARNPrefix = o.Throttle, arn.Table(o.Region, account, "")
	if o.Interceptor != nil {
		items.Intercept(o.Interceptor)
	}
	read := streams.Options{
		Region: o.Region, Account: account, Store: o.Store, TableNames: o.Tables.TableNames, Past: o.PastTables, Now: o.Now,
		Record: o.Tables.Lookup, Report: o.StreamReads, Refresh: o.RefreshPartitions,
	}
	if o.Telemetry != nil {
		var err error
		if read.Observe, err = telemetry.NewReaders(o.Telemetry.Meters()); err != nil {
			return nil, nil, fmt.Errorf("server: %w", err)
		}
	}
	onItems := items.Operations()
	all := slices.Concat(onItems, o.Control.Operations(), o.Features, streams.New(read).Operations())
	if err := all.Validate(); err != nil {
		return nil, nil, fmt.Errorf("server: %w", err)
	}
	targets, needs, audited, tableChecks := all.Targets(), all.Needs(), all.Audited(), all.TableChecks()
	guard := &access.Guard{Region: o.Region, Account: account, AccountAliases: o.AccountAliases, Needs: needs, Tables: o.Tables, PastTables: o.PastTables, Now: o.Now}
	guard.Accounts, guard.AnyAccount, guard.OfMembers = o.Home.Accounts, o.Home.Account == "", all.OfMembers()
	guard.TableChecks, guard.Unparsed = tableChecks, items.UnparsedObserver()
	targets, err = guard.Operations(targets)
	if err != nil {
		return nil, nil, fmt.Errorf("server: %w", err)
	}
	if endpoint != nil {
		endpoint.Wrap(targets, onItems, guard)
	}
	wire := awsjson.Options{
		Targets: targets, Region: o.Region, Authenticate: o.Authenticate, Plausible: o.Plausible, Shares: o.Shares, Logger: o.Logger,
		Audit: auditing(o, guard, "", func(r *awsjson.Request) bool { return audited[r.Target] }),
	}
	warnOfMisdirectedChanges(o, &wire, audited)
	if o.Telemetry != nil {
		requests, err := o.Telemetry.MeasureRequests(targets.Operations())
		if err != nil {
			return nil, nil, fmt.Errorf("server: %w", err)
		}
		wire.Observe = o.Telemetry.ExplainRequests(requests.Observe, guard.TableNames)
		wire.RecordStages = o.Telemetry.LogsSlowRequests()
	}
	return withSessions(awsjson.NewHandler(wire), o, guard), admin.NewInProcessHandler(wire), nil
}

// Times that a client may take. Requests are small, and the handler gives large ones
// more time; idle connections are what clients live on.
const (
	headerTimeout = 10 * time.Second
	bodyTimeout   = 25 * time.Second
	idleTimeout   = 5 * time.Minute
	maxHeader     = 64 << 10
)

func newHTTPServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       bodyTimeout,
		WriteTimeout:      admin.ResponseTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

// tellPanics logs panics of h. The HTTP servers would tell them together with
// what clients do wrong, to those who look for that only.
func tellPanics(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			switch cause := recover(); cause {
			case nil:
			case http.ErrAbortHandler:
				panic(cause)
			default:
				log.LogAttrs(r.Context(), slog.LevelError, "request handler panicked",
					slog.String("target", r.Header.Get("X-Amz-Target")), slog.String("request", awsjson.ResponseID(w)), awsjson.TraceID(r),
					slog.Any("cause", cause), slog.String("stack", string(debug.Stack())))
				panic(http.ErrAbortHandler)
			}
		}()
		h.ServeHTTP(w, r)
	})
}

func (s *Server) serve(name string, server *httpserve.Server, l net.Listener) {
	s.serving.Go(func() {
		err := server.Serve(l)
		if errors.Is(err, http.ErrServerClosed) {
			return
		}
		s.log.Error("server stopped unexpectedly", "server", name, "err", err)
		s.admin.Fail(fmt.Errorf("server: %s: %w", name, err))
	})
}

// Drain makes the node look not ready, so that load balancers send no more
// requests. It goes on answering, and asks clients to close their connections.
func (s *Server) Drain() {
	s.admin.Drain()
	s.api.Shed()
	if s.routing != nil {
		s.routing.Shed()
	}
}

// Close stops to accept requests and waits for those under way until ctx ends;
// then it cuts them off.
func (s *Server) Close(ctx context.Context) error {
	s.Drain()
	var errs [3]error
	var closing sync.WaitGroup
	closing.Go(func() { errs[0] = shutdown(ctx, s.api) })
	closing.Go(func() { errs[1] = s.forwarded.Close(ctx) })
	if s.routing != nil {
		closing.Go(func() { errs[2] = shutdown(ctx, s.routing) })
	}
	closing.Wait()
	err := errors.Join(errs[:]...)
	if s.operations != nil {
		err = errors.Join(err, shutdown(ctx, s.operations))
	}
	s.serving.Wait()
	return errors.Join(err, s.admin.Err())
}

// shutdown returns when what requests were doing has ended, too, those that were cut off
// included: their store may be closed then.
func shutdown(ctx context.Context, server *httpserve.Server) error {
	err := server.Shutdown(ctx)
	if err != nil {
		err = errors.Join(fmt.Errorf("server: shutdown aborted requests in progress: %w", err), server.Close())
	}
	return err
}
