package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/internal/testkit"
	"github.com/roundtabledb/roundtable/region/admin/console"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// devDrain is how long a node alone may take to finish what is under way.
const devDrain = 5 * time.Second

// transientIndexDelay is long enough for a test to observe the status of an index.
const transientIndexDelay = 5 * time.Second

const devName = "dev"

// devSettings is what `roundtable dev` can be told.
type devSettings struct {
	listen   string
	port     int
	data     string
	inMemory bool
	region   string
	account  accountSettings
	logLevel string
	store    objstore.Config
	// destinations receive the changes of tables.
	destinations process.Destinations
	// throttling is the mode of new tables.
	throttling catalog.ThrottlingMode
	// local says that it was told in DynamoDB Local's words, and delay that tables are
	// to take their time to change.
	local, delay bool

	enforceIAM    bool
	metricHistory bool
	faultSeed     int64
	faultExclude  []string
	load          devLoad

	regions, cors    []string
	isolate          bool
	remoteOperators  bool
	exitOnStdinClose bool
	// parsed has all settings, for bug reports.
	parsed *pflag.FlagSet
}

const devHelp = `Runs a single node for development and tests. It accepts any credentials and any
region, and all clients share the same tables. A table is usable as soon as
CreateTable returns.

Data is stored in --data unless --in-memory is set. The node listens on loopback by
default. With another --listen address, anyone who can reach the port has full access.
Web pages may call it only from loopback, or from the origins in --cors.

With --regions it runs one node per region, linked and in memory, and prints their
endpoints as one line of JSON. The main endpoint sends each request to the region that
it is signed for. Routes under /dev cut, heal and delay links, wait for convergence,
advance time and delete all data.

--fault-seed injects faults that DynamoDB may show: short pages, unprocessed items, stale
reads, throttling and more. --fault-exclude leaves kinds out, and POST /dev/inject-fault
asks for a single fault.

The IAM API creates users and roles, and STS assumes roles. Their policies apply only
with --enforce-iam.

DynamoDB Local's options are accepted with one dash or two: -port, -inMemory, -dbPath,
-sharedDb, -cors, -delayTransientStatuses, -optimizeDbBeforeStartup, -disableTelemetry
and -version. "-jar DynamoDBLocal.jar" and JVM options before it are ignored.`

func devCommand() *cobra.Command {
	var s devSettings
	cmd := &cobra.Command{
		Use:   devName,
		Short: "Run a development node in place of DynamoDB Local, or linked regions for tests",
		Long:  devHelp,
		Example: `  roundtable dev
  roundtable dev --port 9000 --in-memory
  roundtable dev --load template.yaml --load seeds
  roundtable dev --listen 0.0.0.0
  roundtable dev --regions us-east-1,eu-west-1
  roundtable dev --isolate-access-keys --in-memory
  roundtable dev -jar DynamoDBLocal.jar -sharedDb -dbPath ./tables`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			if s.inMemory && s.local && cmd.Flags().Changed("data") {
				return errors.New("specify -inMemory or -dbPath, not both")
			}
			if s.enforceIAM && s.isolate {
				return errors.New("specify --enforce-iam or --isolate-access-keys, not both: a user's key would get its own empty tables")
			}
			if err := cmp.Or(s.account.check(), checkOrigins(s.cors)); err != nil {
				return err
			}
			s.parsed = cmd.Flags()
			ctx := cmd.Context()
			if s.exitOnStdinClose {
				ctx = untilStdinCloses(ctx)
			}
			if err := s.readLoad(ctx); err != nil {
				return err
			}
			if cmd.Flags().Changed("regions") || s.isolate {
				return s.runKit(ctx, cmd)
			}
			return s.run(ctx)
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.listen, "listen", "127.0.0.1", "address to listen on; 0.0.0.0 for all, as in a container")
	f.IntVar(&s.port, "port", 8000, "port of the DynamoDB endpoint; 0 picks a free one, which is the default with --regions")
	f.StringVar(&s.data, "data", "", "data directory (default .roundtable/dev)")
	f.BoolVar(&s.inMemory, "in-memory", false, "keep data in memory only")
	f.StringVar(&s.region, "region", "us-east-1", "region name used in ARNs")
	s.account.flags(f)
	s.load.flags(f)
	f.StringVar(&s.logLevel, "log-level", "warn", "log level: debug, info, warn or error, which is the default with --regions")
	f.BoolVar(&s.delay, "delay-transient-statuses", false, "keep a GSI in CREATING or DELETING for "+transientIndexDelay.String()+"; without options of DynamoDB Local, also answer before a table's change is complete")
	f.StringSliceVar(&s.regions, "regions", nil, "run these regions, linked and in memory, and print their endpoints as JSON")
	f.StringSliceVar(&s.cors, corsFlag, nil, corsUsage+" (default: those on loopback)")
	f.BoolVar(&s.isolate, "isolate-access-keys", false, "give each access key and region its own tables")
	f.BoolVar(&s.enforceIAM, "enforce-iam", false, "check the signatures and policies of the keys and role sessions that IAM and STS have issued; any other key keeps full access")
	f.BoolVar(&s.remoteOperators, "allow-remote-operators", false, "let other machines use the operator and /dev routes, as from outside a container")
	f.BoolVar(&s.exitOnStdinClose, "exit-on-stdin-close", false, "exit when standard input is closed, so that a killed test runner leaves no process")
	addThrottlingFlag(f, &s.throttling)
	s.faultFlags(f)
	f.BoolVar(&s.metricHistory, "metric-history", true, metricHistoryUsage)
	localStoreFlags(f, &s.store)
	destinationFlags(f, s.destinations.Drivers())
	f.BoolVar(&s.local, "local", false, "return 400 for GET / and HEAD /, which launchers of DynamoDB Local wait for")
	f.Lookup("local").Hidden = true
	return cmd
}

// untilStdinCloses returns a context that also ends at the end of standard input. The read cannot be
// interrupted, so its goroutine ends with the process.
func untilStdinCloses(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the input too
	}()
	return ctx
}

// configure applies the flags that every node of dev follows.
func (s *devSettings) configure(c *process.Config) {
	// DynamoDB Local delays only indexes, so its clients use a new table without waiting.
	c.Prompt = !s.delay || s.local
	if s.delay {
		c.IndexDelay = transientIndexDelay
	}
	c.InPlaceOfLocal, c.MetricHistory, c.RemoteOperators = s.local, s.metricHistory, s.remoteOperators
	c.Destinations, c.Node.Throttling, c.Node.Version = s.destinations, s.throttling, version()
	c.Account, c.AccountAliases = s.account.id, splitList(s.account.aliases...)
	c.IdentityStore, c.EnforceIAM, c.Origins = testkit.IdentityStore, s.enforceIAM, splitList(s.cors...)
	reportSettings(c, s.parsed)
}

// address is where to listen.
func (s *devSettings) address() (string, error) {
	if host, port, err := net.SplitHostPort(s.listen); err == nil {
		return "", fmt.Errorf("--listen %s must not include a port: use --listen %s --port %s", s.listen, cmp.Or(host, "0.0.0.0"), port)
	}
	return net.JoinHostPort(strings.Trim(s.listen, "[]"), strconv.Itoa(s.port)), nil
}

// directory is where the data is, "" if it is in memory.
func (s *devSettings) directory() (string, error) {
	if s.inMemory {
		return "", nil
	}
	if s.data != "" {
		return s.data, refuseLocalData(s.data)
	}
	if s.local { // which keeps its tables where it is started
		if err := refuseLocalData("."); err != nil {
			return "", err
		}
	}
	return filepath.Join(stateDir, "dev"), nil
}

func (s *devSettings) run(ctx context.Context) error {
	logger, err := newLogger(s.logLevel, "text")
	if err != nil {
		return err
	}
	faults, err := s.faultOptions()
	if err != nil {
		return err
	}
	address, err := s.address()
	if err != nil {
		return err
	}
	dir, err := s.directory()
	if err != nil {
		return err
	}
	cleanup, err := defaultStore(&s.store, dir)
	if err != nil {
		return err
	}
	defer cleanup()
	keepPrivate()
	begin := time.Now()
	api, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("%w: choose another --port", err)
	}
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return errors.Join(err, api.Close())
	}
	procs := newProcessors(dir != "")
	defer procs.close()
	endAfter(ctx, devDrain+closeTimeout, logger)
	c := process.Config{Node: node.Config{Region: s.region, Listener: peer}}
	testkit.ConfigureNode(&c, dir)
	s.configure(&c)
	s.allowFaults(&c, faults)
	c.API, c.MaxConns, c.ObjectStore, c.Logger = api, maxConnections(1024), s.store, logger
	c.Node.Background, c.Node.Fatal = procs.background, endAtOnce(ctx, logger)
	load := s.load.hold(&c)
	p, err := newProcess(c)
	if err != nil {
		restartIfRequested(ctx, logger, err)
		return inUse(err, dir, "or choose another --data directory")
	}
	if err = p.Start(ctx); err == nil {
		err = load(ctx, p)
	}
	if err != nil {
		if ctx.Err() != nil {
			return p.Close() // it was stopped before it was ready; the log names any damage
		}
		p.Close()
		return err
	}
	s.welcome(api.Addr().(*net.TCPAddr), time.Since(begin), dir)
	<-ctx.Done()
	return stop(p, devDrain, logger)
}

// welcome says where the node is, and what to paste into a shell to use it.
func (s *devSettings) welcome(at *net.TCPAddr, took time.Duration, dir string) {
	if s.local {
		s.printLocalBanner(at.Port, dir)
	}
	if dir == "" {
		dir = "memory"
	}
	listens := net.JoinHostPort(strings.Trim(s.listen, "[]"), strconv.Itoa(at.Port))
	fmt.Printf("Roundtable is ready on http://%s after %s, with data in %s\n", listens, took.Round(time.Millisecond), dir)
	near := *at
	if near.IP.IsUnspecified() {
		near.IP = net.IPv4(127, 0, 0, 1)
	}
	fmt.Printf("Console: http://%s%s\n", &near, console.Path)
	fmt.Printf("Try:\n\n%s  aws dynamodb list-tables --endpoint-url http://%s\n", anyCredentials(s.region), &near)
}

// anyCredentials is a line for a shell, without which no AWS client sends anything.
func anyCredentials(region string) string {
	return fmt.Sprintf("  export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_DEFAULT_REGION=%s\n", region)
}

// inUse says in plain words that another process has a data directory, if that is
// why a node did not open, and what else can be done than to stop that one.
func inUse(err error, dir, otherwise string) error {
	if errors.Is(err, node.ErrLocked) {
		return fmt.Errorf("%s is in use by another roundtable process: stop it, %s", dir, otherwise)
	}
	return err
}
