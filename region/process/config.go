package process

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/region/admin/bugreport"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// Config configures a process.
type Config struct {
	// Node is the node of the region.
	Node node.Config
	// Cluster is the name that all regions of the deployment share. The default
	// is "roundtable".
	Cluster string
	// Account is the account ID in ARNs, which all regions share. It is fixed when the deployment is created. The
	// default is 000000000000.
	Account string
	// AccountAliases are other IDs that policies and requests may use for the account.
	AccountAliases []string
	// Remotes has addresses of nodes in each other region. The links in the catalog override it.
	Remotes map[string][]string
	// InboundRemotes names the linked regions that may send although this node cannot reach them.
	InboundRemotes []string
	// DialRemote opens connections to them; the default dials TCP.
	DialRemote func(ctx context.Context, region, address string) (net.Conn, error)
	// MaxSkew is how far clocks of other regions may be ahead of this node's.
	// 0 means the default.
	MaxSkew time.Duration
	// CompareEvery is how often global tables are compared with each other region. 0 means
	// the default; negative is never.
	CompareEvery time.Duration
	// ObjectStore holds backups, exports and imports. The zero value is none.
	ObjectStore objstore.Config
	// Destinations may receive the changes of tables. The zero value is none.
	Destinations Destinations
	// MetricHistory stores the metrics of tables, for the CloudWatch API and auto scaling.
	MetricHistory bool
	// AdmissionControl queues and rejects requests while CPU or storage is short.
	AdmissionControl bool
	// PartitionedIndexes gives the GSIs of tables with many partitions their own, unless a tag says otherwise.
	PartitionedIndexes bool

	// API is where clients connect, Operations where operators do; nil for
	// nowhere. The process closes both.
	API, Operations net.Listener
	// Routing is the global endpoint: a second API port that forwards a request signed for a
	// linked region to that region. The process closes it. If it is nil, the process listens on
	// RoutingListen, unless that is empty.
	Routing       net.Listener
	RoutingListen string
	// TakeoverAfter is that of failover.Options.
	TakeoverAfter time.Duration
	// Certificate enables TLS for clients, and for operators if OperationsTLS is set. nil
	// serves plain text.
	Certificate   *certs.Reloader
	OperationsTLS bool
	// OperationsOnAPI serves operators where clients connect, too.
	OperationsOnAPI bool
	// RemoteOperators lets callers on other machines use the operator routes without Credentials.
	RemoteOperators bool
	// Console serves the web console wherever operators are served. ConsoleRouting forwards its
	// requests to linked regions even without a global endpoint.
	Console, ConsoleRouting bool
	// ConsoleURLs are the origins, such as "https://eu.example.com:8080", to which the console's
	// region switcher links, by region. They may include this region.
	ConsoleURLs map[string]string
	// Origins are the web pages that may call the API, and Proxies the load balancers in front of it.
	Origins Origins
	Proxies Proxies
	// InPlaceOfLocal makes the API respond like DynamoDB Local to the probes of programs that
	// wait for it to start.
	InPlaceOfLocal bool
	// Profile serves Go's profiles to operators.
	Profile bool
	// Credentials is the file of access keys or users. If it is empty, the node accepts any
	// credentials, and treats requests and ARNs of any region as this region's.
	Credentials string
	// EnforceIAM makes a node without Credentials authenticate and authorize the keys and sessions that it has issued.
	EnforceIAM bool
	// IsExampleSecret, if set, finds the secrets for which that file is refused, at the start and at each reload.
	IsExampleSecret func(secret string) bool
	// MetricsTokenFile has the bearer token that grants /metrics. If it is empty, a node with Credentials
	// shows its metrics only to operators.
	MetricsTokenFile string
	// IdentityStore, if set, enables the IAM API with a store of this name, unless an operator has enabled or
	// disabled it before. Linked regions share their stores if the names are the same.
	IdentityStore string
	// AuditLog is the file that records control-plane calls and denied requests, or "-" for standard
	// error. Empty disables the audit log.
	AuditLog string
	// AuditLogBytes limits the disk space of that file and of its predecessor. 0 is no limit.
	AuditLogBytes int64
	// CheckNextStart, if set, returns the error with which the program would fail to start again. diskKey is
	// the ID of the key of the data directory, if that is encrypted.
	CheckNextStart func(diskKey string) error
	// SecretFiles are the paths of the files that not every user may read, by the name of their setting.
	// CAFile is that of the CA's certificate, and Warnings are the likely mistakes in the settings.
	// All three are only for the production check.
	SecretFiles map[string]string
	CAFile      string
	Warnings    []string
	// Settings and SecretSettings are the values of the settings by name, only for bug reports. A report
	// shows the former, and removes the latter wherever they occur.
	Settings, SecretSettings map[string][]string
	// Prompt makes operations on tables respond only when their change is complete, as tests
	// written for DynamoDB Local expect.
	Prompt bool
	// IndexDelay is the least time for which a GSI that UpdateTable creates or deletes stays CREATING
	// or DELETING. It is for tests, and works only in a region of one node.
	IndexDelay time.Duration
	// Interceptor, if set, wraps the operations on items, and WrapAPI the handler of the API port. They let a
	// development server inject faults, and no setting of a production server reaches them.
	Interceptor items.Interceptor
	WrapAPI     func(http.Handler) http.Handler
	// PretendKeys accepts tables that specify a KMS key, as many templates do, and shows the key.
	// Nothing is encrypted with it.
	PretendKeys bool
	// RequestMemory is how many bytes the requests in progress may use. 0 is no limit.
	RequestMemory int64
	// MaxConns bounds the clients' connections; 0 is no bound. IdleTimeout is how
	// long they may be idle; 0 means the default.
	MaxConns    int
	IdleTimeout time.Duration
	// SlowRequestThreshold is the duration from which a request is logged with its stages. 0 logs none.
	SlowRequestThreshold time.Duration

	// Tuning is for simulations. Production leaves it zero.
	Tuning Tuning

	Logger *slog.Logger
}

func (c *Config) account() policy.Account {
	return policy.Account{ID: c.Account, Aliases: c.AccountAliases}
}

// Tuning lets a simulation shorten intervals, shrink batches and replace disks.
type Tuning struct {
	// Replication and Strong, if set, may change the options of those components.
	Replication func(*replication.Config)
	Strong      func(*strong.Options)
	Indexes     gsi.Tuning
	// JobConcurrency replaces the default, which depends on the number of CPUs.
	JobConcurrency int
	// CPUs replaces the number of CPUs in the limits on requests.
	CPUs int
	// CPUBusy replaces admission control's measurement of the real CPU. StorageDebt, from 0 to 1, is
	// a lower bound on the debt that it measures.
	CPUBusy     func() bool
	StorageDebt func() float64
	// AdmissionWait replaces the longest wait in a queue of admission control.
	AdmissionWait time.Duration
	// WatermarkInterval is how often other regions are asked for their watermarks. Default: a second.
	WatermarkInterval time.Duration
	// Tracers, if set, receives the spans, whatever the environment says.
	Tracers trace.TracerProvider
}

func (t *Tuning) cpus() int { return cmp.Or(t.CPUs, loop.CPUs()) }

func tuned[T any](tune func(*T), options T) T {
	if tune != nil {
		tune(&options)
	}
	return options
}

// RecordLog returns a logger for Config.Logger. Bug reports then also have the lines that the
// caller writes to it, and not only those of the process.
func RecordLog(logger *slog.Logger) *slog.Logger {
	logger, _ = bugreport.Record(logger)
	return logger
}
