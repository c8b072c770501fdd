package integration

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

// backUp fills the table "orders" and returns its backup.
func backUp(t *testing.T, d *processtest.Deployment, items, size int) archiver.Point {
	n := d.At("eu")
	n.CreateTable("orders")
	all := make([]processtest.Item, items)
	for i := range all {
		value := make([]byte, size)
		rand.Read(value[:min(size, 2000)]) // blocks of items stay the largest objects
		all[i] = processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "v": &types.AttributeValueMemberB{Value: value}}
	}
	n.Put("orders", all...)
	b, err := n.Backups().Create(t.Context(), "orders", "nightly")
	must.Succeed(t, err)
	var p archiver.Point
	d.Await("the backup", func() bool {
		p, err = n.Backups().ResolveBackup(t.Context(), archiver.Ref{Region: "eu", Table: "orders", ID: b.ID})
		return err == nil
	})
	return p
}

func startRestoreJob(t *testing.T, n *processtest.Node, p archiver.Point, name string) (*catalog.Table, error) {
	table := p.Table
	table.Name = name
	return n.Restores().Start(t.Context(), restore.Request{Point: p, Table: table})
}

func awaitRestoreJob(t *testing.T, n *processtest.Node, table *catalog.Table) *job.Job {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	j, err := n.Env().Jobs.Wait(ctx, table.Loading.Job)
	must.Succeed(t, err)
	return j
}

// largestObject returns the key of a block of items.
func largestObject(t *testing.T, d *processtest.Deployment) string {
	var largest objstore.Object
	for o, err := range objstore.All(t.Context(), d.Store, objstore.ArchivePrefix+"data/") {
		if must.Succeed(t, err); o.Size > largest.Size {
			largest = o
		}
	}
	return largest.Key
}

func TestResumesAfterEveryNodeRestarts(t *testing.T) {
	const items = 60
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 4, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		p := backUp(t, d, items, 350<<10)
		blocked := largestObject(t, d)
		d.Store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
			if key == blocked {
				return errors.New("connection reset")
			}
			return nil
		})
		table, err := startRestoreJob(t, d.At("eu"), p, "restored")
		must.Succeed(t, err)
		d.Await("a checkpoint", func() bool {
			j, err := d.At("eu").Env().Jobs.Get(t.Context(), table.Loading.Job)
			return err == nil && j.Progress.Items > 0
		})
		if d.At("eu").Record("restored").Loading == nil {
			t.Fatal("the restore ended before the restart")
		}
		d.Stop(d.NodesOf("eu")...)
		d.Store.SetFault(nil)
		d.Start(d.NodesOf("eu")...)
		if j := awaitRestoreJob(t, d.At("eu"), table); j.State != job.Succeeded || j.Progress.Items != items {
			t.Fatalf("job: %+v", j)
		}
		d.At("eu").AwaitActive("restored")
		if got := len(d.At("eu").Scan("restored")); got != items {
			t.Errorf("got %d items, want %d", got, items)
		}
	})
}

func TestMissingObjectLeavesNoTable(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		p, n := backUp(t, d, 100, 100), d.At("eu")
		lost := largestObject(t, d)
		must.Succeed(t, d.Store.Delete(t.Context(), lost))
		table, err := startRestoreJob(t, n, p, "restored")
		must.Succeed(t, err)
		if j := awaitRestoreJob(t, n, table); j.State != job.Failed || !strings.Contains(j.Error, strings.TrimPrefix(lost, objstore.ArchivePrefix)) {
			t.Errorf("the job does not name %s: %+v", lost, j)
		}
		d.Await("the table's deletion", func() bool { return n.Record("restored") == nil })
	})
}

func TestCancelAndRefusals(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		p, n := backUp(t, d, 10, 10), d.At("eu")
		if _, err := startRestoreJob(t, n, p, "orders"); storage.KindOf(err) != storage.ResourceInUse {
			t.Errorf("restore over an existing table: %v", err)
		}
		var down atomic.Bool
		down.Store(true)
		d.Store.SetFault(func(context.Context, objstore.Op, string) error {
			if down.Load() {
				return errors.New("connection refused")
			}
			return nil
		})
		first, err := startRestoreJob(t, n, p, "first")
		must.Succeed(t, err)
		if _, err := startRestoreJob(t, n, p, "second"); !errors.Is(err, archiver.ErrInUse) || n.Record("second") != nil {
			t.Errorf("concurrent restore of a backup: %v, table %v", err, n.Record("second"))
		}
		must.Succeed(t, n.Env().Jobs.Cancel(t.Context(), first.Loading.Job))
		d.Await("the table's deletion", func() bool { return n.Record("first") == nil })

		second, err := startRestoreJob(t, n, p, "second")
		must.Succeed(t, err)
		time.Sleep(3 * time.Minute) // a table with a job is no orphan
		down.Store(false)
		if j := awaitRestoreJob(t, n, second); j.State != job.Succeeded || len(n.Scan("second")) != 10 {
			t.Errorf("restore after the outage: %+v", j)
		}
	})
}

func TestResumesInsideATask(t *testing.T) {
	const items = 40
	processtest.Run(t, processtest.Options{Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		backUp(t, d, items, 350<<10)
		_, err := n.Backups().EnablePITR(t.Context(), "orders", 1)
		must.Succeed(t, err)
		// A plan does not divide a partition whose changes outweigh its snapshot.
		for i, it := range slices.Repeat(n.Scan("orders")[:items/2], 3) {
			it["version"] = processtest.S(fmt.Sprint(i))
			n.Put("orders", it)
		}
		time.Sleep(30 * time.Second)
		p, err := n.Backups().ResolveTime(t.Context(), "eu", "orders", time.Time{})
		must.Succeed(t, err)

		// Each item is a third of a chunk, so the snapshot has 14 chunks and a step reads 8.
		var chunks, failed atomic.Int64
		d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			isChunk := op == objstore.OpGet && strings.Contains(key, "/snapshots/") && path.Ext(key) == ""
			if isChunk && chunks.Add(1) == 12 {
				failed.Add(1)
				return objstore.ErrReplaced // fails the step: the store does not retry it
			}
			return nil
		})
		table, err := startRestoreJob(t, n, p, "restored")
		must.Succeed(t, err)
		j := awaitRestoreJob(t, n, table)
		if j.State != job.Succeeded || j.Tasks != 1 || j.Progress.Items != items {
			t.Fatalf("job: %+v", j)
		}
		if failed.Load() != 1 || chunks.Load() >= 12+14 {
			t.Errorf("%d chunks were read, %d in vain: the task did not resume from a checkpoint", chunks.Load(), failed.Load())
		}
		if !reflect.DeepEqual(n.Scan("restored"), n.Scan("orders")) {
			t.Error("the restored items differ")
		}
	})
}

func TestSortLongerThanTheWatchdogAllows(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders")
		_, err := n.Backups().EnablePITR(t.Context(), "orders", 1)
		must.Succeed(t, err)
		const segments = 4 * 16 // they are fetched 16 at a time
		for i := range segments {
			n.Put("orders", processtest.Item{"pk": processtest.S(fmt.Sprint(i))})
			time.Sleep(10 * time.Second)
		}
		d.Store.SetFault(func(ctx context.Context, op objstore.Op, key string) error {
			if op == objstore.OpGet && strings.Contains(key, "/changes/") && path.Ext(key) == "" {
				select {
				case <-time.After(15 * time.Second):
				case <-ctx.Done():
				}
			}
			return ctx.Err()
		})
		p, err := n.Backups().ResolveTime(t.Context(), "eu", "orders", time.Time{})
		must.Succeed(t, err)
		// One job waits for a slot, so the others are interrupted after 30 s of silence.
		var tables []*catalog.Table
		for i := range n.Env().Jobs.Concurrency() + 1 {
			table, err := startRestoreJob(t, n, p, fmt.Sprint("restored", i))
			must.Succeed(t, err)
			tables = append(tables, table)
		}
		for _, table := range tables {
			if j := awaitRestoreJob(t, n, table); j.State != job.Succeeded || j.Progress.Items != segments {
				t.Errorf("job: %+v", j)
			}
		}
		if retries := n.Env().Jobs.Stats().Kinds[restore.JobKind].Retries; retries > 0 {
			t.Errorf("restores were interrupted %d times", retries)
		}
	})
}

func TestWaitsForTheFirstSnapshot(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders")
		n.Put("orders", processtest.Item{"pk": processtest.S("a")})
		uploads := make(chan struct{})
		d.Store.SetFault(func(ctx context.Context, op objstore.Op, key string) error {
			if op == objstore.OpPut && strings.Contains(key, "/snapshots/") {
				select {
				case <-uploads:
				case <-ctx.Done():
				}
			}
			return ctx.Err()
		})
		_, err := n.Backups().EnablePITR(t.Context(), "orders", 1)
		must.Succeed(t, err)
		time.Sleep(2 * time.Second)
		p, err := n.Backups().ResolveTime(t.Context(), "eu", "orders", time.Time{})
		must.Succeed(t, err)
		table, err := startRestoreJob(t, n, p, "restored")
		must.Succeed(t, err)
		time.Sleep(10 * time.Second)
		j, err := n.Env().Jobs.Get(t.Context(), table.Loading.Job)
		must.Succeed(t, err)
		if j.Waiting != archiver.ErrNotReady.Error() || j.Retrying != "" {
			t.Errorf("job: %+v", j)
		}
		close(uploads)
		if j := awaitRestoreJob(t, n, table); j.State != job.Succeeded || j.Progress.Items != 1 {
			t.Errorf("job: %+v", j)
		}
	})
}
