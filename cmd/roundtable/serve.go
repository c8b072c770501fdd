package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/internal/logkeys"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const metricHistoryUsage = "keep 14 days of table metrics for the CloudWatch API, auto scaling and roundtable advise, and record usage"

// serveSettings is what `roundtable serve` can be told.
type serveSettings struct {
	nodeID, region, zone, cluster string
	account                       accountSettings
	kubernetesNode                string
	identityStore                 string
	dataDir                       string
	encryption                    encryptionSettings
	objectStore                   objstore.Config
	destinations                  process.Destinations
	apiListen, routingListen      string
	peerListen, peerAdvertise     string
	gossipListen, gossipAdvertise string
	gossipKey, gossipSecondaryKey string
	opsListen, metricsTokenFile   string
	pprof, console                bool
	insecurePeers                 bool
	insecureFiles                 bool
	insecureExamples              bool
	cors, proxies                 []string
	seeds                         []string
	expect                        int
	remotes, consoleURLs          []string
	inboundRemotes                []string
	admissionControl              bool
	metricHistory                 bool
	partitionedIndexes            bool
	holdVersion                   bool
	credentials, auditLog         string
	auditLogMB                    int64
	anyCredentials                bool
	tls                           tlsSettings
	partitions                    int
	splits                        splitSettings
	throttling                    catalog.ThrottlingMode
	memoryMB                      int64
	maxSkew, takeoverAfter        time.Duration
	compareEvery                  time.Duration
	scrubEvery, comparePeersEvery time.Duration
	replaceAfter, hibernateAfter  time.Duration
	shutdownDelay, drainTimeout   time.Duration
	idleTimeout, slowRequest      time.Duration
	logLevel, logFormat           string
	group                         group.Tuning
	checkpointEvery               time.Duration
	snapshotBandwidth             string
	walMB                         int64
	trial                         string
	noBootstrap                   bool
	// closed is set by closeOpenPorts.
	closed closedPorts
	// warnings are about likely mistakes in the settings.
	warnings []string
	// secrets are the paths of the files with secrets, by setting.
	secrets map[string]string
	// parsed has all settings, for bug reports.
	parsed *pflag.FlagSet
	// commandLine has the values of the flags that were given as arguments.
	commandLine map[string][]string
}

const (
	serveName         = "serve"
	defaultDeployment = "roundtable"
	maxAuditLogMB     = 1 << 30
)

// serveCommand is the verb that runs a node, which reads its credentials again
// whenever something comes from hangups.
func serveCommand(hangups <-chan os.Signal) *cobra.Command {
	var s serveSettings
	cmd := &cobra.Command{
		Use:   serveName,
		Short: "Run a node of a region",
		Long: `Runs a node of a region. Nodes discover each other by gossip, starting from --seeds.
The region bootstraps when --expect nodes are present, and later nodes join it. A
node's identity is stored in its data directory.

With --credentials, nodes and regions prove that they belong with mTLS and a gossip
key, which roundtable init generates. A single node needs neither, and admits no other.
Nodes refuse secret files that every user can read, and the manual's example secrets.

Every flag is also a configuration file key and an environment variable:
--data-dir is data-dir and ROUNDTABLE_DATA_DIR. Flags override variables, and
variables override the file.

SIGTERM and SIGINT start a graceful shutdown. The node fails /readyz but keeps serving
for --shutdown-delay, so that load balancers notice. It then transfers leadership,
finishes requests in flight and exits. A second signal skips the delay. SIGHUP reloads
the credentials file and reopens the audit log.

A node that finds a damaged file restarts itself and is rebuilt from the other nodes.
If they cannot rebuild it, it keeps its files, fails /readyz and logs what to do.

A node that was removed from its region exits with status 78 and should not be
restarted. Other errors exit with status 1.`,
		Example: `  roundtable serve --node-id a --region eu-west-1 --data-dir /var/lib/roundtable \
      --credentials /etc/roundtable/credentials --expect 1

  roundtable serve --config node.yaml

  # node.yaml
  node-id: a
  region: eu-west-1
  data-dir: /var/lib/roundtable
  credentials: /etc/roundtable/credentials
  tls-ca: /etc/roundtable/ca.pem
  tls-cert: /etc/roundtable/eu-west-1.pem
  tls-key: /etc/roundtable/eu-west-1-key.pem
  gossip-key: "replace with 32 random bytes...."
  peer-advertise: 10.0.1.5:7000
  gossip-advertise: 10.0.1.5:7001
  seeds: [10.0.1.6:7001, 10.0.1.7:7001]
  remotes:
    us-east-1: [10.1.1.5:7000, 10.1.1.6:7000]`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s.commandLine = givenFlags(cmd.Flags())
			warnings, err := loadSettings(cmd)
			if err != nil {
				return err
			}
			s.warnings = append(warnings, unknownVariables(cmd.Root())...)
			if err := s.complete(cmd); err != nil {
				return err
			}
			s.parsed = cmd.Flags()
			return serve(cmd.Context(), s, hangups)
		},
	}
	s.flags(cmd)
	groupFlags(cmd, serveFlagGroups)
	return cmd
}

// complete adds what follows from the settings that loadSettings has read.
func (s *serveSettings) complete(cmd *cobra.Command) (err error) {
	s.applySecureDefaults(cmd.Flags())
	s.secrets, err = s.secretFiles(cmd)
	return err
}

func (s *serveSettings) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.String(configFlag, "", "read settings from this YAML file")
	f.StringVar(&s.nodeID, "node-id", "", "node name, unique in the region and tied to the data directory (required)")
	f.StringVar(&s.region, "region", "", "region name (required)")
	f.StringVar(&s.zone, "zone", "", "failure domain of the node, such as a rack or an availability zone")
	f.StringVar(&s.kubernetesNode, "kubernetes-node", "", "in a pod without --zone: the Kubernetes Node whose label "+zoneLabel+" is the zone")
	f.StringVar(&s.cluster, "cluster", defaultDeployment, "deployment name, the same in all regions")
	s.account.flags(f)
	f.StringVar(&s.dataDir, "data-dir", "", "data directory (required)")
	s.encryption.flags(f)
	f.StringVar(&s.apiListen, "api-listen", ":8000", "listen address for the DynamoDB API")
	f.StringVar(&s.routingListen, "routing-listen", "", "listen address for the global endpoint, a second API port that serves the clients of all linked regions and follows their failovers")
	f.StringVar(&s.peerListen, "peer-listen", ":7000", "listen address for other nodes and regions")
	f.StringVar(&s.peerAdvertise, "peer-advertise", "", "peer address advertised to other nodes (default: auto-detected)")
	f.StringVar(&s.gossipListen, "gossip-listen", ":7001", "listen address for gossip, UDP and TCP")
	f.StringVar(&s.gossipAdvertise, "gossip-advertise", "", "gossip address advertised to other nodes (default: auto-detected)")
	f.StringVar(&s.gossipKey, "gossip-key", "", "gossip encryption key of 16, 24 or 32 bytes")
	f.StringVar(&s.gossipSecondaryKey, secondaryGossipKeyFlag, "", "another gossip key to accept from other nodes, while --gossip-key is being rotated; "+noGossipKey+" accepts plaintext")
	f.BoolVar(&s.insecurePeers, insecurePeersFlag, false, "admit nodes and regions without mTLS or a gossip key: whoever reaches the peer port then has full access")
	f.BoolVar(&s.insecureFiles, insecureFilesFlag, false, "accept secret files that every user of the machine can read or change, for mounts whose mode cannot be set")
	f.BoolVar(&s.insecureExamples, insecureExamplesFlag, false, "accept the gossip keys, secret access keys and session keys that the manual publishes")
	f.StringSliceVar(&s.proxies, "proxy-protocol-from", nil, "addresses or CIDR ranges of load balancers that begin each API connection with a PROXY protocol header")
	f.StringSliceVar(&s.cors, corsFlag, nil, corsUsage+" (default: all, or those on loopback with --any-credentials)")
	f.StringVar(&s.opsListen, "ops-listen", ":8080", "listen address for the operations port (/healthz, /readyz, /metrics, /status); empty disables it")
	f.StringVar(&s.metricsTokenFile, "metrics-token-file", "", "file with the bearer token that a scraper sends to read /metrics; without it, only operators can")
	f.BoolVar(&s.console, "console", true, "serve the web console at /console/ on the operations port")
	f.StringArrayVar(&s.consoleURLs, "console-url", nil, "address at which browsers reach a region's console, as region=https://host:port, for the region switcher (repeatable)")
	f.BoolVar(&s.pprof, "pprof", false, "serve Go profiles at /debug/pprof/ on the operations port")
	f.StringSliceVar(&s.seeds, "seeds", nil, "gossip addresses of other nodes of the region")
	f.IntVar(&s.expect, "expect", 0, "number of nodes needed to bootstrap the region (default: 1 without seeds, 3 with seeds)")
	f.BoolVar(&s.noBootstrap, "no-bootstrap", false, "never start a new region, but wait for the one at --seeds; for nodes that are added later")
	f.StringSliceVar(&s.inboundRemotes, "inbound-remotes", nil, "linked regions that can only dial out: accept their writes without calling back, which weakens the check for copies")
	f.StringArrayVar(&s.remotes, "remotes", nil, "peer address of a node in another region, as region=host:port (repeatable); \"roundtable region\" overrides it")
	f.BoolVar(&s.holdVersion, "hold-version", false, "after an upgrade, keep the cluster version until \"roundtable upgrade finalize\", so that a rollback stays possible")
	f.StringVar(&s.credentials, "credentials", "", "file with access keys in the format of ~/.aws/credentials, or with users and IAM policies in JSON")
	f.StringVar(&s.identityStore, "identity-store", "", "turn on the IAM API with a store of this name, unless roundtable iam has set one; linked regions with the same name share users")
	f.BoolVar(&s.anyCredentials, "any-credentials", false, "accept any credentials; for tests only")
	f.BoolVar(&s.admissionControl, "admission-control", true, "queue and reject the requests of the busiest tables when CPU or storage is overloaded")
	f.BoolVar(&s.metricHistory, "metric-history", true, metricHistoryUsage)
	f.StringVar(&s.auditLog, "audit-log", "", "file that records table management and denied requests as JSON lines; - for standard error, "+noAuditLog+" for no log (default: audit.json in --data-dir, with --credentials)")
	f.Int64Var(&s.auditLogMB, "audit-log-mb", 1024, fmt.Sprintf("disk budget of the audit log in MiB, beyond which old events are deleted; 0 disables the limit; %d by default without --audit-log", defaultAuditLogMB))
	s.tls.flags(f)
	nodeStoreFlags(f, &s.objectStore)
	acceptUnencryptedFlag(f, &s.objectStore)
	f.BoolVar(&s.objectStore.PlaintextExports, "plaintext-exports", false, "despite an encryption key, let exports and triggers write items to a folder, which cannot encrypt them")
	destinationFlags(f, s.destinations.Drivers())
	f.IntVar(&s.partitions, "partitions", 0, "number of partitions of a new table (default: one per three nodes)")
	s.splits.flags(f)
	f.BoolVar(&s.partitionedIndexes, "partitioned-indexes", false, "give the GSIs of tables with more than 8 partitions their own partitions: queries are cheaper, and the indexes lag as on AWS")
	addThrottlingFlag(f, &s.throttling)
	f.Int64Var(&s.memoryMB, "memory-mb", 0, "memory budget in MiB, excluding the page cache (default: half of the container's limit, or 1024 without a limit)")
	f.DurationVar(&s.takeoverAfter, "takeover-after", 0, "take over the global endpoint's clients from a region that most of three or more regions have not reached for this long; 0 leaves that to the operator")
	f.DurationVar(&s.maxSkew, "max-skew", 500*time.Millisecond, "maximum clock skew; replicated changes with timestamps further in the future are delayed")
	f.DurationVar(&s.compareEvery, "compare-every", time.Hour, "interval of anti-entropy repair for global tables; 0 disables it")
	f.DurationVar(&s.scrubEvery, "scrub-every", 7*24*time.Hour, "interval at which the node verifies the checksums of all its data; 0 disables it")
	f.DurationVar(&s.comparePeersEvery, "compare-peers-every", 24*time.Hour, "interval at which the peers of each partition compare their state; 0 disables it")
	f.DurationVar(&s.replaceAfter, "replace-after", 15*time.Minute, "how long a node may be down before its data is re-replicated, in regions with more than three nodes; 0 disables it")
	f.DurationVar(&s.hibernateAfter, "hibernate-after", 5*time.Minute, "how long a partition must go without writes before its Raft group hibernates; 0 disables it")
	f.StringVar(&s.snapshotBandwidth, "snapshot-bandwidth", "none", "cap per second on the Raft snapshots that the node sends, and on those that it receives, such as 50MB or 400Mbit")
	f.Int64Var(&s.walMB, "wal-mb", 0, "disk budget of the write-ahead log in MiB (default: a sixteenth of the disk, from 128 to 8192)")
	f.DurationVar(&s.shutdownDelay, "shutdown-delay", 5*time.Second, "how long to keep serving at shutdown after /readyz starts failing")
	f.DurationVar(&s.drainTimeout, "drain-timeout", 20*time.Second, "time limit for transferring leadership and finishing requests at shutdown")
	f.DurationVar(&s.idleTimeout, "idle-timeout", 5*time.Minute, "idle timeout for client connections; set it higher than the load balancer's")
	f.DurationVar(&s.slowRequest, "slow-request-threshold", 500*time.Millisecond, "log requests that take at least this long, with the time of each stage; 0 disables it")
	f.StringVar(&s.logLevel, "log-level", "info", "log level: debug, info, warn or error")
	f.StringVar(&s.logFormat, "log-format", "text", "log format: text or json")
	s.advanced(f)
}

// advanced adds settings for which the defaults are right, but in tests. Help
// does not show them.
func (s *serveSettings) advanced(f *pflag.FlagSet) {
	f.Uint64Var(&s.group.TrailingLogs, "trailing-logs", 0, "Raft log entries retained per group for lagging followers (default: as many as --wal-mb allows)")
	f.Uint64Var(&s.group.SnapshotThreshold, "snapshot-threshold", 0, "number of new Raft log entries that triggers compaction (default 2048)")
	f.DurationVar(&s.group.SnapshotInterval, "snapshot-interval", 0, "interval between checks for Raft log compaction (default 30s)")
	f.DurationVar(&s.checkpointEvery, "checkpoint-every", 0, "longest interval between storage checkpoints, which allow log compaction (default 10s)")
	f.StringVar(&s.trial, "trial", "", "fault injection file for the clock, disk and network")
	for _, name := range []string{"trailing-logs", "snapshot-threshold", "snapshot-interval", "checkpoint-every", "trial"} {
		f.Lookup(name).Hidden = true
	}
}

// serve runs the node until ctx ends or the node fails.
func serve(ctx context.Context, s serveSettings, hangups <-chan os.Signal) error {
	logger, err := newLogger(s.logLevel, s.logFormat)
	if err != nil {
		return err
	}
	logger = process.RecordLog(logger)
	if err := s.detectDefaults(ctx, logger); err != nil {
		return err
	}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(telemetry.ErrorLog(logger)))
	keys, err := s.encryption.keys(ctx)
	if err != nil {
		return err
	}
	config, err := s.config(logger)
	if err != nil {
		return err
	}
	if err := s.try(ctx, &config); err != nil {
		return err
	}
	config.Node.Keys, config.CheckNextStart = keys, s.checkNextStart
	config.Node.Fatal = endAtOnce(ctx, logger)
	endAfter(ctx, s.shutdownDelay+s.drainTimeout+closeTimeout, logger)
	keepPrivate()
	limitMemory(s.memoryMB)
	defer tuneGC()()
	procs := newProcessors(!config.Node.InMemory)
	defer procs.close()
	config.Node.Background = procs.background
	p, err := openProcess(config)
	if node.IsDiskFull(err) {
		return s.restartWhenSpaceIsFree(ctx, config, err)
	}
	if err != nil {
		restartIfRequested(ctx, logger, err)
		return inUse(err, s.dataDir, "or give each node its own --data-dir")
	}

	logger.Info("starting", "version", version(), "region", s.region, "node", s.nodeID, "api", s.apiListen, "peer", config.Node.Address, "memoryMB", s.memoryMB,
		"encryption", cmp.Or(p.Node().Encryption(), "none"))
	if plain := p.Plain(); len(plain) > 0 {
		logger.Warn("ports are reachable from other machines without TLS; see roundtable cert --help, and --gossip-key for gossip", "ports", plain)
	}
	s.closed.describe(logger)
	s.describeSecureDefaults(logger)
	notifySystemd(logger, notifyJoining)
	started := make(chan error, 1)
	up := false
	go func() { started <- s.start(ctx, p) }()
	refresh := time.NewTicker(refreshEvery)
	defer refresh.Stop()
	for {
		select {
		case err := <-started:
			if err != nil && ctx.Err() == nil {
				return s.endFailedStart(ctx, config, errors.Join(err, p.Close()), node.IsDiskFull(err))
			}
			if up = true; err == nil {
				logger.Info("ready", "api", s.apiListen)
				notifySystemd(logger, notifyRunning)
			}
		case <-hangups:
			reload(p, logger)
		case <-refresh.C:
			s.tls.refresh()
			if err := p.Refresh(); err != nil {
				logger.Error("failed to reload credentials; keeping the previous ones", "error", err)
			}
		case <-ctx.Done():
			notifySystemd(logger, notifyStopping)
			if up {
				linger(p, s.shutdownDelay, logger)
			} else {
				<-started // which ctx ends, too
			}
			return stop(p, s.drainTimeout, logger)
		}
	}
}

// start joins the region, unless the node would then be cut off from members of it.
func (s *serveSettings) start(ctx context.Context, p *process.Process) error {
	if err := s.closed.checkStoredCatalog(p.Node()); err != nil {
		return err
	}
	if err := p.Start(ctx); err != nil {
		return err
	}
	return s.closed.checkCatalog(p.Node().Catalog().State())
}

// reload handles SIGHUP.
func reload(p *process.Process, logger *slog.Logger) {
	if err := p.Reload(); err != nil {
		logger.Error("failed to reload credentials; keeping the previous ones", "error", err)
	}
	if err := p.ReopenAudit(); err != nil {
		logger.Error("failed to reopen the audit log; still writing to the previous file", "error", err)
	}
}

// detectDefaults fills in the settings whose defaults depend on where the node runs.
func (s *serveSettings) detectDefaults(ctx context.Context, logger *slog.Logger) error {
	if s.memoryMB == 0 {
		s.memoryMB = defaultMemoryMB(memlimit.FromCgroup)
	}
	return s.resolveZone(ctx, logger)
}

// endFailedStart handles the error of a node that has opened its files, failed to start and been closed.
func (s *serveSettings) endFailedStart(ctx context.Context, c process.Config, err error, diskFull bool) error {
	restartIfRequested(ctx, c.Logger, err)
	if diskFull {
		return s.restartWhenSpaceIsFree(ctx, c, err)
	}
	return startFailed(c.Logger, err)
}

// try puts the node to the trial that it was given, if any.
func (s *serveSettings) try(ctx context.Context, c *process.Config) error {
	if s.trial == "" {
		return nil
	}
	t, err := local.FollowConditions(ctx, s.trial)
	if err != nil {
		return err
	}
	c.Node.Now, c.Node.Dial, c.Node.Gossip.Via, c.Node.LogFS = t.Now, t.Dial, t.Route, t.Disk(s.dataDir)
	c.Node.Faults.IgnoreDamage, c.Node.LogSegmentBytes = t.IgnoreDamage(), t.SegmentBytes()
	return nil
}

// refreshEvery is how often a node looks whether its file of credentials has changed: nobody can
// send a signal where it is a Secret of Kubernetes.
const refreshEvery = 10 * time.Second

// linger has the node go on for a while, though it says that it is not ready: load
// balancers ask every few seconds, and send requests until they have heard.
func linger(p *process.Process, delay time.Duration, logger *slog.Logger) {
	if delay <= 0 {
		return
	}
	logger.Info("shutting down; failing /readyz and serving until the shutdown delay ends", "for", delay)
	p.Retire()
	hurry := make(chan os.Signal, 1)
	signal.Notify(hurry, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(hurry)
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-hurry:
	}
}

// stop drains and closes a process.
func stop(p *process.Process, patience time.Duration, logger *slog.Logger) error {
	logger.Info("draining")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := p.Drain(ctx); err != nil {
		logger.Warn("drain did not finish within --drain-timeout", "error", err)
	}
	err := ignoreFullDisk(p.Close(), logger)
	logger.Info("stopped")
	return err
}

// validate checks the settings that no other step parses.
func (s *serveSettings) validate() error {
	switch {
	case s.nodeID == "" || s.region == "" || s.dataDir == "":
		return errors.New("a node needs --node-id, --region and --data-dir; see roundtable serve --help")
	case s.credentials == "" && !s.anyCredentials:
		return errors.New("no credentials configured: set --credentials to a file of access keys, or --any-credentials to disable authentication")
	case slices.ContainsFunc(s.inboundRemotes, func(r string) bool { return r == "" || r == s.region || strings.ContainsAny(r, "=: ") }):
		return errors.New("--inbound-remotes takes only the names of other regions, without addresses")
	case isSwitch(s.auditLog):
		return fmt.Errorf("--audit-log takes a path: write %s for no log, remove the setting for the default log, or write ./%s for a file of that name", noAuditLog, s.auditLog)
	case s.auditLogMB < 0 || s.auditLogMB > maxAuditLogMB:
		return fmt.Errorf("--audit-log-mb must be between 0 and %d", maxAuditLogMB)
	case s.slowRequest < 0:
		return errors.New("--slow-request-threshold must not be negative; 0 disables the log")
	case s.takeoverAfter != 0 && s.takeoverAfter < failover.MinTakeoverAfter:
		return fmt.Errorf("--takeover-after must be 0 or at least %v", failover.MinTakeoverAfter)
	}
	if err := process.Proxies(splitList(s.proxies...)).Validate(); err != nil {
		return fmt.Errorf("--proxy-protocol-from: %w", err)
	}
	return cmp.Or(checkOrigins(s.cors), s.account.check())
}

// config makes listeners and the configuration of a process.
func (s *serveSettings) config(logger *slog.Logger) (process.Config, error) {
	c, err := s.configWithoutListeners(logger)
	if err != nil {
		return c, err
	}
	return c, s.listen(&c)
}

func (s *serveSettings) configWithoutListeners(logger *slog.Logger) (process.Config, error) {
	var c process.Config
	warnings := slices.Concat(s.warnings, s.encryption.warnings)
	for _, w := range warnings {
		logger.Warn("check the configuration", "problem", w)
	}
	if err := s.validate(); err != nil {
		return c, err
	}
	memory, err := shareMemory(s.memoryMB)
	if err != nil {
		return c, err
	}
	regions, err := remotes(s.remotes)
	if err != nil {
		return c, err
	}
	if _, ok := regions[s.region]; ok {
		return c, fmt.Errorf("--remotes lists this node's own region %s: list only other regions", s.region)
	}
	tuning := s.group
	tuning.HibernateAfter = cmp.Or(s.hibernateAfter, -1)
	c = process.Config{
		Cluster: s.cluster, Account: s.account.id, AccountAliases: splitList(s.account.aliases...),
		Remotes: regions, InboundRemotes: s.inboundRemotes,
		MaxSkew: s.maxSkew, TakeoverAfter: s.takeoverAfter,
		Credentials: s.credentials, IdentityStore: s.identityStore,
		AuditLog: s.auditLogFile(), AuditLogBytes: s.auditLogMB << 20,
		MetricHistory: s.metricHistory, AdmissionControl: s.admissionControl,

		PartitionedIndexes: s.partitionedIndexes,
		ObjectStore:        s.objectStore,
		Destinations:       s.destinations,
		IdleTimeout:        s.idleTimeout,
		MaxConns:           maxConnections(s.memoryMB),

		SlowRequestThreshold: s.slowRequest,

		RequestMemory: memory.requests,
		CompareEvery:  cmp.Or(s.compareEvery, -1),

		Origins: splitList(s.cors...), Proxies: splitList(s.proxies...),
		Profile: s.pprof, Console: s.console, MetricsTokenFile: s.metricsTokenFile,
		Logger: logger,
		Node: node.Config{
			ID: cluster.NodeID(s.nodeID), Region: s.region, Zone: s.zone,
			Dir: s.dataDir, MemoryBudget: memory.engine, LogCacheBytes: memory.log, MaxPeers: int(s.memoryMB * peersPerMB),
			Address: s.peerAdvertise, Expect: s.expect, Partitions: s.partitions, ReplaceAfter: cmp.Or(s.replaceAfter, -1),
			Group: tuning, CheckpointEvery: s.checkpointEvery, Throttling: s.throttling, HoldVersion: s.holdVersion,
			Integrity: node.IntegrityConfig{ScrubEvery: cmp.Or(s.scrubEvery, -1), ComparePeersEvery: cmp.Or(s.comparePeersEvery, -1)},
			AutoSplit: s.splits.config(), CPU: newCPUMeter().Usage, IdleCPU: newIdleMeter().Idle,
			Gossip: &node.Gossip{
				Bind: s.gossipListen, Advertise: s.gossipAdvertise,
				Seeds: splitList(s.seeds...), NoBootstrap: s.noBootstrap,
			},
			Logger: logger,
		},
	}
	c.SecretFiles, c.CAFile, c.Warnings = s.secrets, s.tls.nodes.CA, warnings
	if c.ConsoleURLs, err = consoleURLs(s.consoleURLs); err != nil {
		return c, err
	}
	if err := s.applyRaftLimits(&c.Node); err != nil {
		return c, err
	}
	if err := s.configurePeers(&c); err != nil {
		return c, err
	}
	s.reportSettings(&c)
	return c, s.refuseExposedSecrets(&c)
}

// configurePeers sets how other nodes reach this one, and how they prove that they belong.
func (s *serveSettings) configurePeers(c *process.Config) (err error) {
	if err := setGossipKeys(c.Node.Gossip, s.gossipKey, s.gossipSecondaryKey); err != nil {
		return err
	}
	if c.Node.Address, err = advertised("peer-advertise", s.peerAdvertise, s.peerListen, c.Logger); err != nil {
		return err
	}
	c.Node.Host = hostIdentity(os.DirFS("/etc"), c.Node.Address)
	if c.Node.Gossip.Advertise, err = advertised("gossip-advertise", s.gossipAdvertise, s.gossipListen, c.Logger); err != nil {
		return err
	}
	if err := s.tls.apply(c); err != nil {
		return err
	}
	if err := s.closeOpenPorts(c); err != nil {
		return err
	}
	c.Node.Gossip.ListenFirst = s.listenFirst(&c.Node)
	return nil
}

// listen opens the listeners, all or none.
func (s *serveSettings) listen(c *process.Config) error {
	var opened []net.Listener
	for _, at := range []struct {
		flag, address string
		into          *net.Listener
	}{
		{"api-listen", s.apiListen, &c.API},
		{"routing-listen", s.routingListen, &c.Routing},
		{"peer-listen", s.peerListen, &c.Node.Listener},
		{"ops-listen", s.opsListen, &c.Operations},
	} {
		if at.address == "" {
			continue
		}
		l, err := net.Listen("tcp", at.address)
		if err != nil {
			for _, l := range opened {
				l.Close()
			}
			return fmt.Errorf("--%s: %w", at.flag, err)
		}
		opened = append(opened, l)
		*at.into = l
	}
	return nil
}

func newLogger(level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level: %w", err)
	}
	options := &slog.HandlerOptions{Level: l}
	switch format {
	case "text":
		return slog.New(logkeys.Unique(slog.NewTextHandler(printable.NewWriter(os.Stderr), options))), nil
	case "json":
		return slog.New(logkeys.Unique(slog.NewJSONHandler(printable.NewWriter(os.Stderr), options))), nil
	}
	return nil, fmt.Errorf("--log-format %q is neither text nor json", format)
}
