// Command bench measures Roundtable beside its peers and judges its goals of
// speed. Each goal has a file of its own; docs/design/testing/benchmarks.md says how to read
// the results.
//
//	make bench QUICK=1        goals 1 to 3 in less than two minutes
//	make bench                all goals; eight hours or so
//	make bench GOALS=puts,4   some of them, by name or number
//
// Everything runs on this machine, in the same rounds: what Roundtable gets of
// it, its peers get as well. A goal is a ratio, so that it means the same on
// another machine.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// goal is one of the goals.
type goal struct {
	number int
	name   string
	title  string
	// takes is about how long it takes to measure.
	takes func(l *lab) time.Duration
	// measure measures it, and tells the lab its rows.
	measure func(ctx context.Context, l *lab) error
}

func goals() []goal {
	return []goal{
		{1, "puts", "durable puts beside etcd's", durationOfPuts, measurePuts},
		{2, "reads", "reads beside etcd's", durationOfReads, measureReads},
		{3, "dev", "roundtable dev beside dynalite", durationOfDev, measureDev},
		{5, "replication", "replication between regions", durationOfReplication, measureReplication},
		{7, "memory", "memory", durationOfMemory, measureMemory},
		{10, "indexes-streams", "indexes and streams", durationOfFollowed, measureFollowed},
		{11, "transactions", "transactions", durationOfTransactions, measureTransactions},
		{14, "strong-tables", "strong tables", durationOfStrong, measureStrong},
		{15, "backups", "backup, restore, export and import", durationOfBackups, measureBackups},
		{16, "pitr", "puts beside PITR and backups", durationOfPITR, measurePITR},
		{18, "index-queries", "index queries on many partitions", durationOfIndexQueries, measureIndexQueries},
		{19, "partition-puts", "puts on many partitions beside one", durationOfPartitionPuts, measurePartitionPuts},
		{21, "scale-out", "six capped nodes beside three", durationOfScaleOut, measureScaleOut},
		{22, "warehouse-lag", "the lag of a zero-ETL integration", durationOfWarehouseLag, measureWarehouseLag},
		{24, "trigger-latency", "the latency of a trigger", durationOfTriggerLatency, measureTriggerLatency},
		{34, "attribute-merge", "the cost of attribute-level merge", durationOfAttributeMerge, measureAttributeMerge},
		{35, "vector-search", "vector search beside pgvector", durationOfVectorSearch, measureVectorSearch},
		{37, "overload", "YCSB A at 3 and 1.5 times the capacity", durationOfOverload, measureOverload},
		{38, "isolation", "a light table beside an overloaded one, and beside Scans", durationOfIsolation, measureIsolation},
		{40, "disk-use", "disk use under overwrites, shrinking and deletions", durationOfDiskUse, measureDiskUse},
		{41, "large-table-load", "bytes written while loading a large table, beside an earlier release", durationOfLargeLoad, measureLargeLoad},
		{42, "large-table", "YCSB on a large table beside an earlier release and MongoDB", durationOfLargeTable, measureLargeTable},
		{43, "large-table-background", "p99 on a large table during background work", durationOfBackground, measureBackground},
		{44, "large-table-slow-disk", "uncached data on a slow disk, beside an earlier release", durationOfSlowDisk, measureSlowDisk},
		{45, "vector-filters", "vector search with range filters beside pgvector", durationOfVectorFilters, measureVectorFilters},
		{46, "tracing", "the cost of the slow-request log and of traces", durationOfTracing, measureTracing},
		{47, "strong-transactions", "transactions on strong tables", durationOfStrongTransactions, measureStrongTransactions},
		{49, "reference-reads", "one node of the reference deployment beside an unencrypted and a smaller one", referenceDuration(40 * time.Minute), measureReferenceReads},
		{53, "reference-operations", "start, verify, backup and node replacement in the reference deployment", referenceDuration(90 * time.Minute), measureReferenceOperations},
		{54, "bursts", "bursts, a failover, slow syncs and a distant quorum, none of which is overload", durationOfBursts, measureBursts},
		{56, "large-table-tail", "tail latency at half load and with PITR, beside an earlier release", durationOfTail, measureTail},
		{57, "reference-latency", "latency against rate in the reference deployment", durationOfReferenceLatency, measureReferenceLatency},
		{59, "kafka", "delivery to a Kafka broker that is 50 ms away, at half load", durationOfKafka, measureKafka},
		{60, "reference-workloads", "maximum rates and latency at half load in the reference deployment", durationOfReferenceWorkloads, measureReferenceWorkloads},
	}
}

// settings are what the command line says.
type settings struct {
	quick, alone      bool
	goals             string
	binary, dir, json string
	previous, mongod  string
	rounds            int
	duration, limit   time.Duration
	scale             float64
	cases             string
	items, nodes      int
	resourceSettings
}

func run(ctx context.Context, arguments []string) error {
	if len(arguments) == 2 && arguments[0] == "echo" {
		return peer.ServeEcho(arguments[1])
	}
	if len(arguments) == 1 && arguments[0] == lightCommand {
		return runLightClient(ctx)
	}
	var s settings
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.BoolVar(&s.quick, "quick", false, "run puts, reads and dev in less than two minutes; with -goals, run small versions")
	f.StringVar(&s.goals, "goals", "", "comma-separated benchmarks, by name or number (default: all): "+listGoals(goals()))
	f.StringVar(&s.binary, "binary", ".roundtable/optimized/roundtable", "the program to measure")
	f.StringVar(&s.previous, "previous", "", "the binary of an earlier release, as a baseline for transactions, pitr, tracing, attribute-merge and the large-table benchmarks")
	f.StringVar(&s.mongod, "mongod", "", "a release build of mongod, for large-table (default: 7.0 from conda-forge)")
	f.StringVar(&s.dir, "dir", ".roundtable/bench", "where servers keep their data; on the disk that is to be measured")
	f.StringVar(&s.json, "json", ".roundtable/bench/latest.json", "file to write the results to")
	f.IntVar(&s.rounds, "rounds", 0, "rounds over everything (default: 5, quick 3; for the large-table benchmarks 3, quick 1)")
	f.DurationVar(&s.duration, "duration", 0, "how long to measure each time (default: 3s, quick 0.8s; longer for overload, isolation, disk-use and the large-table benchmarks)")
	f.Float64Var(&s.scale, "scale", 1, "fraction of the full duration and data size for replication, memory, backups, pitr, warehouse-lag, vector-search, vector-filters, overload, isolation, bursts, disk-use, and the large-table and reference benchmarks")
	f.StringVar(&s.cases, "cases", "", "comma-separated cases of one benchmark: overload (3x, 1.5x), isolation (overload, limited, scans), bursts (puts, batches, failover, slow-syncs, strong), disk-use (4, 256), large-table (latency, maximum, small, mongodb), large-table-tail (half, small, pitr, single), large-table-background (backup, verify, index, expiry, replica), reference-operations (start, verify, backup, replacement), reference-workloads (small, large, uniform) or large-table-slow-disk (ycsb-b, updates) (default: all)")
	f.IntVar(&s.items, "items", 0, "how many items the table of overload, isolation, bursts, disk-use, or the large-table and reference benchmarks has (default: depends on -scale and -quick)")
	f.DurationVar(&s.limit, "limit", jobTimeout, "how long the work of each case of large-table-background may take")
	f.IntVar(&s.nodes, "nodes", 1, "how many nodes each region of attribute-merge has")
	f.BoolVar(&s.alone, "alone", false, "run vector-search and vector-filters without pgvector")
	s.resourceSettings.register(f)
	if err := f.Parse(arguments); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil
		}
		return err
	}
	chosen, err := choose(goals(), s)
	if err != nil {
		return err
	}
	if err := errors.Join(checkCases(chosen, s), s.resourceSettings.validate()); err != nil {
		return err
	}
	if s.nodes < 1 {
		return errors.New("-nodes must be positive")
	}
	l, err := newLab(s)
	if err != nil {
		return err
	}
	return errors.Join(l.measure(ctx, chosen), l.close())
}

// choose takes the goals that are asked for.
func choose(all []goal, s settings) ([]goal, error) {
	text := s.goals
	if text == "" && s.quick {
		text = "1,2,3"
	}
	if text == "" {
		return all, nil
	}
	var chosen []goal
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		n, err := strconv.Atoi(part)
		i := slices.IndexFunc(all, func(g goal) bool { return g.name == part || err == nil && g.number == n })
		if i < 0 {
			return nil, fmt.Errorf("unknown benchmark %q: use a name or number from %s", part, listGoals(all))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// checkCases validates -cases and -items before anything is measured.
func checkCases(chosen []goal, s settings) (err error) {
	if s.items < 0 {
		return fmt.Errorf("-items must not be negative: %d", s.items)
	}
	for _, g := range chosen {
		switch g.name {
		case "overload":
			_, err = chooseCases(s, overloadCases)
		case "bursts":
			_, err = chooseCases(s, burstCases)
		case "isolation":
			_, err = chooseCases(s, isolationCases)
		case "disk-use":
			_, err = chooseCases(s, diskPartitions)
		case "large-table":
			_, err = chooseCases(s, largeTableCases)
		case "large-table-background":
			_, err = chooseCases(s, backgroundCases)
		case "reference-operations":
			_, err = chooseCases(s, referenceOperations)
		case "reference-workloads":
			_, err = chooseCases(s, referenceWorkloadCases)
		case "large-table-tail":
			_, err = chooseCases(s, tailCases)
		case "large-table-slow-disk":
			_, err = chooseCases(s, slowDiskCases)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
	}
	return nil
}

// chooseCases returns the cases that -cases names, by their default format.
func chooseCases[T any](s settings, all []T) ([]T, error) {
	if s.cases == "" {
		return all, nil
	}
	var chosen []T
	for name := range strings.SplitSeq(s.cases, ",") {
		i := slices.IndexFunc(all, func(c T) bool { return fmt.Sprint(c) == strings.TrimSpace(name) })
		if i < 0 {
			return nil, fmt.Errorf("unknown case %q: use some of %v", name, all)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// listGoals formats the names and numbers that -goals accepts.
func listGoals(all []goal) string {
	var names []string
	for _, g := range all {
		names = append(names, fmt.Sprintf("%s (%d)", g.name, g.number))
	}
	return strings.Join(names, ", ")
}

// measure measures goals and writes what came of it after each of them, so that
// a run that is interrupted is not lost.
func (l *lab) measure(ctx context.Context, chosen []goal) error {
	var expected time.Duration
	for _, g := range chosen {
		expected += g.takes(l)
	}
	l.progress.begin(chosen, expected)
	var failed []error
	for _, g := range chosen {
		l.goal, l.benchmark = g.number, g.name
		l.progress.goal(g)
		err := g.measure(ctx, l)
		err = errors.Join(err, l.cleanUp())
		if ctx.Err() != nil {
			failed = append(failed, ctx.Err())
			break
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("benchmark %s: %w", g.name, err))
			l.tell(judge.Row{Goal: g.number, Name: g.title, Note: fmt.Sprintf("not measured to the end: %v", err)})
		}
		if err := l.write(); err != nil {
			return err
		}
	}
	l.progress.end()
	fmt.Println()
	return errors.Join(errors.Join(failed...), judge.WriteTable(os.Stdout, l.rows))
}

func (l *lab) write() error {
	if err := os.MkdirAll(filepath.Dir(l.settings.json), 0o755); err != nil {
		return err
	}
	f, err := os.Create(l.settings.json)
	if err != nil {
		return err
	}
	return errors.Join(judge.WriteJSON(f, l.rows), f.Close())
}
