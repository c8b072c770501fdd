package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// disk-use: the nodes' allocated bytes against the live data, under a steady write load and after it.

const (
	// stateAllowance and the WAL's budget are the disk space that a node may use whatever its live data.
	// docs/design/storage.md has the parts: garbage in the value log, its newest file, and garbage in SSTables.
	stateAllowance      = (128 + 64 + 128) << 20
	largestDefaultWALMB = 8192

	busyDiskFactor = 2.5
	idleDiskFactor = 1.3

	diskTime     = 15 * time.Minute
	diskIdleTime = 5 * time.Minute
	diskItems    = 15_000
	diskClients  = 12

	// A third of the keys have large values, which go to the value log. The sizes need no padding in base64.
	diskLargeValue  = 99_999
	diskSmallValue  = 3_999
	diskShrunkValue = 99
	// overwriteShare of the writes have the full size. Half of the others shrink an item, and half delete it.
	overwriteShare = 0.7
)

var diskPartitions = []int{4, 256}

func (l *lab) diskIdleTime() time.Duration { return cmp.Or(l.settings.idle, l.scaled(diskIdleTime)) }

func durationOfDiskUse(l *lab) time.Duration { return l.loadTime(diskTime) + l.diskIdleTime() }

// diskSample is the disk use of the fullest node, in bytes. Every node has all of the live data.
type diskSample struct{ state, wal, live int64 }

func (s diskSample) total() int64 { return s.state + s.wal }

func (s diskSample) String() string {
	return fmt.Sprintf("state %.0f MiB, WAL %.0f MiB, live data %.0f MiB", mebibytes(s.state), mebibytes(s.wal), mebibytes(s.live))
}

// diskRun is one case, on its own three nodes.
type diskRun struct {
	endpoints
	lab    *lab
	values string // in base64
	// sizes has each key's item size, or 0. Only client n writes the keys that are n modulo diskClients.
	sizes                  []int64
	live, written, retries atomic.Int64

	busy, idle []diskSample
}

func measureDiskUse(ctx context.Context, l *lab) error {
	cases, err := chooseCases(l.settings, diskPartitions)
	if err != nil {
		return err
	}
	var arguments []string
	if l.settings.walMB > 0 {
		arguments = []string{fmt.Sprint("--wal-mb=", l.settings.walMB)}
	}
	items, values := max(diskClients, cmp.Or(l.settings.items, l.scaledCount(diskItems))), randomBinary(3<<20)
	var runs []*diskRun
	for _, partitions := range cases {
		name := fmt.Sprint(partitions, "-partitions")
		nodes, err := l.profiledRegion(ctx, filepath.Join(l.dir, name), partitions, arguments...)
		if err != nil {
			return err
		}
		r := &diskRun{endpoints: endpointsOf(nodes), lab: l, values: values, sizes: make([]int64, items)}
		r.name = name
		if err := r.createTable(ctx, table); err != nil {
			return err
		}
		runs = append(runs, r)
	}
	for _, phase := range []struct {
		measure func(*diskRun, context.Context) error
		report  func(*diskRun)
	}{{(*diskRun).measureBusy, (*diskRun).reportBusy}, {(*diskRun).measureIdle, (*diskRun).reportIdle}} {
		all, ctx := errgroup.WithContext(ctx)
		for _, r := range runs {
			all.Go(func() error { return phase.measure(r, ctx) })
		}
		if err := all.Wait(); err != nil {
			return err
		}
		for _, r := range runs {
			phase.report(r)
		}
	}
	return nil
}

func (r *diskRun) measureBusy(ctx context.Context) error {
	const meanWrite = overwriteShare * (diskLargeValue + 2*diskSmallValue) / 3
	d := r.lab.loadTime(diskTime)
	defer r.lab.profile(ctx, r.nodes, r.name, d)()
	interval := time.Duration(diskClients * meanWrite / (r.lab.settings.writeMB * megabyte) * float64(time.Second))
	begin := time.Now()
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() (err error) {
		r.busy, err = r.watch(ctx, "busy", d)
		return err
	})
	r.startClients(all, func(n int, c *wire.Client) (err error) {
		// The clients write at the same moments, because batches need less CPU time.
		for due := begin; err == nil && time.Since(begin) < d; due = due.Add(interval) {
			loop.Sleep(ctx, time.Until(due))
			row := rand.IntN(len(r.sizes) / diskClients)
			size := []int{diskLargeValue, diskSmallValue, diskSmallValue}[(row+n)%3]
			if rand.Float64() >= overwriteShare {
				size = rand.IntN(2) * diskShrunkValue
			}
			err = r.write(ctx, c, row*diskClients+n, size)
		}
		return err
	})
	return all.Wait()
}

// measureIdle first shrinks or deletes half of the items, so that there is space to free.
func (r *diskRun) measureIdle(ctx context.Context) (err error) {
	var all errgroup.Group
	r.startClients(&all, func(n int, c *wire.Client) (err error) {
		for key := n; err == nil && key < len(r.sizes)/2; key += diskClients {
			if r.sizes[key] > diskSmallValue {
				err = r.write(ctx, c, key, key%2*diskShrunkValue)
			}
		}
		return err
	})
	if err := all.Wait(); err != nil {
		return err
	}
	r.idle, err = r.watch(ctx, "idle", r.lab.diskIdleTime())
	return err
}

func (r *diskRun) startClients(all *errgroup.Group, client func(n int, c *wire.Client) error) {
	for n := range diskClients {
		all.Go(func() error {
			c, err := r.wire(n)
			if err != nil {
				return err
			}
			defer c.Close()
			return client(n, c)
		})
	}
}

// write puts a value, or deletes the item if valueBytes is 0. It retries, so that the live data is known.
func (r *diskRun) write(ctx context.Context, c *wire.Client, key, valueBytes int) error {
	pk := peer.Key(uint64(key))
	target, body, size := "DeleteItem", fmt.Appendf(nil, `{"TableName":%q,"Key":{"pk":{"S":%q}}}`, table, pk), int64(0)
	if n := valueBytes / 3 * 4; n > 0 {
		value := r.values[rand.IntN(len(r.values)-n):][:n]
		body = fmt.Appendf(nil, `{"TableName":%q,"Item":{"pk":{"S":%q},"v":{"B":"%s"}}}`, table, pk, value)
		target, size = "PutItem", int64(len("pkv")+len(pk)+valueBytes)
	}
	if err := retry(ctx, func() error {
		_, err := c.Call(ctx, target, body)
		if err != nil {
			r.retries.Add(1)
		}
		return err
	}); err != nil {
		return fmt.Errorf("%s: %w", r.name, err)
	}
	r.written.Add(size)
	r.live.Add(size - r.sizes[key])
	r.sizes[key] = size
	return nil
}

// watch takes a sample every second for d, and at least three.
func (r *diskRun) watch(ctx context.Context, phase string, d time.Duration) (samples []diskSample, err error) {
	for end := time.Now().Add(d); (len(samples) < 3 || time.Now().Before(end)) && loop.Sleep(ctx, time.Second); {
		var fullest diskSample
		var nodes []string
		for _, n := range r.nodes.Nodes {
			s, err := allocatedBytes(n.Dir)
			if err := errors.Join(err, n.Process().Ended()); err != nil {
				return nil, err
			}
			if s.total() > fullest.total() {
				fullest = s
			}
			nodes = append(nodes, fmt.Sprintf("%d+%d", s.state>>20, s.wal>>20))
		}
		fullest.live = r.live.Load()
		if samples = append(samples, fullest); len(samples)%10 == 1 {
			r.lab.progress.print("%s, %s: state+WAL %v MiB, live %d, written %d", r.name, phase, nodes, fullest.live>>20, r.written.Load()>>20)
		}
	}
	return samples, ctx.Err()
}

// allocatedBytes measures a data directory. Everything outside the WAL counts as state.
func allocatedBytes(dir string) (s diskSample, err error) {
	wal := filepath.Join(dir, "log") + string(filepath.Separator)
	err = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) && path != dir {
			return nil // deleted meanwhile
		}
		if err != nil {
			return err
		}
		if size := 512 * info.Sys().(*syscall.Stat_t).Blocks; strings.HasPrefix(path, wal) {
			s.wal += size
		} else {
			s.state += size
		}
		return nil
	})
	return s, err
}

// constant is the part of the limit that does not depend on the live data, in MiB.
func (r *diskRun) constant() float64 {
	return mebibytes(stateAllowance) + float64(cmp.Or(r.lab.settings.walMB, largestDefaultWALMB))
}

// reportWorst judges the sample that is highest in relation to its limit.
func (r *diskRun) reportWorst(phase string, samples []diskSample, factor float64) {
	limit := func(s diskSample) float64 { return factor*mebibytes(s.live) + r.constant() }
	s := slices.MaxFunc(samples, func(a, b diskSample) int {
		return cmp.Compare(float64(a.total())/limit(a), float64(b.total())/limit(b))
	})
	baseline := fmt.Sprintf("%v × live data + %v MiB", factor, r.constant())
	r.lab.report(r.lab.ratioRow(r.name+": "+phase, "MiB", mebibytes(s.total()), baseline, limit(s), judge.AtMost(1)).With("%v", s))
}

func (r *diskRun) reportBusy() {
	l, third := r.lab, len(r.busy)/3
	peak := func(samples []diskSample) (most float64) {
		for _, s := range samples {
			most = max(most, mebibytes(s.total()))
		}
		return most
	}
	l.report(l.ratioRow(r.name+": written", "MiB", mebibytes(r.written.Load()), "the constant", r.constant(), judge.AtLeast(3)).
		With("%.1f MB/s, %d retries", float64(r.written.Load())/megabyte/l.loadTime(diskTime).Seconds(), r.retries.Load()))
	r.reportWorst("under load", r.busy, busyDiskFactor)
	l.report(l.ratioRow(r.name+": peak of the last third", "MiB", peak(r.busy[2*third:]), "earlier peak", peak(r.busy[:2*third]), judge.AtMost(1.1)))
}

func (r *diskRun) reportIdle() {
	r.reportWorst(fmt.Sprint("idle for ", r.lab.diskIdleTime()), r.idle[len(r.idle)-1:], idleDiskFactor)
}

// randomBinary returns n incompressible bytes in base64.
func randomBinary(n int) string {
	value := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	return base64.StdEncoding.EncodeToString(value)
}
