package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

const resourceRegionName = "local-1"

// noLoadSplits keeps a saturated table at the number of partitions that is being measured.
const noLoadSplits = "--load-splits=false"

// region starts a region that ends with the goal.
func (l *lab) region(ctx context.Context, nodes int, arguments ...string) (*server.Region, error) {
	return l.regionOf(ctx, l.binary, nodes, arguments...)
}

func (l *lab) regionOf(ctx context.Context, binary string, nodes int, arguments ...string) (*server.Region, error) {
	l.progress.say("start %d nodes of Roundtable", nodes)
	dir, err := l.newDir("region")
	if err != nil {
		return nil, err
	}
	r, err := server.NewRegion(server.RegionOptions{
		Binary: binary, Dir: dir, Name: "local-1", Nodes: nodes, Arguments: arguments,
	})
	if err != nil {
		return nil, err
	}
	l.keepRegion(r)
	return r, r.Start(ctx)
}

// keepRegion ends a region with the goal. A node that has ended before is an
// error: what was measured then is not what was meant.
func (l *lab) keepRegion(r *server.Region) {
	l.keep(closer(func() error { return errors.Join(r.Ended(), r.Kill()) }))
}

// storeArguments make nodes share a new folder as their object store.
func (l *lab) storeArguments() ([]string, error) {
	dir, err := l.newDir("objects")
	return []string{"--object-store", "file://" + dir, "--object-store-buckets", exportBucket}, err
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
	return slices.Concat(fixedPartitions(partitions), []string{"--pprof", "--partition-bytes=0"}, more)
}

// setup describes a region and its table. The zero value is three nodes of the measured binary,
// with an empty table that has only a partition key.
type setup struct {
	name  string
	nodes int
	// binary replaces the measured one. So does that of -previous, if previous is set.
	binary   string
	previous bool
	// arguments are further ones of serve, and environment has further variables.
	arguments   []string
	environment map[string]string
	objectStore bool
	// create replaces the creation of the usual table, and prepare follows it. Either may be nil.
	create, prepare func(e *endpoints, ctx context.Context) error
}

// start starts a region that ends with the benchmark. It returns errNoPrevious if the setup needs -previous.
func (l *lab) start(ctx context.Context, s setup) (e endpoints, err error) {
	if s.previous {
		if s.binary, err = l.previousBinary(); err != nil {
			return e, err
		}
	}
	if s.objectStore {
		store, err := l.storeArguments()
		if err != nil {
			return e, err
		}
		s.arguments = slices.Concat(store, s.arguments)
	}
	for name, value := range s.environment { // the nodes inherit it
		if err := os.Setenv(name, value); err != nil {
			return e, err
		}
		defer func() { err = errors.Join(err, os.Unsetenv(name)) }()
	}
	r, err := l.regionOf(ctx, cmp.Or(s.binary, l.binary), cmp.Or(s.nodes, 3), s.arguments...)
	if err != nil {
		return e, err
	}
	e = endpointsOf(r)
	e.name = cmp.Or(s.name, e.name)
	if s.create != nil {
		err = s.create(&e, ctx)
	} else {
		err = e.createTable(ctx, table)
	}
	if err == nil && s.prepare != nil {
		err = s.prepare(&e, ctx)
	}
	return e, err
}

// fixedPartitions are the arguments that give a table a number of partitions, whatever its load.
func fixedPartitions(n int) []string { return []string{fmt.Sprint("--partitions=", n), noLoadSplits} }
