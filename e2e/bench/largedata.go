package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// The data of the large-table benchmarks, and large-table-load, which measures how it is written.
//
// Each binary loads and keeps its own copy of the same items. On shared files, each would inherit
// the other's levels and compaction debt, and the cluster version would have to be held back.

const (
	largeTableRelease = "68a1ba69"
	largeTableItems   = 1_500_000
	largeTableMemory  = 512 // MiB
	largeTableTime    = 90 * time.Second
	// The last of so many parts of a table has a past time in expiryAttribute.
	expiringPart    = 5
	expiryAttribute = "e"
	stateDir        = "state"
)

// build is a binary that is measured.
type build struct {
	name, binary string
	// folder distinguishes its kept data.
	folder    string
	arguments []string
}

func (l *lab) thisBuild() build { return build{"this build", l.binary, "current", l.settings.serve} }

// bothBuilds returns this build and the baseline.
func (l *lab) bothBuilds(ctx context.Context) ([]build, error) {
	name, binary, err := l.baselineRelease(ctx, largeTableRelease)
	return []build{l.thisBuild(), {name: name, binary: binary, folder: "previous"}}, err
}

// keptTable is a table like that of production, and the region that has it.
type keptTable struct {
	endpoints
	build             build
	items, partitions int
	// size is the number of nodes, and memory their --memory-mb.
	size, memory int
	dir          string
}

func (l *lab) keptDir(name string) string {
	return filepath.Join(cmp.Or(l.settings.keep, l.sharedDir()), name)
}

func (l *lab) keptTableOf(b build, items, partitions int) *keptTable {
	dir := l.keptDir(fmt.Sprintf("large-%s-%d-%d", b.folder, items, partitions))
	return &keptTable{build: b, items: items, partitions: partitions, size: 3, memory: largeTableMemory, dir: dir}
}

func isLoaded(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "loaded"))
	return err == nil
}

func markLoaded(dir string) error { return os.WriteFile(filepath.Join(dir, "loaded"), nil, 0o644) }

// lastingItems is how many of the first items never expire.
func (t *keptTable) lastingItems() int { return t.items - t.items/expiringPart }

func (t *keptTable) item(i int) string {
	item := productionItem(i)
	if i < t.lastingItems() {
		return item
	}
	// TTL ignores times that are more than five years ago.
	return fmt.Sprintf(`{%q:{"N":"%d"},%s`, expiryAttribute, time.Now().Add(-time.Hour).Unix(), item[1:])
}

// prepare creates the nodes without starting them. They end with the goal.
func (t *keptTable) prepare(l *lab) (err error) {
	arguments := append([]string{fmt.Sprint("--memory-mb=", t.memory)}, t.build.arguments...)
	if t.nodes, err = newProfiledRegion(t.build.binary, t.dir, t.size, t.partitions, arguments); err == nil {
		l.keepRegion(t.nodes)
	}
	return err
}

func (t *keptTable) launch(ctx context.Context, l *lab) error {
	l.progress.say("start %s in %s", t.build.name, t.dir)
	if err := t.nodes.Start(ctx); err != nil {
		return err
	}
	t.endpoints = endpointsOf(t.nodes)
	t.name = t.build.name
	return nil
}

// startEmpty replaces the kept data with an empty table.
func (t *keptTable) startEmpty(ctx context.Context, l *lab) error {
	if err := cmp.Or(os.RemoveAll(t.dir), t.prepare(l)); err != nil {
		return err
	}
	if err := t.launch(ctx, l); err != nil {
		return err
	}
	return t.createIndexedTable(ctx)
}

// load fills the table, and returns how long that took without the compactions that follow.
func (t *keptTable) load(ctx context.Context, l *lab) (time.Duration, error) {
	began := time.Now()
	if err := t.fill(ctx, l, t.items, t.item); err != nil {
		return 0, err
	}
	took := time.Since(began)
	t.awaitCompactions(ctx, l)
	return took, markLoaded(t.dir)
}

// start serves the kept data, which it loads unless an earlier goal or run has.
func (t *keptTable) start(ctx context.Context, l *lab) error {
	if isLoaded(t.dir) {
		if err := t.prepare(l); err != nil {
			return err
		}
		return t.resume(ctx, l)
	}
	if err := t.startEmpty(ctx, l); err != nil {
		return err
	}
	_, err := t.load(ctx, l)
	return err
}

// ensureLoaded leaves the data on disk, and no node running.
func (t *keptTable) ensureLoaded(ctx context.Context, l *lab) error {
	if isLoaded(t.dir) {
		return nil
	}
	if err := t.start(ctx, l); err != nil {
		return err
	}
	return errors.Join(t.nodes.Ended(), t.nodes.Kill())
}

// resume starts prepared nodes on loaded data, with their stores in the page cache.
func (t *keptTable) resume(ctx context.Context, l *lab) error {
	for _, n := range t.nodes.Nodes {
		if err := readIntoCache(filepath.Join(n.Dir, stateDir), ".sst"); err != nil {
			return err
		}
	}
	return t.resumeUncached(ctx, l)
}

func (t *keptTable) resumeUncached(ctx context.Context, l *lab) error {
	if err := t.launch(ctx, l); err != nil {
		return err
	}
	if err := awaitLeaders(ctx, t.nodes, t.partitions+1); err != nil {
		return err
	}
	t.awaitCompactions(ctx, l)
	return ctx.Err()
}

// readIntoCache reads the files under dir that have an extension.
func readIntoCache(dir, extension string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != extension {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(io.Discard, f)
		return err
	})
}

func durationOfLargeLoad(l *lab) time.Duration {
	items, _, _ := l.largeSize()
	return 2 * (10*time.Second + time.Duration(items)*time.Second/8000)
}

// measureLargeLoad loads each binary's table anew, once, and keeps it for the other benchmarks.
func measureLargeLoad(ctx context.Context, l *lab) error {
	builds, err := l.bothBuilds(ctx)
	if err != nil {
		return err
	}
	items, _, _ := l.largeSize()
	var rate, amplification [2]float64
	for i, b := range builds {
		t := l.keptTableOf(b, items, productionPartitions)
		if err := t.startEmpty(ctx, l); err != nil {
			return err
		}
		before, err := deviceBytesWritten(t.dir)
		if err != nil {
			return err
		}
		took, err := t.load(ctx, l)
		if err != nil {
			return err
		}
		after, err := deviceBytesWritten(t.dir)
		if err := errors.Join(err, l.cleanUp()); err != nil {
			return err
		}
		rate[i], amplification[i] = float64(items)/took.Seconds(), float64(after-before)/float64(len(t.urls)*items*1000)
		l.progress.print("%s: %.0f items/s, %.0f MB written at the device", b.name, rate[i], float64(after-before)/megabyte)
	}
	l.report(l.ratioRow(fmt.Sprintf("BatchWriteItem of %d items", items), "items/s", rate[0], builds[1].name, rate[1], judge.Target{}))
	l.report(l.ratioRow("written at the device, per node", "bytes/byte", amplification[0], builds[1].name, amplification[1], judge.AtMost(0.65)))
	return nil
}

func (t *keptTable) system(l *lab) system {
	return system{
		name: t.name, processes: t.processes, table: t,
		clients: func(workload string) (func(int) (load.Client, error), error) { return t.ycsb(workload, t.items) },
		settle:  func(ctx context.Context) error { t.awaitCompactions(ctx, l); return ctx.Err() },
	}
}

func copyData(ctx context.Context, from, to string) error {
	// cp keeps files sparse. Hard links would not do, because Badger truncates a file before it deletes it.
	if out, err := exec.CommandContext(ctx, "cp", "-Rp", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the table: %w: %s", err, out)
	}
	syscall.Sync()
	return nil
}
