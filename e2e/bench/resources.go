package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// Settings and helpers of overload, isolation and disk-use.

const resourceRegionName = "local-1"

type resourceSettings struct {
	keep, profiles string
	serve          []string
	tls            bool
	walMB          int
	writeMB        float64
	idle           time.Duration
}

func (s *resourceSettings) register(f *flag.FlagSet) {
	const all = "overload, isolation, disk-use, and the large-table and reference benchmarks"
	f.StringVar(&s.keep, "keep", "", "keep the loaded tables of overload, isolation and the large-table benchmarks in this directory, and reuse them; the reference benchmarks keep theirs in -dir otherwise")
	f.StringVar(&s.profiles, "profiles", "", "write the first node's CPU and heap profiles to this directory, for each case of "+all)
	f.Func("serve", "a further argument of serve, for "+all+"; may be repeated", func(argument string) error {
		s.serve = append(s.serve, argument)
		return nil
	})
	f.BoolVar(&s.tls, "tls", false, "run overload, isolation and bursts on what init writes, with TLS and encryption at rest")
	f.IntVar(&s.walMB, "wal-mb", 128, "the nodes' --wal-mb in disk-use; 0 omits the flag and allows for the largest default")
	f.Float64Var(&s.writeMB, "write-mb", 4, "megabytes per second that each case of disk-use writes")
	f.DurationVar(&s.idle, "idle", 0, "how long disk-use waits after its last write (default: 5m)")
}

func (s *resourceSettings) validate() error {
	if s.walMB < 0 || s.idle < 0 || !(s.writeMB > 0) {
		return errors.New("-wal-mb and -idle must not be negative, and -write-mb must be positive")
	}
	return nil
}

// loadTime is -duration, or else the scaled default.
func (l *lab) loadTime(full time.Duration) time.Duration {
	return cmp.Or(l.settings.duration, l.scaled(full))
}

// report adds a row to the results and prints it at once.
func (l *lab) report(r judge.Row) {
	l.progress.print("%s", r.Line())
	if l.settings.duration > 0 {
		r = r.With("-duration %v", l.settings.duration)
	}
	if l.settings.items > 0 {
		r = r.With("-items %d", l.settings.items)
	}
	l.tell(l.noteScale(r))
}

func (l *lab) valueRow(name, unit string, value float64, target judge.Target) judge.Row {
	return judge.Alone(l.goal, name, unit, []float64{value}, target)
}

func (l *lab) ratioRow(name, unit string, value float64, baseline string, base float64, target judge.Target) judge.Row {
	return judge.Beside(l.goal, name, unit, []float64{value}, baseline, []float64{base}, target)
}

// profiledRegion starts three nodes that serve profiles and do not split. dir may hold their earlier data.
func (l *lab) profiledRegion(ctx context.Context, dir string, partitions int, arguments ...string) (*server.Region, error) {
	r, err := newProfiledRegion(l.binary, dir, 3, partitions, slices.Concat(arguments, l.settings.serve))
	if err != nil {
		return nil, err
	}
	l.keepRegion(r)
	if err := r.Start(ctx); err != nil {
		return nil, err
	}
	for _, n := range r.Nodes {
		l.progress.print("pid %d, http://%s/debug/pprof/, %s", n.Process().ID(), n.Operations, n.Dir)
	}
	return r, nil
}

func newProfiledRegion(binary, dir string, nodes, partitions int, arguments []string) (*server.Region, error) {
	return server.NewRegion(server.RegionOptions{
		Binary: binary, Dir: dir, Name: resourceRegionName, Nodes: nodes, Arguments: profiledArguments(partitions, arguments),
	})
}

func profiledArguments(partitions int, more []string) []string {
	return append([]string{"--pprof", fmt.Sprint("--partitions=", partitions), noLoadSplits, "--partition-bytes=0"}, more...)
}

// profile records the first node's CPU profile for up to 30 s in the middle of the next d, and its heap
// halfway, if -profiles is set. A failure is printed and does not end the benchmark.
func (l *lab) profile(ctx context.Context, r *server.Region, name string, d time.Duration) (wait func()) {
	var downloads sync.WaitGroup
	save := func(kind, route string, after time.Duration) {
		file := filepath.Join(l.settings.profiles, fmt.Sprintf("%s-%s.%s.pb.gz", l.benchmark, name, kind))
		if duty.Sleep(ctx, after) {
			if err := download(ctx, r.Nodes[0], "/debug/pprof/"+route, file); err != nil {
				l.progress.print("%s was not written: %v", file, err)
			}
		}
	}
	if l.settings.profiles != "" {
		length := min(max(d/2, time.Second), 30*time.Second)
		downloads.Go(func() { save("cpu", fmt.Sprint("profile?seconds=", int(length.Seconds())), (d-length)/2) })
		downloads.Go(func() { save("heap", "heap", d/2) })
	}
	return downloads.Wait
}

func download(ctx context.Context, n *server.Node, path, file string) error {
	body, err := n.Get(ctx, path, time.Minute)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, body, 0o644))
}

// randomBinary returns n incompressible bytes in base64.
func randomBinary(n int) string {
	value := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	return base64.StdEncoding.EncodeToString(value)
}
