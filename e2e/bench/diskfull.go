package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/dataset"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// disk-full: three nodes of the reference deployment on file systems that are 90% full, under overwrites,
// while one node is replaced.

const (
	fullShare = 0.9
	// These are the sizing guide's allowances for garbage: its margins for items in SSTables and in the value log,
	// and its fixed part.
	smallItemMargin, largeItemMargin, fixedGarbage = 1.5, 2.5, 320 << 20
	// replacementRate is the bytes per second that are overwritten while a node is replaced, which is twice the rate
	// of the guide's example. A snapshot keeps the old versions, and at full speed those are most of the table.
	replacementRate = 1 << 20
)

// The cases are sizes of items. The largest are in the value log.
var (
	fullDiskCases = []string{"1kb", "10kb", "40kb"}
	fullDiskPads  = map[string]int{"10kb": 9000, "40kb": 39_000}
)

func durationOfFullDisks(l *lab) time.Duration {
	cases, _ := chooseCases(l.settings, fullDiskCases)
	return time.Duration(len(cases)) * (2*time.Minute + time.Duration(l.dataBytes()/(3*megabyte))*time.Second)
}

type fullRun struct {
	*reference
	// pad is how many random letters each order gets.
	pad int
	// versions has each item's last acknowledged version. Writer n owns the items that are n modulo diskWriters.
	versions    []int
	overwritten atomic.Int64
	replacing   atomic.Bool
	// ballast is in bytes, for each node.
	ballast [3]int64

	mu struct {
		sync.Mutex
		disks [3]*server.Disk
		// These are the highest values of any node: the store, the store with the WAL, and the used share of its disk.
		state, total int64
		share        float64
		refused      int
		firstRefusal error
	}
}

func measureFullDisks(ctx context.Context, l *lab) error {
	return l.eachCase(ctx, fullDiskCases, func(name string) error { return l.measureFullDisksWith(ctx, name) })
}

func (l *lab) measureFullDisksWith(ctx context.Context, name string) (err error) {
	pad := fullDiskPads[name]
	items := collectionItems * max(batchItems, int(l.dataBytes())/(referenceItemBytes+pad)/collectionItems)
	r := &fullRun{reference: l.reference(3, items), pad: pad, versions: make([]int, items)}
	r.name = name
	if r.dir, err = l.newDir("full"); err != nil {
		return err
	}
	if err := r.startLoaded(ctx); errors.Is(err, server.ErrNoDisk) {
		l.report(judge.Row{Goal: l.goal, Name: name + ": disks at 90%", Note: fmt.Sprint("not measured: ", err)})
		return nil
	} else if err != nil {
		return err
	}
	atRest, err := r.awaitRest(ctx)
	if err := errors.Join(err, r.sample()); err != nil {
		return err
	}
	settled, wal := r.mu.state, r.mu.total-r.mu.state
	for i, d := range r.mu.disks {
		used, size, err := d.Space()
		r.ballast[i] = max(0, int64(fullShare*float64(size))-used)
		if err := errors.Join(err, d.AddBallast(ctx, r.ballast[i])); err != nil {
			return err
		}
	}
	stop, began := sampleUntilStopped(ctx, r.sample), time.Now()
	replacement, err := r.overwriteAndReplace(ctx)
	err = errors.Join(err, stop())

	refused := l.valueRow(name+": refused or failed writes", "batches", float64(r.mu.refused), judge.AtMost(0)).
		With("%d overwrites of %d items in %v; the replacement took %v, at 1 MiB/s of overwrites", r.overwritten.Load(), items, time.Since(began).Round(time.Second), replacement.Round(time.Second))
	margin := smallItemMargin
	if name == "40kb" {
		margin = largeItemMargin
	}
	peak := l.ratioRow(name+": peak of the store", "MiB", mebibytes(r.mu.state), "settled store", mebibytes(settled), judge.AtMost(margin+fixedGarbage/float64(settled)))
	if !atRest {
		peak = unjudged(peak, "the store had not come to rest; raise -idle")
	}
	l.report(refused)
	l.report(peak)
	l.report(l.ratioRow(name+": peak of the store and the WAL", "MiB", mebibytes(r.mu.total), "settled store and WAL", mebibytes(settled+wal), judge.Target{}))
	l.report(l.valueRow(name+": peak use of a disk", "%", 100*r.mu.share, judge.Target{}).With("%d GB, of which %.1f GB are ballast", l.settings.diskGB, float64(r.ballast[0])/1e9))
	if err != nil {
		return errors.Join(err, r.mu.firstRefusal)
	}
	return errors.Join(r.check(ctx), r.mu.firstRefusal)
}

func (r *fullRun) item(i, version int) string {
	order := r.reference.item(i, version)
	if r.pad == 0 {
		return order
	}
	return `{"pad":{"S":"` + dataset.Letters(uint64(version*r.items+i), r.pad) + `"},` + order[1:]
}

func (r *fullRun) startLoaded(ctx context.Context) (err error) {
	if err := errors.Join(server.RequireSpace(r.dir, 3*3*r.lab.dataBytes()), r.open(ctx)); err != nil {
		return err
	}
	for i := range r.mu.disks {
		if r.mu.disks[i], err = r.mountDisk(ctx, i); err != nil {
			return err
		}
	}
	if err := r.run(ctx); err != nil {
		return err
	}
	if err := r.createOrders(ctx); err != nil {
		return err
	}
	return r.fill(ctx, r.lab, r.items, func(i int) string { return r.item(i, 0) })
}

func (r *fullRun) sample() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, d := range r.mu.disks {
		s, sizeErr := allocatedBytes(r.nodes.Nodes[i].Dir)
		used, size, err := d.Space()
		if err := errors.Join(sizeErr, err); err != nil {
			return err
		}
		r.mu.state, r.mu.total, r.mu.share = max(r.mu.state, s.state), max(r.mu.total, s.total()), max(r.mu.share, float64(used)/float64(size))
	}
	return nil
}

// overwriteAndReplace writes as many items as the table has, and for at least -duration. After a third of the items
// it replaces a node, and the writes go on until that has caught up.
func (r *fullRun) overwriteAndReplace(ctx context.Context) (replacement time.Duration, _ error) {
	var done atomic.Bool
	all, ctx := errgroup.WithContext(ctx)
	for n := range diskWriters {
		all.Go(func() error { return r.overwriteUntil(ctx, n, &done) })
	}
	await := func(items int, end time.Time) {
		for (r.overwritten.Load() < int64(items) || time.Now().Before(end)) && loop.Sleep(ctx, 100*time.Millisecond) {
			r.lab.progress.tick("%d overwrites of %d items", r.overwritten.Load(), r.items)
		}
	}
	all.Go(func() error {
		defer done.Store(true)
		end := time.Now().Add(r.lab.settings.duration)
		await(r.items/3, time.Time{})
		began := time.Now()
		r.replacing.Store(true)
		if err := r.replaceLastNode(ctx); err != nil {
			return fmt.Errorf("replace a node: %w", err)
		}
		r.replacing.Store(false)
		replacement = time.Since(began)
		await(r.items, end)
		return nil
	})
	err := all.Wait()
	return replacement, err
}

// overwriteUntil counts each refusal, and then retries so that the versions are known.
func (r *fullRun) overwriteUntil(ctx context.Context, writer int, done *atomic.Bool) error {
	c, err := r.wire(writer % 2) // the last node goes away
	if err != nil {
		return err
	}
	defer c.Close()
	for !done.Load() {
		var batch []int
		for len(batch) < batchItems {
			if i := rand.IntN(r.items/diskWriters)*diskWriters + writer; !slices.Contains(batch, i) {
				batch = append(batch, i)
				r.versions[i]++
			}
		}
		body := batchBody(table, 0, len(batch), putRequests(func(k int) string { return r.item(batch[k], r.versions[batch[k]]) }))
		began := time.Now()
		if err := retry(ctx, func() error {
			err := sendBatch(ctx, c, body)
			if err != nil && ctx.Err() == nil {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.mu.refused, r.mu.firstRefusal = r.mu.refused+1, cmp.Or(r.mu.firstRefusal, fmt.Errorf("a write was refused: %w", err))
			}
			return err
		}); err != nil {
			return err
		}
		if r.overwritten.Add(batchItems); r.replacing.Load() {
			loop.Sleep(ctx, time.Duration(diskWriters*len(body))*time.Second/replacementRate-time.Since(began))
		}
	}
	return nil
}

// replaceLastNode gives a node a new file system with the same ballast, and waits until it has caught up.
func (r *fullRun) replaceLastNode(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	r.lab.progress.print("replace %s", server.NodeID(2))
	last := r.lastNode()
	if err := last.Stop(ctx); err != nil {
		return err
	}
	if err := r.replaceDisk(ctx, 2); err != nil {
		return err
	}
	r.lab.keepRegion(last) // so that it ends before its new disk is unmounted
	if err := r.launch(ctx, last); err != nil {
		return err
	}
	return r.awaitCaughtUp(ctx)
}

func (r *fullRun) replaceDisk(ctx context.Context, node int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := errors.Join(r.mu.disks[node].Close(), os.Remove(r.diskImage(node))); err != nil {
		return err
	}
	d, err := r.mountDisk(ctx, node)
	if err != nil {
		return err
	}
	r.mu.disks[node] = d
	return d.AddBallast(ctx, r.ballast[node])
}

// check reads each item's version at the leader, and then has the nodes compare their copies.
func (r *fullRun) check(ctx context.Context) error {
	r.lab.progress.say("read all items, and verify the copies")
	c, err := r.wire(0)
	if err != nil {
		return err
	}
	defer c.Close()
	found := make([]int, r.items)
	for start := ""; ; {
		var page struct {
			Items []struct {
				OrderNumber, Version struct {
					N int `json:",string"`
				}
			}
			LastEvaluatedKey json.RawMessage
		}
		response, err := c.Call(ctx, "Scan", fmt.Appendf(nil, `{"TableName":%q,"ConsistentRead":true,"ProjectionExpression":"orderNumber, version"%s}`, table, start))
		if err != nil {
			return err
		}
		if err := json.Unmarshal(response, &page); err != nil {
			return err
		}
		for _, item := range page.Items {
			if i := item.OrderNumber.N; i < 0 || i >= r.items || found[i] != 0 {
				return fmt.Errorf("the Scan has returned an unknown or repeated item, %d", i)
			}
			found[item.OrderNumber.N] = item.Version.N
		}
		if start = `,"ExclusiveStartKey":` + string(page.LastEvaluatedKey); page.LastEvaluatedKey == nil {
			break
		}
	}
	wrong := 0
	for i, version := range r.versions {
		if found[i] != version+1 {
			wrong++
		}
	}
	r.lab.report(r.lab.valueRow(r.name+": missing, or not the last acknowledged version", "items", float64(wrong), judge.AtMost(0)))
	if wrong > 0 {
		return fmt.Errorf("%d items are wrong", wrong)
	}
	return r.deployment.Command(ctx, "verify")
}
