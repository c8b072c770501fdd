package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/internal/slowdisk"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// large-table-slow-disk: maximum rates when a tenth of each store is in the page cache, and any
// other read takes a millisecond more. The log stays on the real disk.

const (
	readDelay  = time.Millisecond
	cachedPart = 10
	// onePartitionPart is how much smaller the table with one partition is.
	onePartitionPart = 5
	// With fewer delayed reads per request, the data does not count as uncached.
	minReadsPerRequest = 0.1
)

var slowDiskCases = []string{"ycsb-b", "updates"}

func durationOfSlowDisk(l *lab) time.Duration {
	_, rounds, d := l.largeSize()
	cases, _ := chooseCases(l.settings, slowDiskCases)
	return time.Duration(len(cases)) * (40*time.Second + time.Duration(2*rounds)*(closedLoopTime(d)+4*time.Second))
}

func measureSlowDisk(ctx context.Context, l *lab) error {
	// This process also serves the disks, on threads that block in system calls.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 6))
	return l.eachCase(ctx, slowDiskCases, func(name string) error {
		err := l.compareOnSlowDisks(ctx, name)
		if errors.Is(err, slowdisk.ErrUnavailable) {
			l.report(judge.Row{Goal: l.goal, Name: name + " on a slow disk", Note: fmt.Sprint("skipped: ", err)})
			return nil
		}
		return err
	})
}

func (l *lab) compareOnSlowDisks(ctx context.Context, workload string) error {
	if err := l.trySlowDisk(); err != nil {
		return err
	}
	builds, err := l.bothBuilds(ctx)
	if err != nil {
		return err
	}
	items, _, _ := l.largeSize()
	name, partitions, target := "uncached YCSB B", productionPartitions, judge.AtLeast(4)
	if workload == "updates" {
		name, partitions, target, items = "uncached updates of one partition", 1, judge.AtLeast(3), max(1, items/onePartitionPart)
	}
	var both []system
	disks := map[string]*slowdisk.Disk{}
	for _, b := range builds {
		t := l.keptTableOf(b, items, partitions)
		if disks[b.name], err = t.startOnSlowDisk(ctx, l); err != nil {
			return err
		}
		s := t.system(l)
		if workload == "updates" {
			s.clients = func(string) (func(int) (load.Client, error), error) { return t.uniformUpdates(), nil }
		}
		both = append(both, s)
	}
	reads := map[string][]float64{}
	taken, err := l.alternate(ctx, name, both, func(s system) (load.Sample, error) {
		// Only the load is delayed, not the compactions between two turns.
		end, began := disks[s.name].Delay(readDelay), time.Now()
		sample, err := l.closedLoop(ctx, s, workload)
		seen := end()
		perRequest := float64(seen.Reads) / max(1, sample.PerSecond*time.Since(began).Seconds())
		reads[s.name] = append(reads[s.name], perRequest)
		l.progress.print("%s: %.2f delayed reads per request, %v", s.name, perRequest, seen)
		return sample, err
	})
	if err != nil {
		return err
	}
	row := l.compare(fmt.Sprintf("%s, %v per read", name, readDelay), "op/s", taken[0], taken[1], series.perSecond, target)
	l.report(requireReads(row, judge.Median(reads[both[0].name]), judge.Median(reads[both[1].name])))
	return nil
}

// requireReads withholds the verdict unless the delay has applied to both binaries.
func requireReads(row judge.Row, ours, theirs float64) judge.Row {
	row = row.With("%.2f against %.2f delayed reads per request", ours, theirs)
	if min(ours, theirs) < minReadsPerRequest {
		row = row.With("not judged: too few reads reached the disk; use more -items")
		row.Met = nil
	}
	return row
}

// trySlowDisk finds out whether mounting works, before any table is loaded.
func (l *lab) trySlowDisk() error {
	dir, err := l.newDir("mount")
	if err != nil {
		return err
	}
	disk := &slowdisk.Disk{}
	return errors.Join(disk.Mount(dir, 0), disk.Close())
}

func (t *keptTable) startOnSlowDisk(ctx context.Context, l *lab) (*slowdisk.Disk, error) {
	if err := t.ensureLoaded(ctx, l); err != nil {
		return nil, err
	}
	disk := &slowdisk.Disk{}
	l.keep(disk) // before the nodes, so that it is closed after them
	if err := t.prepare(l); err != nil {
		return nil, err
	}
	for _, n := range t.nodes.Nodes {
		dir := filepath.Join(n.Dir, stateDir)
		// The real disk should add no time of its own.
		if err := readIntoCache(dir, ".sst"); err != nil {
			return nil, err
		}
		if err := disk.Mount(dir, int64(t.items)*1000/cachedPart); err != nil {
			return nil, err
		}
	}
	return disk, t.resumeUncached(ctx, l)
}

func (t *keptTable) uniformUpdates() func(int) (load.Client, error) {
	return t.callers(func(c *caller) (string, func([]byte) error) {
		c.update(peer.Key(c.random.Uint64N(uint64(t.items))))
		return "UpdateItem", anything
	})
}
