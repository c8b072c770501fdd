package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// The cases reads and uncached of disk, on the settled stores of the case plain.

// diskReaders are few, because the nodes have one core or less beside them.
const diskReaders = 4

var diskReads = []string{"GetItem", "Query", "GSI Query", "Scan", "filtered Scan"}

// readers return clients that draw uniformly from all items.
func (s *diskStore) readers(read string) func(int) (load.Client, error) {
	return s.callers(func(c *caller) (string, func([]byte) error) {
		t, first := s.set.Batch(c.random.IntN(s.set.Batches()))
		item := s.set.Item(t, first+c.random.IntN(dataset.BatchItems), 0)
		const key, query = `{"pk":{"S":"%s"},"sk":{"S":"%s"}}`, `"Limit":25,"KeyConditionExpression":"%s = :k","ExpressionAttributeValues":{":k":{"S":"%s"}}}`
		fmt.Fprintf(&c.body, `{"TableName":%q,`, t.Name)
		switch read {
		case "GetItem":
			fmt.Fprintf(&c.body, `"Key":`+key+`}`, item.PK, item.SK)
			return read, hasItem
		case "Query":
			fmt.Fprintf(&c.body, query, "pk", item.PK)
			return "Query", hasItems
		case "GSI Query":
			fmt.Fprintf(&c.body, `"IndexName":"gsi",`+query, "gpk", item.IndexPK)
			return "Query", hasItems
		case "filtered Scan":
			c.body.WriteString(`"FilterExpression":"#s = :s","ExpressionAttributeNames":{"#s":"status"},"ExpressionAttributeValues":{":s":{"S":"NONE"}},`)
		}
		fmt.Fprintf(&c.body, `"Limit":500,"ExclusiveStartKey":`+key+`}`, item.PK, item.SK)
		return "Scan", anything
	})
}

func hasItems(response []byte) error {
	p, err := parsePage(response)
	if err == nil && p.count == 0 {
		return errors.New("a Query has found nothing")
	}
	return err
}

func (s *diskStore) read(ctx context.Context, read string, warmUp, d time.Duration) (load.Sample, error) {
	defer s.profile(ctx, read, d)()
	o := load.Options{Clients: diskReaders, WarmUp: warmUp, Duration: d, CPU: func() time.Duration { return exactCPU(s.processes...) }}
	return load.Run(ctx, o, s.readers(read))
}

// startReadable starts the plain stores, after Queries have made them merge level 0.
func (l *lab) startReadable(ctx context.Context, builds []build) ([]*diskStore, error) {
	stores, err := l.loadStores(ctx, plainCase, builds)
	if err != nil {
		return nil, err
	}
	for _, s := range stores {
		if err := s.startOnDisk(ctx); err != nil {
			return nil, err
		}
		if err := s.cache(); err != nil {
			return nil, err
		}
		if _, err := s.read(ctx, "GSI Query", 0, 3*l.warmUp+time.Second); err != nil {
			return nil, err
		}
	}
	// A store may compact after a restart, which would count as the cost of reads.
	var all errgroup.Group
	for _, s := range stores {
		all.Go(func() error {
			atRest, err := s.awaitRest(ctx)
			s.cost.AtRest = atRest
			return errors.Join(err, s.cache())
		})
	}
	return stores, all.Wait()
}

// alternateStores measures the stores in turn. Without an earlier release, its samples are empty.
func (l *lab) alternateStores(ctx context.Context, what string, stores []*diskStore, measure func(*diskStore) (load.Sample, error)) (ours, theirs roundSamples, _ error) {
	var systems []system
	byName := map[string]*diskStore{}
	for _, s := range stores {
		byName[s.name], systems = s, append(systems, system{name: s.name, settle: context.Cause})
	}
	taken, err := l.alternate(ctx, what, systems, func(s system) (load.Sample, error) { return measure(byName[s.name]) })
	taken = append(taken, roundSamples{}, roundSamples{})
	return taken[0], taken[1], err
}

func (l *lab) reportReads(row judge.Row, stores []*diskStore) {
	for _, s := range stores {
		if !s.cost.AtRest {
			row = unjudged(row, s.name+" did not come to rest; raise -idle")
		}
	}
	l.report(row)
}

func (l *lab) measureCachedReads(ctx context.Context, builds []build) error {
	stores, err := l.startReadable(ctx, builds)
	if err != nil {
		return err
	}
	for _, read := range diskReads {
		ours, theirs, err := l.alternateStores(ctx, read, stores, func(s *diskStore) (load.Sample, error) {
			return s.read(ctx, read, 200*time.Millisecond, cmp.Or(l.settings.duration, 2*time.Second))
		})
		if err != nil {
			return err
		}
		l.reportReads(l.compare("cached "+read+": CPU per request", "µs", ours, theirs, series.serverCPU, judge.AtMost(1.15)), stores)
	}
	return nil
}

// measureUncachedReads gives each node a page cache of half of the items' logical size.
func (l *lab) measureUncachedReads(ctx context.Context, builds []build) error {
	const name = "GetItem on twice the page cache"
	stores, err := l.startReadable(ctx, builds)
	if err != nil {
		return err
	}
	cacheBytes := stores[0].cost.Live / 2
	for _, s := range stores {
		limit, err := s.nodes.Nodes[0].Process().LimitPageCache(cacheBytes)
		if err == nil {
			l.keep(limit)
		}
		if err := cmp.Or(s.noDevice, err); err != nil {
			l.report(judge.Row{Goal: l.goal, Name: name, Note: fmt.Sprint("not measured: it needs a loop device and a memory cgroup: ", err)})
			return nil
		}
		if err := s.fillCache(ctx, limit, cacheBytes); err != nil {
			return err
		}
	}
	reads, kib := map[string][]float64{}, map[string][]float64{}
	ours, theirs, err := l.alternateStores(ctx, name, stores, func(s *diskStore) (load.Sample, error) {
		readsBefore, bytesBefore, errBefore := deviceReads(s.dataDir())
		began := time.Now()
		sample, err := s.read(ctx, "GetItem", 0, l.duration)
		requests := sample.PerSecond * time.Since(began).Seconds()
		readsAfter, bytesAfter, errAfter := deviceReads(s.dataDir())
		reads[s.name] = append(reads[s.name], float64(readsAfter-readsBefore)/requests)
		kib[s.name] = append(kib[s.name], float64(bytesAfter-bytesBefore)/1024/requests)
		return sample, errors.Join(errBefore, err, errAfter)
	})
	if err != nil {
		return err
	}
	for i, values := range []map[string][]float64{reads, kib} {
		row := judge.Beside(l.goal, name+": from disk", []string{"reads", "KiB"}[i], values[ours.name], theirs.name, values[theirs.name], judge.Target{})
		l.reportReads(unlessFailed(row.With("%.0f MB of page cache", float64(cacheBytes)/megabyte), ours, theirs), stores)
	}
	return nil
}

// fillCache evicts the store, and reads until the limited cache is full or has stopped growing.
func (s *diskStore) fillCache(ctx context.Context, limit *server.CacheLimit, bytes int64) error {
	if err := evict(s.dataDir(), s.processes...); err != nil {
		return err
	}
	for before := int64(-1); ; {
		_, readErr := s.read(ctx, "GetItem", 0, 2*time.Second)
		cached, err := limit.Cached()
		if err := errors.Join(readErr, err); err != nil || cached >= bytes*97/100 || cached <= before {
			return err
		}
		s.lab.progress.tick("%s: %.0f of %.0f MiB are cached", s.name, mebibytes(cached), mebibytes(bytes))
		before = cached
	}
}
