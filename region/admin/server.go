package admin

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/link"
)

// ResponseTimeout is how long writing a response may take, on any port. A route that streams extends it.
const ResponseTimeout = 2 * time.Minute

// Options configure a Server.
type Options struct {
	// Region is this region's name, Node this node's.
	Region, Node string
	// Account is the account number in ARNs. Empty means 000000000000.
	Account string
	// AccountAliases are other IDs that policies and requests may use for it.
	AccountAliases []string

	// RemoteOperators is opsguard.Options.RemoteOperators.
	RemoteOperators bool
	// LocalKey and MetricsToken are those of opsguard.Options.
	LocalKey     *opsguard.LocalKey
	MetricsToken *opsguard.Token

	// Tables reads and changes the records of tables.
	Tables interface {
		tables.Tables
		access.Tables
	}
	// Store finds the tables whose conflicts are read.
	Store interface {
		Lookup(name string) (*catalog.Table, error)
	}
	// InProcess is the result of NewInProcessHandler.
	InProcess http.Handler
	// PastTables returns the deleted tables that still have a stream, by ID. It may be nil.
	PastTables func() map[string]*catalog.Table
	// Partitions lists and splits partitions for operators. nil does neither.
	Partitions Partitions
	// Drains ends the drains of deleted replicas for operators. nil means one region.
	Drains Drains
	// Links manages the links to other regions for operators. It is optional.
	Links Links
	// RemoteRefusal reports, after a resume, whether the other region still pauses. It may be nil.
	RemoteRefusal RefusalFunc
	// AcceptIncomplete activates a replica whose backfill has lost all its sources. It may be nil.
	AcceptIncomplete func(ctx context.Context, table, region string) error
	// AwaitAccess, if set, delays a request until the users and policies that authorize it are current. An error refuses it.
	AwaitAccess func(context.Context) error
	// Sessions lets users assume roles, and verifies operators' signatures. nil disables both.
	Sessions *auth.Verifier
	// Audit records control-plane calls and denied requests. nil disables the audit log.
	Audit *audit.Log
	// Now is the region's time. process.Prepare supplies defaults for it and for Logger.
	Now func() time.Time
	// Telemetry has the node's metrics and traces. nil disables them.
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
	// Drained, if set, reports that the node should pass its clients to others, although it stays in service.
	Drained func() bool
	// PodReady turns the result of Ready or RegionReady into that of a Kubernetes pod. It may be nil.
	PodReady func(restart error) error
	// TrafficReady says why a health check should send clients to another region, nil if it should not.
	TrafficReady func(*http.Request) error
	// Status is what /status shows, as JSON. nil shows nothing.
	Status func(ctx context.Context) any
	// RestrictedStatus replaces Status for a caller who is not an operator. nil refuses such callers.
	RestrictedStatus func(ctx context.Context, member string, mayDescribe func(table string) bool) any
	// VerifyIndexes compares a part of a table's indexes with its items. If it is nil, the request is refused.
	VerifyIndexes func(ctx context.Context, table string, from []byte) (router.Verified, error)
	// Conflicts reads a page of a table's conflict log in this region or another. If it is nil, the request is refused.
	Conflicts func(ctx context.Context, t *catalog.Table, region, from string) (link.Journal, error)
	// VerifyReplicas compares a table with other regions, or reports the progress of the named run.
	// If it is nil, the request is refused.
	VerifyReplicas func(ctx context.Context, table, run string) (antientropy.Verified, error)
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
	// Nodes lets operators decommission the region's nodes. nil disables the routes.
	Nodes Nodes
	// CheckStop reports whether a node is safe to stop. nil disables the route.
	CheckStop CheckStopFunc
	// Logger receives warnings and errors.
	Logger *slog.Logger
}

// Server serves the operator routes and the health checks. It knows whether the node is starting, open, draining or failed.
type Server struct {
	guard *opsguard.Guard
	// inProcess is the API for operator routes.
	inProcess http.Handler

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
	drained            func() bool
	// wasReady is set once a readiness check that covers strong tables has passed.
	wasReady atomic.Bool
	log      *slog.Logger
}

// New builds the routes. The node is reported as starting until Open.
func New(o Options) (*Server, error) {
	s := &Server{
		ready: o.Ready, regionReady: o.RegionReady, trafficReady: o.TrafficReady, getsTraffic: o.Serving, podReady: o.PodReady, drained: o.Drained,
		log: o.Logger, opened: make(chan struct{}),
	}
	s.inProcess = s.UntilOpen(o.InProcess)
	var err error
	if s.guard, err = s.operationsHandler(o); err != nil {
		return nil, err
	}
	return s, nil
}

// Handler serves the operations port.
func (s *Server) Handler() http.Handler { return s.guard }

// WithRoutes serves operators and clients on one port. Clients may use any path, and name their
// operation in a header.
func (s *Server) WithRoutes(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if (r.Method == http.MethodGet || r.Header.Get("X-Amz-Target") == "") && s.guard.Matches(r) {
			s.guard.ServeHTTP(w, r)
		} else {
			api.ServeHTTP(w, r)
		}
	})
}

// Open ends the start, and releases the requests that wait in UntilOpen. It is called once.
func (s *Server) Open() { close(s.opened) }

// Drain reports the node as not ready, so that load balancers send no more
// requests. The node keeps serving.
func (s *Server) Drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.draining = true
}

// Fail reports the node as permanently not ready, because a listener has stopped.
func (s *Server) Fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.failed = err
}

// Err returns the latest error given to Fail.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.failed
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
