package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/workload"
)

// benchSettings is what `roundtable bench` can be told.
type benchSettings struct {
	bench.Options
	workloads []string
	itemBytes string
	sweep     string
	plot      string
	local     int
	dir       string
	serve     []string
	json      string
	// typedEndpoint says that the endpoints come from the command line, and not from a variable.
	typedEndpoint bool
}

func benchCommand() *cobra.Command {
	var s benchSettings
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark a region or any DynamoDB endpoint",
		Long: `Measures the throughput and latency of DynamoDB endpoints. With --local, it starts
a region on this machine and also measures the nodes' CPU time per operation.

Each workload runs with each client count, and the results are medians over the
rounds. A workload is an operation, a mix in percent, or a named mix:

  put, insert            PutItem with an existing key, or with a new key
  get-strong, get-eventual
  update                 UpdateItem that sets an attribute
  read-modify-write      consistent GetItem, then conditional UpdateItem,
                         retried on conflict
  delete                 DeleteItem; the items are restored afterwards
  query                  up to 100 items of one partition key
  scan                   up to 100 items from a start key
  batch-write, batch-get 25 items

  mixed                  get-strong=50,put=50
  ycsb-a                 get-strong=50,update=50
  ycsb-b                 get-strong=95,update=5
  ycsb-c                 get-strong=100
  ycsb-d                 get-strong=95,insert=5, reading mostly recent items
  ycsb-e                 query=95,insert=5
  ycsb-f                 get-strong=50,read-modify-write=50

Add --zipfian for YCSB's key distribution. --item-bytes 256=95,100000=4,400000=1
sets the percentage of keys with each item size, and reports latency by size.

Clients are spread over the endpoints. By default each has one request in flight
(closed loop), and p99* is the p99 corrected for coordinated omission. --rate sends
requests at a fixed rate (open loop) and measures latency from the scheduled start.
--sweep does so at ten rates up to the closed-loop throughput, or at given rates.
--plot draws latency over those rates or, without --sweep, over --clients.

--cpu-profile profiles each node of --local during the first round, which slows it
slightly. The files are named <case>-node-<n>.pb.gz, with cases numbered from 1 in
the order of the results. Read or merge them with "go tool pprof".`,
		Example: `  roundtable bench --local 3
  roundtable bench --local 3 --clients 1,64,256 --workload put --rounds 5 --json result.json
  roundtable bench --local 3 --workload ycsb-a --workload ycsb-e --zipfian --rate 2000
  roundtable bench --local 3 --workload put --clients 256 --sweep --plot plots
  roundtable bench --local 3 --workload put --clients 1,4,16,64,256 --plot plots
  roundtable bench --local 3 --workload mixed --item-bytes 256=95,100000=4,400000=1
  roundtable bench --local 3 --workload put --clients 64 --duration 15s --cpu-profile profiles

  roundtable bench --endpoint http://10.0.1.5:8000 --endpoint http://10.0.1.6:8000 \
      --region eu-west-1 --access-key K --secret-key S \
      --workload get-eventual=90,put=10 --clients 64 --rate 5000 --zipfian --keys 1000000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := settle(cmd); err != nil {
				return err
			}
			if err := s.findTarget(cmd); err != nil {
				return err
			}
			return s.run(cmd.Context())
		},
	}
	s.flags(cmd)
	afterParse(cmd, func() error {
		s.typedEndpoint = cmd.Flags().Changed("endpoint")
		return nil
	})
	return cmd
}

// findTarget applies a client profile. Its endpoint is the operations port, which is meant for other commands.
func (s *benchSettings) findTarget(cmd *cobra.Command) error {
	if s.local > 0 && !s.typedEndpoint {
		s.Endpoints = nil
	}
	target, err := findLoadTarget(cmd, &s.Endpoints)
	if err != nil {
		return err
	}
	if !s.typedEndpoint && len(s.Endpoints) > 0 && lacksAPI(cmd, s.Endpoints[0]) {
		return fmt.Errorf("%s is an operations port: name the API ports to benchmark with --endpoint", variable("endpoint"))
	}
	s.TLS = target.tls
	if s.AccessKey == "" && s.SecretKey == "" {
		s.AccessKey, s.SecretKey = target.accessKey, target.secretKey
		if !cmd.Flags().Changed("region") {
			s.Region = cmp.Or(target.region, s.Region)
		}
	}
	return nil
}

func (s *benchSettings) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.IntVar(&s.local, "local", 0, "start and benchmark a local region with this many nodes")
	f.StringVar(&s.dir, "dir", "", "data directory for --local (default: a temporary directory)")
	f.StringArrayVar(&s.serve, "serve", nil, "extra \"roundtable serve\" argument for the nodes of --local (repeatable)")
	declareEndpoint(cmd, &s.Endpoints, "API port of a node, as URL or HOST:PORT")
	f.StringVar(&s.Region, "region", "us-east-1", "region that requests are signed for")
	loadTargetFlag(cmd)
	f.StringVar(&s.AccessKey, "access-key", "", "access key id (default with https: AWS_ACCESS_KEY_ID, with its secret and AWS_REGION)")
	f.StringVar(&s.SecretKey, "secret-key", "", "secret access key")
	f.IntSliceVar(&s.Processes, "pid", nil, "ID of a server process whose CPU time is measured (repeatable)")
	f.StringVar(&s.Table, "table", "roundtable-bench", "table name, with the suffix -sorted for range reads; a missing table is created, and deleted afterwards")
	f.StringArrayVar(&s.workloads, "workload", []string{"put", "get-strong", "get-eventual"}, "workload to run (repeatable)")
	f.IntSliceVar(&s.Clients, "clients", []int{64, 256}, "numbers of concurrent clients")
	f.StringVar(&s.itemBytes, "item-bytes", "256", "size of an item, 34 to 409600, or a mix such as 256=95,100000=5")
	f.IntVar(&s.Keys, "keys", 10_000, "number of keys")
	f.IntVar(&s.Indexes, "indexes", 0, "number of GSIs on a new table; each put updates all of them")
	f.BoolVar(&s.Stream, "stream", false, "enable a stream with both images on a new table, read it and report its lag")
	f.BoolVar(&s.Zipfian, "zipfian", false, "choose keys from a Zipfian distribution")
	f.Float64Var(&s.Rate, "rate", 0, "requests per second (default: unlimited)")
	f.StringVar(&s.sweep, "sweep", "", "rates to measure, per second or in percent of closed-loop throughput: --sweep, --sweep=50%,90%, --sweep=1000..8000")
	f.Lookup("sweep").NoOptDefVal = bench.Tenths
	f.BoolVar(&s.SDK, "sdk", false, "send with the AWS SDK for Go, as an application does (about 100 µs of client CPU a request)")
	f.IntVar(&s.Rounds, "rounds", 3, "number of measurements per case")
	f.DurationVar(&s.WarmUp, "warm-up", time.Second, "warm-up time per case")
	f.DurationVar(&s.Duration, "duration", 5*time.Second, "duration of each measurement")
	f.StringVar(&s.CPUProfiles, "cpu-profile", "", "directory for CPU profiles of the nodes of --local, one per node and case")
	f.StringVar(&s.plot, "plot", "", "directory for latency-throughput plots, one SVG file per workload")
	f.StringVar(&s.json, "json", "", "print JSON instead of the table; with a `file`, write JSON there and print the table")
}

// completeBenchJSON gives a bare --json of bench its value. The flag may be followed by a file, which
// pflag cannot express for an optional value.
func completeBenchJSON(args []string) []string {
	i := slices.Index(args, "--json")
	if i > 0 && args[0] == "bench" && (i == len(args)-1 || strings.HasPrefix(args[i+1], "--")) {
		return slices.Concat(args[:i+1], []string{"-"}, args[i+1:])
	}
	return args
}

func (s *benchSettings) run(ctx context.Context) (err error) {
	for _, w := range s.workloads {
		mix, err := workload.ParseMix(w)
		if err != nil {
			return err
		}
		s.Workloads = append(s.Workloads, mix)
	}
	if s.ItemSizes, err = workload.ParseSizes(s.itemBytes); err != nil {
		return err
	}
	if s.sweep != "" {
		if s.Sweep, err = bench.ParseSweep(s.sweep); err != nil {
			return err
		}
	}
	if (s.local > 0) == (len(s.Endpoints) > 0) {
		return errors.New("specify either --local or --endpoint; see roundtable bench --help")
	}
	if s.CPUProfiles != "" && s.local == 0 {
		return errors.New("--cpu-profile requires --local; for other nodes, use serve --pprof and fetch /debug/pprof/profile from the operations port")
	}
	if info, err := os.Stderr.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		s.Progress = os.Stderr // the progress is one line that changes
	}
	if s.local > 0 {
		region, err := s.start(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, region.Close()) }()
		region.Use(&s.Options)
	}
	results, err := bench.Run(ctx, s.Options)
	if err != nil {
		return err
	}
	return s.report(results)
}

// start starts a region and tells how fast the disk is that it stands on.
func (s *benchSettings) start(ctx context.Context) (*bench.Local, error) {
	if s.dir != "" {
		if err := os.MkdirAll(s.dir, 0o700); err != nil {
			return nil, fmt.Errorf("--dir: %w", err)
		}
	}
	sync, err := bench.SyncTime(s.dir)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "4 KiB written and synced: p50 %v\n", sync)
	binary, err := os.Executable()
	if err != nil {
		return nil, err
	}
	serve := s.serve
	if s.CPUProfiles != "" {
		serve = append(slices.Clone(serve), "--pprof")
	}
	return bench.StartLocal(ctx, binary, s.dir, s.local, serve)
}

func (s *benchSettings) report(results []bench.Result) error {
	if s.plot != "" {
		files, err := bench.Plot(s.plot, results)
		if err != nil {
			return err
		}
		if len(files) == 0 {
			fmt.Fprintln(os.Stderr, "--plot requires --sweep or several values for --clients")
		}
		for _, f := range files {
			fmt.Fprintln(os.Stderr, f)
		}
	}
	if s.json == "-" || s.json == "true" { // as ROUNDTABLE_JSON is for other commands
		return cli.PrintJSON(os.Stdout, results)
	}
	if err := bench.WriteTable(os.Stdout, results); err != nil || s.json == "" || s.json == "false" {
		return err
	}
	f, err := os.Create(s.json)
	if err != nil {
		return err
	}
	return errors.Join(cli.PrintJSON(f, results), f.Close())
}
