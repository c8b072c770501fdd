package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// disk: what a byte of realistic items costs in space, writes, traffic and CPU time, beside a release
// that does not compress.

const (
	diskRelease = "33768b70"
	diskSeed    = 1
	diskWriters = 8
	// restTime exceeds the three checkpoints after which an idle store begins to reclaim space.
	restTime = 40 * time.Second

	plainCase, streamCase, incompressibleCase = "plain", "stream", "incompressible"
)

var diskCases = []string{plainCase, "reads", "uncached", streamCase, incompressibleCase, "traffic", "mongodb"}

// dataBytes is the size of the items in disk and disk-full.
func (l *lab) dataBytes() int64 {
	if l.settings.quick {
		return int64(cmp.Or(l.settings.dataMB, 40)) * megabyte
	}
	return int64(cmp.Or(l.settings.dataMB, l.scaledCount(2000))) * megabyte
}

func durationOfDisk(l *lab) time.Duration {
	cases, _ := chooseCases(l.settings, diskCases)
	return time.Duration(len(cases)) * (time.Minute + time.Duration(l.dataBytes()/(6*megabyte))*time.Second)
}

func measureDisk(ctx context.Context, l *lab) error {
	// The earlier release is built only if a case needs it.
	builds := sync.OnceValues(func() ([]build, error) {
		if l.settings.alone {
			return []build{l.thisBuild()}, nil
		}
		name, binary, err := l.baselineRelease(ctx, diskRelease)
		return []build{l.thisBuild(), {name: name, binary: binary}}, err
	})
	return l.eachCase(ctx, diskCases, func(name string) error {
		if name == "mongodb" {
			return l.measureMongoDBSpace(ctx)
		}
		all, err := builds()
		if err != nil {
			return err
		}
		switch name {
		case "traffic":
			return l.measureTraffic(ctx, all)
		case "reads":
			return l.measureCachedReads(ctx, all)
		case "uncached":
			return l.measureUncachedReads(ctx, all)
		}
		stores, err := l.loadStores(ctx, name, all)
		if err == nil {
			l.reportStores(name, stores)
		}
		return err
	})
}

// diskStore is one encrypted node of a build, with the tables of a data set.
type diskStore struct {
	*reference
	kind string
	set  *dataset.Set
	// noDevice says why the node has no loop device of its own.
	noDevice error
	cost     loadCost
}

// loadCost is the result of a load, its overwrites and the compactions that follow. It is kept with the data.
type loadCost struct {
	// Live and Sent are the logical bytes of the final items, and of all writes.
	Live, Sent int64
	// Settled and Peak are without the WAL. Written is 0 if it was not measured.
	Settled, Peak, Written int64
	CPU, Elapsed           time.Duration
	AtRest                 bool
}

// diskStore names its folder after everything that changes the result, so that it can be reused.
func (l *lab) diskStore(kind string, b build) (*diskStore, error) {
	binary, err := os.ReadFile(b.binary)
	s := &diskStore{reference: l.reference(1, 0), kind: kind, set: dataset.Realistic(diskSeed, l.dataBytes())}
	if kind == incompressibleCase {
		s.set = dataset.Incompressible(diskSeed, l.dataBytes())
	}
	identity := sha256.Sum256(fmt.Append(binary, b.folder, l.settings.serve, l.settings.diskGB))
	s.name, s.binary = b.name, b.binary
	s.dir, _ = filepath.Abs(l.keptDir(fmt.Sprintf("disk-%s-%d-%.4x", kind, l.dataBytes()/megabyte, identity)))
	return s, err
}

func (s *diskStore) costFile() string { return filepath.Join(s.dir, "cost.json") }

func (s *diskStore) readCost() bool {
	text, err := os.ReadFile(s.costFile())
	return err == nil && json.Unmarshal(text, &s.cost) == nil
}

// loadStores loads a store for each build, unless an earlier case or run has. It leaves no node running.
func (l *lab) loadStores(ctx context.Context, kind string, builds []build) (stores []*diskStore, _ error) {
	for _, b := range builds {
		s, err := l.diskStore(kind, b)
		if err != nil {
			return nil, err
		}
		if stores = append(stores, s); s.readCost() {
			l.progress.print("%s: reuse %s", s.name, s.dir)
			continue
		}
		if err := errors.Join(os.RemoveAll(s.dir), server.RequireSpace(s.dir, 6*l.dataBytes())); err != nil {
			return nil, err
		}
		err = errors.Join(s.measureLoad(ctx), l.cleanUp())
		if err == nil && kind != plainCase { // no other case reads its data
			err = errors.Join(os.RemoveAll(s.dir), os.Mkdir(s.dir, 0o755))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		text, _ := json.Marshal(s.cost)
		if err := os.WriteFile(s.costFile(), text, 0o644); err != nil {
			return nil, err
		}
	}
	return stores, nil
}

// mountDisk gives a prepared node its own file system until the case ends.
func (r *reference) mountDisk(ctx context.Context, node int) (*server.Disk, error) {
	d, err := server.MountDisk(ctx, r.diskImage(node), r.nodes.Nodes[node].Dir, int64(r.lab.settings.diskGB)*1e9)
	if err == nil {
		r.lab.keep(d)
	}
	return d, err
}

func (r *reference) diskImage(node int) string {
	return filepath.Join(r.dir, server.NodeID(node)+".img")
}

func (s *diskStore) dataDir() string { return s.nodes.Nodes[0].Dir }

// startOnDisk uses a plain folder if there are no loop devices.
func (s *diskStore) startOnDisk(ctx context.Context, arguments ...string) error {
	if err := s.open(ctx, append(arguments, noLoadSplits)...); err != nil {
		return err
	}
	if _, s.noDevice = s.mountDisk(ctx, 0); s.noDevice != nil {
		if !errors.Is(s.noDevice, server.ErrNoDisk) {
			return s.noDevice
		}
		s.lab.progress.print("%v", s.noDevice)
	}
	defer s.stopWatchers()
	return s.run(ctx)
}

// createTables creates the tables of a data set, each with a GSI.
func (e *endpoints) createTables(ctx context.Context, set *dataset.Set, streamAndPITR bool) error {
	members := `,"BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"S"},
			{"AttributeName":"gpk","AttributeType":"S"},{"AttributeName":"gsk","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}],
		"GlobalSecondaryIndexes":[{"IndexName":"gsi","Projection":{"ProjectionType":"ALL"},
			"KeySchema":[{"AttributeName":"gpk","KeyType":"HASH"},{"AttributeName":"gsk","KeyType":"RANGE"}]}]`
	if streamAndPITR {
		members += `,"StreamSpecification":{"StreamEnabled":true,"StreamViewType":"NEW_AND_OLD_IMAGES"}`
	}
	for _, t := range set.Tables {
		err := e.callOn(ctx, t.Name, "CreateTable", members)
		if err == nil {
			err = e.awaitTable(ctx, t.Name)
		}
		if err == nil && t.TTL {
			err = e.callOn(ctx, t.Name, "UpdateTimeToLive", `,"TimeToLiveSpecification":{"AttributeName":"ttl","Enabled":true}`)
		}
		if err == nil && streamAndPITR {
			err = e.callOn(ctx, t.Name, "UpdateContinuousBackups", `,"PointInTimeRecoverySpecification":{"PointInTimeRecoveryEnabled":true}`)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *diskStore) measureLoad(ctx context.Context) (err error) {
	var arguments []string
	if s.kind == streamCase {
		if arguments, err = s.lab.storeArguments(); err != nil { // not on the node's device
			return err
		}
	}
	if err := s.startOnDisk(ctx, arguments...); err != nil {
		return err
	}
	if err := s.createTables(ctx, s.set, s.kind == streamCase); err != nil {
		return err
	}
	written := func() (int64, error) {
		if s.noDevice != nil {
			return 0, nil
		}
		return deviceBytesWritten(s.dataDir())
	}
	before, err := written()
	if err != nil {
		return err
	}
	c, began, cpu := &s.cost, time.Now(), exactCPU(s.processes...)
	stop := sampleUntilStopped(ctx, func() error {
		size, err := allocatedBytes(s.dataDir())
		c.Peak = max(c.Peak, size.state)
		return err
	})
	if err = s.writeSet(ctx); err == nil {
		c.Elapsed = time.Since(began)
		c.AtRest, err = s.awaitRest(ctx)
	}
	if err := errors.Join(err, stop()); err != nil {
		return err
	}
	c.CPU = exactCPU(s.processes...) - cpu
	size, sizeErr := allocatedBytes(s.dataDir())
	after, err := written()
	c.Settled, c.Written = size.state, after-before
	return errors.Join(sizeErr, err)
}

// sampleUntilStopped calls sample four times a second until it fails, and once more at the end.
func sampleUntilStopped(ctx context.Context, sample func() error) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		var err error
		for running := true; running && err == nil; err = sample() {
			running = loop.Sleep(ctx, 250*time.Millisecond)
		}
		ended <- err
	}()
	return func() error {
		cancel()
		return <-ended
	}
}

// writeSet loads all items, and then overwrites half of them in random order.
func (s *diskStore) writeSet(ctx context.Context) error {
	var sent, replaced atomic.Int64
	for version, batches := range []int{s.set.Batches(), s.set.Batches() / 2} {
		if err := s.inParallel(ctx, diskWriters, batches, func(ctx context.Context, c *wire.Client, batch int) error {
			s.lab.progress.tick("%s, %s: write version %d, batch %d of %d", s.kind, s.name, version, batch, batches)
			t, first := s.set.Batch(batch)
			return writeBatch(ctx, c, t.Name, first, first+dataset.BatchItems, putRequests(func(n int) string {
				if version > 0 {
					n = s.set.Shuffle(t, n)
					replaced.Add(int64(s.set.Item(t, n, 0).Size))
				}
				item := s.set.Item(t, n, version)
				sent.Add(int64(item.Size))
				return string(item.JSON)
			}))
		}); err != nil {
			return err
		}
	}
	s.cost.Sent, s.cost.Live = sent.Load(), sent.Load()-replaced.Load()
	return nil
}

// awaitRest waits until the nodes have written and freed next to nothing for restTime. It gives up after -idle.
func (r *reference) awaitRest(ctx context.Context) (atRest bool, _ error) {
	const slack = 1 << 20
	var written, state int64
	began, since := time.Now(), time.Now()
	for time.Since(began) < cmp.Or(r.lab.settings.idle, diskIdleTime) && loop.Sleep(ctx, time.Second) {
		nowWritten, nowState := bytesWritten(r.processes), int64(0)
		for _, n := range r.nodes.Nodes {
			size, err := allocatedBytes(n.Dir)
			if err := errors.Join(err, n.Process().Ended()); err != nil {
				return false, err
			}
			nowState += size.state
		}
		if nowWritten > written+slack || nowState < state-slack {
			written, state, since = nowWritten, nowState, time.Now()
		}
		if time.Since(since) >= restTime {
			return true, nil
		}
		r.lab.progress.tick("%s: wait for rest, with a store of %.0f MiB", r.name, mebibytes(nowState))
	}
	return false, ctx.Err()
}

// againstEarlier judges the first value by a bound of its own, and shows the second, if there is one.
func (l *lab) againstEarlier(name string, values []float64, earlier string, bound judge.Target) judge.Row {
	row := l.valueRow(name, "bytes/byte", values[0], bound)
	if len(values) > 1 {
		row = row.With("%s: %.2f, ratio %.2f", earlier, values[1], values[0]/values[1])
	}
	return row
}

func (l *lab) reportStores(kind string, stores []*diskStore) {
	var settled, peak, written, cpu []float64
	for _, s := range stores {
		c := s.cost
		settled, peak = append(settled, float64(c.Settled)/float64(c.Live)), append(peak, float64(c.Peak)/float64(c.Live))
		written, cpu = append(written, float64(c.Written)/float64(c.Sent)), append(cpu, c.CPU.Seconds())
	}
	ours, earlier := stores[0].cost, stores[len(stores)-1].name
	report := func(row judge.Row) {
		for _, s := range stores {
			if !s.cost.AtRest {
				row = unjudged(row, s.name+" did not come to rest; raise -idle")
			}
		}
		l.report(row)
	}
	spaceBound := map[string]judge.Target{plainCase: judge.AtMost(0.95), streamCase: judge.AtMost(1.8)}[kind]
	writeBound := map[string]judge.Target{plainCase: judge.AtMost(9), streamCase: judge.AtMost(14)}[kind]
	space := l.againstEarlier(kind+": settled space", settled, earlier, spaceBound)
	if kind == incompressibleCase {
		space = judge.Beside(l.goal, space.Name, space.Unit, settled[:1], earlier, settled[1:], judge.AtMost(1))
	}
	report(space.With("%.0f MB of items", float64(ours.Live)/megabyte))
	report(l.againstEarlier(kind+": peak space", peak, earlier, judge.Target{}))
	if name := kind + ": written at the device"; ours.Written > 0 {
		report(l.againstEarlier(name, written, earlier, writeBound))
	} else {
		l.report(judge.Row{Goal: l.goal, Name: name, Note: fmt.Sprint("not measured: ", server.ErrNoDisk)})
	}
	report(judge.Beside(l.goal, kind+": CPU time of the writes", "s", cpu[:1], earlier, cpu[1:], judge.AtMost(1.1)).
		With("the writes took %v", ours.Elapsed.Round(time.Second)))
}
