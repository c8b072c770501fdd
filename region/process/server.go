// Package server is a region's front door at one node: it composes the
// operations, the check of who calls and the measurements into an HTTP server
// for the API, and serves the node's operators on a port of their own.
//
// It knows the parts of the front door. What is behind it comes in as the
// interfaces that those parts declare.
package server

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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/api"
	"github.com/roundtabledb/roundtable/region/audit"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/constraint"
	"github.com/roundtabledb/roundtable/region/control"
	"github.com/roundtabledb/roundtable/region/fair"
	"github.com/roundtabledb/roundtable/region/httpserve"
	"github.com/roundtabledb/roundtable/region/internal/admission"
	"github.com/roundtabledb/roundtable/region/internal/arn"
	"github.com/roundtabledb/roundtable/region/internal/iam"
	"github.com/roundtabledb/roundtable/region/opsguard"
	"github.com/roundtabledb/roundtable/region/pipeline/regionrestore"
	"github.com/roundtabledb/roundtable/region/policy"
	"github.com/roundtabledb/roundtable/region/routing"
	"github.com/roundtabledb/roundtable/region/streams"
	"github.com/roundtabledb/roundtable/region/telemetry"
	"github.com/roundtabledb/roundtable/region/throttle"
	"github.com/roundtabledb/roundtable/region/usage"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/repair"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Options say what a Server serves, and where.
type Options struct {
	// Region is this region's name, Node this node's.
	Region, Node string
	// Account is the account number in ARNs. Empty means 000000000000.
	Account string
	// AccountAliases are other IDs that policies and requests may use for it.
	AccountAliases []string
	// AnyHome takes ARNs of any region and account for this region's.
	AnyHome bool

	// API accepts the clients' connections. The Server closes it. nil serves none: see Handler.
	API net.Listener
	// Routing accepts connections to the routing endpoint. nil serves none. The Server closes it.
	Routing net.Listener
	// Regions forwards requests to and from linked regions. nil means one region.
	Regions Regions
	// TLS secures the API and the routing endpoint. nil serves plain HTTP.
	TLS *tls.Config
	// OperationsTLS has it secure Operations, too.
	OperationsTLS bool
	// Operations accepts the operators' connections: health, metrics, status.
	// nil serves none. The Server closes it.
	Operations net.Listener
	// OperationsOnAPI serves operators on the API's port too. It is for
	// development. The same access rules apply on both ports.
	OperationsOnAPI bool
	// RemoteOperators is opsguard.Options.RemoteOperators.
	RemoteOperators bool
	// LocalKey and MetricsToken are those of opsguard.Options.
	LocalKey     *opsguard.LocalKey
	MetricsToken *opsguard.Token
	// Console serves the web console. nil serves none.
	Console *Console
	// ConsoleURLs are the origins of other regions' consoles, by region.
	ConsoleURLs map[string]string
	// Origins are the web pages that may call the API, and Proxies the load balancers in front of it.
	Origins Origins
	Proxies Proxies
	// InPlaceOfLocal answers visits as DynamoDB Local does: see local.go.
	InPlaceOfLocal bool

	// Store holds the items, and what happened to them.
	Store interface {
		api.Store
		streams.Store
	}
	// Interceptor, if set, wraps the operations on items, and WrapAPI the handler of the API port.
	Interceptor api.Interceptor
	WrapAPI     func(http.Handler) http.Handler
	// Observers are told what item operations consume.
	Observers usage.Observers
	// CachedTable is that of api.API.
	CachedTable func(name string) *catalog.Table
	// Throttle limits item operations. nil limits nothing.
	Throttle *throttle.Limiter
	// Admission queues and rejects item operations under overload. nil admits everything.
	Admission *admission.Controller
	// StreamReads, if set, is told about each successful GetRecords.
	StreamReads func(usage.StreamRead)
	// Tables is the tables.
	Tables interface {
		control.Tables
		access.Tables
	}
	// Control carries out the operations on tables. The default is made from these options.
	Control *control.Control
	// Features are further control-plane operations, of any awsjson.Service.
	Features access.Operations
	// PastTables are those that were deleted, by id, whose streams are still there. nil means
	// none.
	PastTables func() map[string]*catalog.Table
	// RefreshPartitions is streams.Options.Refresh.
	RefreshPartitions func(ctx context.Context, tableID string) error
	// RequireUpgrade is control.Options.RequireUpgrade.
	RequireUpgrade func(level command.Level, feature string) error
	// Partitions lists and splits partitions for operators. nil does neither.
	Partitions Partitions
	// TableSize is about how large a table is. nil means that nobody counts.
	TableSize func(t *catalog.Table) (items, bytes int64)
	// IndexSize is the same of one of its indexes.
	IndexSize func(t *catalog.Table, id uint16) (items, bytes int64)
	// Replicas spreads tables over regions. nil means one region.
	Replicas control.Replicas
	// Drains ends the drains of deleted replicas for operators. nil means one region.
	Drains Drains
	// Links manages the links to other regions for operators. It is optional.
	Links Links
	// RemoteRefusal tells a resume whether the other region still pauses. It may be nil.
	RemoteRefusal RefusalFunc
	// AcceptIncomplete activates a replica whose backfill has lost all its sources. It may be nil.
	AcceptIncomplete func(ctx context.Context, table, region string) error
	// Unions has tables that are strongly consistent in several regions. nil means none.
	Unions control.Unions
	// TablesChanged returns a channel that is closed when a table's record changes.
	// nil means that nobody waits for tables.
	TablesChanged func() <-chan struct{}
	// Prompt has operations on tables answer when what they ask for is done.
	Prompt bool
	// Encrypted says that the node encrypts its disk.
	Encrypted bool
	// PretendKeys takes tables that are to be encrypted with a key, and does not.
	PretendKeys bool
	// Authenticate finds out who calls. nil lets everybody in.
	Authenticate func(r *http.Request, body []byte) (*policy.Principal, error)
	// AwaitAccess, if set, delays a request until the users and policies that authorize it are current. An error refuses it.
	AwaitAccess func(context.Context) error
	// Sessions has users take on roles, and verifies operators' signatures. nil does neither.
	Sessions *auth.Verifier
	// Identities is what the IAM API serves, together with Sessions. nil serves none.
	Identities iam.Store
	// Plausible checks the same as far as that goes before the body is read. nil
	// lets everybody send large ones.
	Plausible func(r *http.Request) error
	// Audit hears who changes tables, and who is refused. nil is nobody.
	Audit *audit.Log
	// Shares is what requests may take of the node. nil is without limits.
	Shares *fair.Shares
	// MaxConns bounds the clients' connections. 0 is no bound.
	MaxConns int
	// Connections, if set, counts them.
	Connections *httpserve.Monitor
	// IdleTimeout is how long a client may keep a connection without a request.
	// 0 means 5 minutes.
	IdleTimeout time.Duration
	// Now is the region's time. The default is time.Now.
	Now func() time.Time
	// Telemetry is the node's measurements. nil measures nothing.
	Telemetry *telemetry.Telemetry

	// Profile serves Go's profiles to operators, below /debug/pprof/.
	Profile bool
	// Ready says why a rolling restart should wait for the node, nil if it need not.
	Ready func() error
	// RegionReady is Ready without regard to strong tables. The default is Ready.
	RegionReady func() error
	// Serving says why a load balancer should avoid the node, with or without regard to strong tables.
	// The default is RegionReady.
	Serving func(strong bool) error
	// PodReady turns the result of Ready or RegionReady into that of a Kubernetes pod. It may be nil.
	PodReady func(restart error) error
	// TrafficReady says why a health check should send clients to another region, nil if it should not.
	TrafficReady func(*http.Request) error
	// Status is what /status shows, as JSON. nil shows nothing.
	Status func(ctx context.Context) any
	// RestrictedStatus replaces Status for a caller who is not an operator. nil refuses such callers.
	RestrictedStatus func(ctx context.Context, mayDescribe func(table string) bool) any
	// VerifyIndexes compares a part of a table's indexes with its items. nil is refused.
	VerifyIndexes func(ctx context.Context, table string, from []byte) (router.Verified, error)
	// Conflicts is a part of those that a region keeps of a table, this one or another. nil is refused.
	Conflicts func(ctx context.Context, t *catalog.Table, region, from string) (link.Journal, error)
	// VerifyReplicas compares a table with other regions, and tells how far a run is that is
	// named, as JSON. nil is refused.
	VerifyReplicas func(ctx context.Context, table, run string) (repair.Verified, error)
	// Verify runs the integrity checks for operators. nil disables the routes.
	Verify VerifyFunc
	// VerifyResuming returns a Verify that skips what earlier calls of a run have checked. It may be nil.
	VerifyResuming func(run uint64) VerifyFunc
	// VerifyKeeping returns a Verify that keeps a node's copy where the peers have no majority. It may be nil.
	VerifyKeeping func(node string) VerifyFunc
	// Jobs lists and cancels jobs for operators. nil disables the routes.
	Jobs Jobs
	// Routes are additional routes of the operations port.
	Routes []opsguard.Route
	// Restore restores a lost region's tables for operators. nil disables the routes.
	Restore regionrestore.Region
	// HotKeys reports hot keys to operators. nil disables the route.
	HotKeys HotKeysFunc
	// Purge deletes stream and conflict records for operators. nil disables the route.
	Purge PurgeFunc
	// ResetVersions replaces item versions that are far in the future. nil disables the route.
	ResetVersions ResetVersionsFunc
	// RemovePolicy removes resource policies for operators. nil disables the routes.
	RemovePolicy RemovePolicyFunc
	// Recover recovers strong tables for operators. nil disables the route.
	Recover RecoverFunc
	// RefreshTables is control.Options.Refresh.
	RefreshTables func(ctx context.Context) error
	// AwaitTTL is control.Options.AwaitTTL.
	AwaitTTL func(ctx context.Context, t *catalog.Table) error
	// Nodes lets operators move its region's peers. nil lets nobody.
	Nodes Nodes
	// CheckStop tells operators whether a node is safe to stop. nil disables the route.
	CheckStop CheckStopFunc
	// Logger is where trouble is told. nil means slog.Default.
	Logger *slog.Logger
}

// Server is a running front door.
type Server struct {
	// api and operations wait for their requests when they are closed. The latter is
	// nil where operators have no port.
	api, operations *httpserve.Server
	// routing is nil without a routing endpoint.
	routing *httpserve.Server
	// forwarded serves the requests that other regions forward.
	forwarded *routing.Target
	// handler is that of the API port.
	handler http.Handler
	// inProcess is the API for operator routes.
	inProcess http.Handler
	serving   sync.WaitGroup

	// opened is closed by Open.
	opened chan struct{}
	mu     struct {
		sync.Mutex
		draining bool
		failed   error
	}
	ready, regionReady func() error
	trafficReady       func(*http.Request) error
	getsTraffic        func(strong bool) error
	podReady           func(error) error
	// wasReady is set once a readiness check that covers strong tables has passed.
	wasReady atomic.Bool
	log      *slog.Logger
}

// Prepare begins to serve operators, so that they see a node that starts. Clients
// are told to wait until Open. Serving ends with Close.
func Prepare(o Options) (*Server, error) {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if err := errors.Join(o.Origins.Validate(), o.Proxies.Validate()); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	s := &Server{ready: o.Ready, regionReady: o.RegionReady, trafficReady: o.TrafficReady, log: o.Logger, opened: make(chan struct{})}
	s.getsTraffic, s.podReady = o.Serving, o.PodReady
	handler, inProcess, err := newHandlers(o)
	if err != nil {
		return nil, err
	}
	s.inProcess = s.untilOpen(inProcess)
	handler = dated(o.afterAccess(handler), o.Now, o.Sessions)
	handler = o.traced(withOrigins(handler, o))
	// Other regions get the API only: no operations routes, and no further forwarding.
	s.forwarded = routing.NewTarget(tellPanics(handler, o.Logger), s.preferred)
	if o.InPlaceOfLocal {
		handler = inPlaceOfLocal(handler)
	}
	handler = s.withHealthChecks(s.untilOpen(handler))
	guard, err := s.operationsHandler(o)
	if err != nil {
		return nil, err
	}
	withRouting, err := s.routingMiddleware(o)
	if err != nil {
		return nil, err
	}
	consoleAPI := withRouting(handler)
	if o.OperationsOnAPI {
		handler = both(guard, handler)
	}
	conns := o.MaxConns
	if o.Routing != nil {
		routed := withConsole(o, withRouting(handler), consoleAPI, false)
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
		operations := tellPanics(withConsole(o, guard, consoleAPI, true), o.Logger)
		s.operations = httpserve.New(newHTTPServer(operations, o.Logger))
		if !o.OperationsTLS {
			o.TLS = nil
		}
		s.serve("operations", s.operations, secured(o.Operations, o.TLS))
	}
	return s, nil
}

func newClientServer(o Options, h http.Handler, maxConns int) *httpserve.Server {
	settings := newHTTPServer(tellPanics(h, o.Logger), o.Logger)
	settings.IdleTimeout = cmp.Or(o.IdleTimeout, idleTimeout)
	server := httpserve.New(settings)
	server.MaxConns(maxConns)
	o.Connections.Add(server)
	return server
}

// clientListener adds TLS and, with admission control, the pacing of new connections.
func (o *Options) clientListener(s *httpserve.Server, l net.Listener) net.Listener {
	if o.Admission != nil {
		l = s.Pace(l, duty.CPUs(), o.Admission.Contended)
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
	close(s.opened)
	s.forwarded.Open()
}

// newHandlers makes the handlers of the API: for clients, and for operator routes.
func newHandlers(o Options) (public, inProcess http.Handler, err error) {
	account := cmp.Or(o.Account, cluster.DefaultAccount)
	var home constraint.Home
	if !o.AnyHome {
		home = constraint.Home{Region: o.Region, Account: account, Aliases: strings.Join(o.AccountAliases, " ")}
	}
	items := api.New(o.Store, home)
	items.Region = o.Region
	items.TableSize = o.TableSize
	items.Admission = o.Admission
	items.Observers, items.CachedTable, items.Now = o.Observers, o.CachedTable, o.Now
	items.Throttle, items.ARNPrefix = o.Throttle, arn.Table(o.Region, account, "")
	if o.Interceptor != nil {
		items.Intercept(o.Interceptor)
	}
	tables := o.control(account, home)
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
	all := slices.Concat(items.Operations(), tables.Operations(), o.Features, streams.New(read).Operations())
	if err := all.Validate(); err != nil {
		return nil, nil, fmt.Errorf("server: %w", err)
	}
	targets, needs, audited, tableChecks := all.Targets(), all.Needs(), all.Audited(), all.TableChecks()
	guard := &access.Guard{Region: o.Region, Account: account, AccountAliases: o.AccountAliases, Needs: needs, Tables: o.Tables, PastTables: o.PastTables, Now: o.Now}
	guard.TableChecks, guard.Unparsed = tableChecks, items.UnparsedObserver()
	targets, err = guard.Operations(targets)
	if err != nil {
		return nil, nil, fmt.Errorf("server: %w", err)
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
	return withSessions(awsjson.NewHandler(wire), o, guard), newInProcessHandler(wire), nil
}

func (o *Options) control(account string, home constraint.Home) *control.Control {
	if o.Control != nil {
		return o.Control
	}
	return control.New(control.Options{
		Region: o.Region, Account: account, AccountAliases: o.AccountAliases, Home: home,
		Tables: o.Tables, TableSize: o.TableSize, IndexSize: o.IndexSize, Replicas: o.Replicas, Unions: o.Unions,
		Changed: o.TablesChanged, AwaitTTL: o.AwaitTTL, Refresh: o.RefreshTables, RequireUpgrade: o.RequireUpgrade,
		Prompt: o.Prompt, Encrypted: o.Encrypted, PretendKeys: o.PretendKeys, Logger: o.Logger, Now: o.Now,
	})
}

// Times that a client may take. Requests are small, and the handler gives large ones
// more time; idle connections are what clients live on.
const (
	headerTimeout = 10 * time.Second
	bodyTimeout   = 25 * time.Second
	answerTimeout = 2 * time.Minute
	idleTimeout   = 5 * time.Minute
	maxHeader     = 64 << 10
)

func newHTTPServer(h http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       bodyTimeout,
		WriteTimeout:      answerTimeout,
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
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.failed = fmt.Errorf("server: %s: %w", name, err)
	})
}

// Drain makes the node look not ready, so that load balancers send no more
// requests. It goes on answering.
func (s *Server) Drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.draining = true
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
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(err, s.mu.failed)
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

var (
	errStarting = errors.New("starting")
	errDraining = errors.New("draining")
)

func (s *Server) notReady() error { return s.check(s.ready) }

func (s *Server) check(ready func() error) error {
	s.mu.Lock()
	draining, failed := s.mu.draining, s.mu.failed
	s.mu.Unlock()
	switch {
	case failed != nil:
		return failed
	case draining:
		return errDraining
	}
	if ready != nil {
		if err := ready(); err != nil {
			return err
		}
	}
	select {
	case <-s.opened:
		return nil
	default:
		return errStarting
	}
}
