// Command bench measures Roundtable beside its peers and judges its goals of
// speed. scenarios.go has the table of benchmarks; docs/design/testing/benchmarks.md
// says how to read the results.
//
//	make bench QUICK=1        puts, reads and dev in less than two minutes
//	make bench                all benchmarks, which takes hours
//	make bench GOALS=puts,5   some of them, by name or number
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
	f.StringVar(&s.previous, "previous", "", "the binary of an earlier release, as a baseline for transactions, pitr, tracing, attribute-merge, disk and the large-table benchmarks")
	f.StringVar(&s.mongod, "mongod", "", "a release build of mongod, for large-table and disk (default: 7.0 from conda-forge)")
	f.StringVar(&s.dir, "dir", ".roundtable/bench", "where servers keep their data; on the disk that is to be measured")
	f.StringVar(&s.json, "json", ".roundtable/bench/latest.json", "file to write the results to")
	f.IntVar(&s.rounds, "rounds", 0, "rounds over everything (default: 5, quick 3; for the large-table benchmarks 3, quick 1)")
	f.DurationVar(&s.duration, "duration", 0, "how long to measure each time (default: 3s, quick 0.8s; longer for overload, isolation, disk-use and the large-table benchmarks)")
	f.Float64Var(&s.scale, "scale", 1, "fraction of the full duration and data size for replication, memory, backups, pitr, warehouse-lag, vector-search, vector-filters, overload, isolation, bursts, disk-use, and the large-table and reference benchmarks")
	f.StringVar(&s.cases, "cases", "", "comma-separated cases of one benchmark (default: all): "+listCases(goals()))
	f.IntVar(&s.items, "items", 0, "how many items the table of overload, isolation, bursts, disk-use, or the large-table and reference benchmarks has (default: depends on -scale and -quick)")
	f.DurationVar(&s.limit, "limit", jobTimeout, "how long the work of each case of large-table-background may take")
	f.IntVar(&s.nodes, "nodes", 1, "how many nodes each region of attribute-merge has")
	f.BoolVar(&s.alone, "alone", false, "run vector-search and vector-filters without pgvector, and disk without the earlier release")
	f.IntVar(&s.dataMB, "data-mb", 0, "megabytes of items in disk and disk-full (default: 2000 times -scale, quick 40)")
	f.IntVar(&s.diskGB, "disk-gb", 25, "size of each node's file system in disk and disk-full")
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
	if s.nodes < 1 || s.diskGB < 1 || s.dataMB < 0 {
		return errors.New("-nodes and -disk-gb must be positive, and -data-mb must not be negative")
	}
	l, err := newLab(s)
	if err != nil {
		return err
	}
	return errors.Join(l.measure(ctx, chosen), l.close())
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
