package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// reference-reads: the CPU time of loading and of uniform reads on one node, against an unencrypted
// store and against a tenth of the items.

const (
	referenceReaders = 8
	// minUncachedKiB is half a page per request. With less, most requests did not reach the disk.
	minUncachedKiB = 2
)

func measureReferenceReads(ctx context.Context, l *lab) error {
	fewer, items := l.referenceSizes()
	large, small := l.reference(1, items), l.reference(1, fewer)
	plain := large.unencrypted()
	all := []*reference{small, large, plain}
	if err := l.loadReferences(ctx, all...); err != nil {
		return err
	}
	row := l.ratioRow("CPU per loaded item", "µs", large.loaded.microsPerItem(), plain.name, plain.loaded.microsPerItem(), judge.AtMost(1.25))
	if !slices.Equal(large.loaded.Binaries, plain.loaded.Binaries) {
		row = unjudged(row, "different binaries loaded the two stores")
	}
	l.report(row.With("%v", large.loaded))
	for _, r := range all {
		if err := r.start(ctx); err != nil {
			return err
		}
		if err := r.warmUp(ctx); err != nil {
			return err
		}
	}
	for _, cached := range []bool{true, false} {
		for _, read := range []string{"GetItem", "Query", "GSI-Query"} {
			if err := l.compareReads(ctx, read, cached, large, plain, small); err != nil {
				return err
			}
		}
	}
	for _, r := range all {
		r.reportMemory(ctx, "reads")
	}
	return nil
}

// warmUp sends the Queries that make a store merge level 0. A load leaves up to 16 SSTables there by chance,
// which would decide the comparison.
func (r *reference) warmUp(ctx context.Context) error {
	for range 3 {
		if _, _, err := r.readCached(ctx, "GSI-Query"); err != nil {
			return err
		}
	}
	return r.settle(ctx)
}

func (l *lab) compareReads(ctx context.Context, read string, cached bool, large, plain, small *reference) error {
	name, measure, sizeTarget := "uncached-"+read, (*reference).readUncached, judge.AtMost(1.5)
	if cached {
		name, measure, sizeTarget = "cached-"+read, (*reference).readCached, judge.Target{}
	}
	var systems []system
	byName, diskKiB := map[string]*reference{}, map[string][]float64{}
	for _, r := range []*reference{large, plain, small} {
		byName[r.name], systems = r, append(systems, system{name: r.name, settle: context.Cause})
	}
	taken, err := l.alternate(ctx, name, systems, func(s system) (load.Sample, error) {
		sample, bytes, err := measure(byName[s.name], ctx, read)
		diskKiB[s.name] = append(diskKiB[s.name], bytes/1024)
		return sample, err
	})
	if err != nil {
		return err
	}
	for i, target := range []judge.Target{judge.AtMost(1.25), sizeTarget} {
		ours, theirs := diskKiB[large.name], diskKiB[taken[i+1].name]
		row := l.compare(name+": CPU per request", "µs", taken[0], taken[i+1], series.serverCPU, target).
			With("KiB read from disk per request %.1f against %.1f", ours, theirs)
		if !cached && min(slices.Min(ours), slices.Min(theirs)) < minUncachedKiB {
			row = unjudged(row, "too few reads reached the disk; use more -items")
		}
		l.report(row)
	}
	return nil
}

// readers returns clients that read uniformly drawn keys.
func (r *reference) readers(read string) func(int) (load.Client, error) {
	return r.callers(func(c *caller) (string, func([]byte) error) {
		i, want := c.random.IntN(r.items), 1
		switch read {
		case "GetItem":
			return r.get(c, i)
		case "Query":
			fmt.Fprintf(&c.body, "{%s}", queryMembers(false, r.partitionKey(i)))
			want = collectionItems
		default:
			fmt.Fprintf(&c.body, "{%s}", queryMembers(true, scatteredKey(i)))
		}
		return "Query", func(response []byte) error {
			p, err := parsePage(response)
			return errors.Join(err, exactly(p.count, want))
		}
	})
}

// queryMembers selects one partition key of the table or of its GSI.
func queryMembers(index bool, key string) string {
	source := `"ConsistentRead":true,"KeyConditionExpression":"pk = :k"`
	if index {
		source = `"IndexName":"by-g","KeyConditionExpression":"g = :k"`
	}
	return fmt.Sprintf(`"TableName":%q,%s,"ExpressionAttributeValues":{":k":{"S":%q}}`, table, source, key)
}

// closedLoop measures clients for the lab's duration.
func (r *reference) closedLoop(ctx context.Context, name string, open func(int) (load.Client, error)) (load.Sample, error) {
	o := processorOf(r.processes)
	o.Clients, o.WarmUp, o.Duration = referenceReaders, r.lab.warmUp, r.lab.duration
	defer r.profile(ctx, name, o.WarmUp+o.Duration)()
	s, err := load.Run(ctx, o, open)
	if err == nil && s.PerSecond == 0 {
		err = errors.Join(fmt.Errorf("no request succeeded within %v", o.Duration), s.First)
	}
	return s, err
}

// cache reads the stores into the page cache.
func (r *reference) cache() error {
	err := fs.ErrNotExist
	for try := 0; try < 3 && errors.Is(err, fs.ErrNotExist); try++ { // a compaction may delete a file
		err = readIntoCache(r.dir, ".sst")
	}
	return err
}

// readCached also returns the bytes per request that came from disk nevertheless.
func (r *reference) readCached(ctx context.Context, read string) (load.Sample, float64, error) {
	if err := r.cache(); err != nil {
		return load.Sample{}, 0, err
	}
	before := bytesRead(r.processes)
	s, err := r.closedLoop(ctx, "cached-"+read, r.readers(read))
	return s, float64(bytesRead(r.processes)-before) / (s.PerSecond * (r.lab.warmUp + r.lab.duration).Seconds()), err
}

// readUncached evicts the store each time that every client has sent one request, because readahead
// would cache a small store within a second. The time of the evictions is not counted.
func (r *reference) readUncached(ctx context.Context, read string) (_ load.Sample, diskBytes float64, _ error) {
	var clients []load.Client
	for n := range referenceReaders {
		c, err := r.readers(read)(n)
		if err != nil {
			return load.Sample{}, 0, err
		}
		defer c.Close()
		if err := c.Do(ctx); err != nil { // the TLS handshake
			return load.Sample{}, 0, err
		}
		clients = append(clients, c)
	}
	if err := evict(r.dir, r.processes...); err != nil {
		return load.Sample{}, 0, err
	}
	defer r.profile(ctx, "uncached-"+read, r.lab.duration)()
	var cpu, elapsed time.Duration
	latencies, requests := newRecorder(), 0.0
	for end := time.Now().Add(r.lab.duration); time.Now().Before(end); requests += referenceReaders {
		readBefore, cpuBefore, began := bytesRead(r.processes), exactCPU(r.processes...), time.Now()
		var all errgroup.Group
		for _, c := range clients {
			all.Go(func() error {
				err := c.Do(ctx)
				latencies.record(time.Since(began), err)
				return err
			})
		}
		err := all.Wait()
		cpu, elapsed = cpu+exactCPU(r.processes...)-cpuBefore, elapsed+time.Since(began)
		diskBytes += float64(bytesRead(r.processes) - readBefore)
		if err := errors.Join(err, evict(r.dir, r.processes...)); err != nil {
			return load.Sample{}, 0, err
		}
	}
	s := latencies.sample()
	s.PerSecond, s.ServerCPU = requests/elapsed.Seconds(), float64(cpu.Microseconds())/requests
	return s, diskBytes / requests, nil
}

func exactly(got, want int) error {
	if got != want {
		return fmt.Errorf("%d items were found of %d", got, want)
	}
	return nil
}
