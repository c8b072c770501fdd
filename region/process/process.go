// Package process composes everything that one process runs: a node of a
// region, its part in replication, and its front door.
//
// It decides nothing: it starts the parts in an order in which each finds what
// it needs, and stops them in reverse. features.go lists the features.
package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	accountquota "github.com/roundtabledb/roundtable/region/dynamodb/quota"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/iam/principals"
	"github.com/roundtabledb/roundtable/region/monitoring/events"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/monitoring/nodestats"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/multiregion/startcheck"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/regional"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Process is a running process. It is safe for concurrent use.
type Process struct {
	config     Config
	node       *node.Node
	replicator *replication.Replicator
	regional   *regional.Node
	unions     *strong.Manager
	store      *meteredStore
	verifier   *auth.Verifier
	operators  operatorAccess
	audit      *audit.Log // nil for none
	telemetry  *telemetry.Telemetry
	control    *tables.Control
	server     *Server
	collector  *history.Collector
	stats      nodestats.Recorder
	events     events.Log
	principals principals.Service
	startCheck *startcheck.Service
	env        service.Env
	services   service.Registry
	problems   *metrics.Set // the gauge, which reads all services
	buckets    *quota.Limiter
	quotas     accountquota.Service
	indexDelay *tables.IndexDelay // nil for none
	// missing is what the node waits for while it joins its region, nil at other times.
	missing atomic.Pointer[string]

	admission   *admission.Controller // nil if it is turned off
	shares      *fairshare.Shares     // nil without limits
	connections httpserve.Monitor
}

// New opens what is on the node's disk. The listeners belong to the process
// even when it fails.
func New(c Config) (*Process, error) {
	if c.Cluster == "" {
		c.Cluster = "roundtable"
	}
	c.Account = cmp.Or(c.Account, cluster.DefaultAccount)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Logger = RecordLog(c.Logger)
	c.Node.Logger, c.Node.Cluster = c.Logger, c.Cluster
	c.Node.ServerOptions = link.GRPCServerOptions()
	p := &Process{config: c, startCheck: startcheck.New()}
	if c.IndexDelay > 0 {
		p.indexDelay = tables.NewIndexDelay(c.IndexDelay)
		p.config.Node.HoldTable = p.indexDelay.Holds
	}
	err := c.account().Validate()
	if err == nil {
		err = p.open()
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *Process) open() error {
	err := p.listenRouting()
	if err != nil {
		return err
	}
	if err := p.openCredentials(); err != nil {
		return err
	}
	if err := p.openTelemetry(); err != nil {
		return err
	}
	if err := p.openAudit(); err != nil {
		return err
	}
	p.collector = history.NewCollector()
	p.config.Node.Expired = p.collector.ObserveExpired
	p.config.Node.Hooks = p.stats.Hooks(p.events.Add)
	p.config.Node.Quotas = &p.quotas
	clients := measureClients(&p.config.Node)
	p.config.Node.RequestsWait = func() bool { return p.admission.WaitsForCPU() }
	p.limitRequestMemory()
	if p.node, err = node.New(p.regionalNodeConfig()); err != nil {
		return err
	}
	p.operators.saveKey() // the node has locked the data directory
	p.regional = regional.New(p.node)
	p.buckets = quota.New(quota.Options{Self: p.node.ID(), Nodes: p.node.LiveNodes, Transport: p.node.Transport()})
	p.replicator, err = replication.Start(tuned(p.config.Tuning.Replication, replication.Config{
		Cluster: p.regional,
		Self:    link.Identity{Region: p.node.Region(), Cluster: p.config.Cluster, Account: p.config.Account, Node: string(p.node.ID())},
		Catalog: p.node.Catalog(),
		Remotes: p.config.Remotes, InboundRemotes: p.config.InboundRemotes,
		Buckets: p.buckets,
		Dial:    p.config.DialRemote,
		Peers:   p.config.Node.Peers,
		MaxSkew: p.config.MaxSkew,
		Now:     p.node.Now,
		Tracer:  p.config.Node.Tracer,
		Events:  p.events.Add,
		Logger:  p.config.Logger,

		CompareEvery:    p.config.CompareEvery,
		MemoryBytes:     p.config.RequestMemory / 2,
		Clients:         clients.totals,
		QuotaRefusal:    p.quotas.ReplicaRefusal,
		PaceRepair:      p.node.PaceRepair,
		PaceTombstoneGC: p.node.PaceTombstoneGC,
	}))
	if err != nil {
		return err
	}
	p.unions = strong.Start(tuned(p.config.Tuning.Strong, strong.Options{
		Region:         p.node.Region(),
		Cluster:        p.config.Cluster,
		Regional:       p.node,
		RegionalConfig: p.config.Node,
		Addresses:      p.replicator.Addresses,
		Link:           p.replicator.Link,
		Dial:           p.config.DialRemote,
		Peers:          p.config.Node.Peers,
		Coordinator:    p.regional.Coordinator,
		Update:         p.replicator.Tables().UpdateTable,
		Vacant:         p.replicator.Tables().Vacant,
		Archiver:       &p.services,
		Logger:         p.config.Logger,

		RequireVersion: p.replicator.Tables().RequireVersion,
	}))
	p.store = &meteredStore{Store: p.unions.Store(), region: p.node.Region(), state: p.node.Catalog().State, clients: clients, services: &p.services, quotas: &p.quotas}
	p.regional.Serve(p.replicator)
	p.replicator.Register(p.node.Server())
	p.unions.Register(p.node.Server())
	p.node.StatusCollector.Describe(p.report)
	p.env = p.newEnv()
	return p.openFeatures()
}

func (p *Process) openCredentials() (err error) {
	wall := p.config.Node.Now
	if p.anybody() {
		wall = time.Now // a test may advance the node's clock, but not that of its clients
	}
	p.verifier, err = auth.New(auth.Options{
		File: p.config.Credentials, Region: p.config.Node.Region, AcceptAny: p.anybody(), CheckIssued: p.config.EnforceIAM,
		Now: p.now, Wall: wall, IsExample: p.config.IsExampleSecret, Logger: p.config.Logger,
		Account: p.config.Account, AccountAliases: p.config.AccountAliases, ClusterVersion: func() command.ClusterVersion { return p.node.Level() },
		Linked: func(region string) bool { return p.replicator.Link(region) != nil },
	})
	if err != nil {
		return err
	}
	return p.operators.open(&p.config)
}

// regionalNodeConfig adds what embedded nodes do not inherit. The links between their regions compare the account.
func (p *Process) regionalNodeConfig() node.Config {
	c := p.config.Node
	c.Account, c.CheckBootstrap = p.config.Account, func() error { return principals.CheckNewRegion(p.verifier, p.config.Credentials) }
	c.HoldExpiry, c.UnconfirmedSince = p.startCheck.HoldsExpiry, p.startCheck.UnconfirmedSince
	return c
}

func (p *Process) openFeatures() error {
	if err := p.services.Open(&p.env, p.features()...); err != nil {
		return err
	}
	p.admission = service.Use[*admission.Controller](&p.env)
	p.problems = problem.Observe(p.env.Meters, p.scrapeProblems)
	return p.problems.Err()
}

func (p *Process) newEnv() service.Env {
	c := &p.config
	p.control = tables.New(tables.Options{
		Region: p.node.Region(), Account: c.Account, AccountAliases: c.AccountAliases, Home: p.home(), Principals: &p.principals,
		SharesAccounts: func(region string) bool { return p.principals.SharesAccounts(region) },
		Tables:         allTables{p.node, p.unions}, Replicas: p.replicator.Tables(), Unions: p.unions, Quotas: &p.quotas,
		TableSize: p.store.TableSize, IndexSize: p.store.IndexSize, VectorIndexSizes: p.store.VectorIndexSizes, ApplySettings: p.node.Maintenance.ApplySettings,
		Changed: p.node.Catalog().Changed, Refresh: p.node.Catalog().Refresh, AwaitTTL: p.awaitTTL, RequireUpgrade: p.requireUpgrade,
		Nodes:  func(r *http.Request) []string { return p.traffic().Endpoints(r) },
		Prompt: c.Prompt, IndexDelay: p.indexDelay, Encrypted: p.node.Encryption() != "", PretendKeys: c.PretendKeys, Logger: c.Logger, Now: p.now,
	})
	env := service.Env{
		Region: p.node.Region(), Remotes: slices.Sorted(maps.Keys(c.Remotes)), LinkedRegions: p.replicator.LinkedRegions,
		Account: c.Account, AccountAliases: c.AccountAliases, Accounts: p.verifier, Clusters: p.Clusters, System: systable.New(p.node), Keys: c.Node.Keys,
		Meters: p.telemetry.Meters(), Tracer: c.Node.Tracer, Logger: c.Logger.With("region", p.node.Region(), "node", p.node.ID()),
		Store: p.store.Store, Replicator: p.replicator, NodeMemory: c.Node.MemoryBudget,
	}
	if !c.Node.InMemory {
		env.Dir = c.Node.Dir
	}
	env.Export(p.telemetry, p.control)
	return env
}

// home is the region and account that ARNs must name.
func (p *Process) home() validate.Home {
	if p.anybody() {
		return validate.Home{Accounts: p.verifier}
	}
	return validate.Home{Region: p.node.Region(), Account: p.config.Account, Aliases: strings.Join(p.config.AccountAliases, " "), Accounts: p.verifier}
}

func (p *Process) openTelemetry() (err error) {
	c := &p.config
	p.telemetry, err = telemetry.New(telemetry.Options{
		Region: c.Node.Region, Node: string(c.Node.ID), Logger: c.Logger, SlowRequest: c.SlowRequestThreshold, Tracers: c.Tuning.Tracers,
	})
	if err == nil {
		c.Node.Tracer = trace.New(p.telemetry.Tracer())
	}
	return err
}

// openAudit opens the audit log, if there is to be one. What it loses is shown as 0 otherwise.
func (p *Process) openAudit() (err error) {
	lost := func() int64 { return 0 }
	if p.config.AuditLog != "" {
		if p.audit, err = p.config.openAuditLog(); err != nil {
			return err
		}
		p.audit.LimitSize(p.config.AuditLogBytes)
		lost = p.audit.Lost
	}
	return telemetry.ObserveAudit(p.telemetry.Meters(), lost)
}

// now is the region's time, which clients meet only once there is a node.
func (p *Process) now() time.Time { return p.node.Now() }

// anybody reports whether the process lets everybody in, from whatever region
// they mean to call.
func (p *Process) anybody() bool { return p.config.Credentials == "" }

// Start joins the region and opens the front door: to operators at once, to
// clients when the node can answer them. Until then they hear what it waits for. It returns then, or with ctx.
func (p *Process) Start(ctx context.Context) error {
	var err error
	if p.server, err = Prepare(p.serverOptions()); err != nil {
		return fmt.Errorf("start the API server: %w", err)
	}
	if err := p.joinAndDiagnose(ctx); err != nil {
		return err
	}
	if err := p.services.Prepare(ctx); err != nil {
		return err
	}
	p.services.Start()
	p.server.Open()
	return nil
}

// awaitTTL waits until a table's TTL setting is in effect in this region and in its replicas.
func (p *Process) awaitTTL(ctx context.Context, t *catalog.Table) error {
	if !t.Local() && t.Strong.ExtensionsUsed && t.Strong.Serves(p.node.Region()) {
		return p.unions.ApplySettings(ctx, t)
	}
	if err := p.node.Maintenance.ApplySettings(ctx, t); err != nil {
		return err
	}
	return p.replicator.Tables().AwaitTTL(ctx, t)
}

// allTables are the region's. What clients change of them, other regions hear of.
type allTables struct {
	*node.Node
	unions *strong.Manager
}

func (t allTables) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return t.unions.UpdateTable(ctx, name, change)
}

// join has the node join its region, and says what it waits for meanwhile.
func (p *Process) join(ctx context.Context) error {
	waiting, joined := context.WithCancel(ctx)
	var saying sync.WaitGroup
	saying.Go(func() { p.reportWaiting(waiting) })
	defer saying.Wait()
	defer joined()
	return p.node.Start(ctx)
}

// Handler serves what the API port does, once Start has returned. Its requests must end before Close.
func (p *Process) Handler() http.Handler { return p.server.Handler() }

// Node is the node of the region.
func (p *Process) Node() *node.Node { return p.node }

// Replicator is the node's part in replication.
func (p *Process) Replicator() *replication.Replicator { return p.replicator }

// Unions is the node's part in strong tables.
func (p *Process) Unions() *strong.Manager { return p.unions }

// Reload reads the credentials file and the metrics token again.
func (p *Process) Reload() error { return errors.Join(p.verifier.Reload(), p.operators.token.Reload()) }

// Refresh does so if they have changed. It also restores the file of the local operators' key.
func (p *Process) Refresh() error {
	p.operators.saveKey()
	return errors.Join(p.verifier.Refresh(), p.operators.token.Refresh())
}

// ReopenAudit opens the audit log by its name again, as after that was given to another file.
func (p *Process) ReopenAudit() error {
	if p.audit == nil {
		return nil
	}
	return p.audit.Reopen()
}

// Retire makes the node look not ready, so that load balancers send no more
// requests. It goes on answering until Drain.
func (p *Process) Retire() {
	p.traffic().Retire()
	if p.server != nil {
		p.server.Drain()
	}
}

// Drain finishes what is under way and hands over what the node leads.
func (p *Process) Drain(ctx context.Context) error {
	p.Retire()
	p.services.Flush(ctx, false)
	err := errors.Join(p.unions.Quiesce(ctx), p.Clusters().Drain(ctx))
	if p.server != nil {
		err = errors.Join(err, p.server.Close(ctx))
		p.server = nil
	}
	p.services.Flush(ctx, true)
	return err
}

// Close stops everything, drained or not. What was acknowledged is durable.
func (p *Process) Close() error {
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	var errs []error
	if p.server != nil {
		if err := p.server.Close(gone); !errors.Is(err, context.Canceled) {
			errs = append(errs, err)
		}
	} else {
		for _, l := range []net.Listener{p.config.API, p.config.Routing, p.config.Operations} {
			if l != nil {
				_ = l.Close() // drained, or never served
			}
		}
	}
	if p.problems != nil {
		errs = append(errs, p.problems.Unregister())
	}
	errs = append(errs, p.services.Close())
	if p.buckets != nil {
		p.buckets.Close()
	}
	if p.unions != nil {
		errs = append(errs, p.unions.Close())
	}
	if p.replicator != nil {
		p.replicator.Close()
	}
	if p.node != nil {
		errs = append(errs, p.node.Close())
	} else {
		_ = p.config.Node.Listener.Close()
	}
	if p.telemetry != nil {
		p.telemetry.Close()
	}
	if p.audit != nil {
		errs = append(errs, p.audit.Close())
	}
	return errors.Join(errs...)
}
