package archiver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const orders = "orders"

var (
	oneNode      = processtest.Options{}
	threeNodes   = processtest.Options{Regions: map[string]int{"eu": 3}}
	twoRegions   = processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}
	threeRegions = processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}
)

// contents maps the key of each item to its attribute "v".
type contents map[string]string

// moment is what the table held at a time.
type moment struct {
	at   time.Time
	want contents
}

// rig is a client of one node, in a deployment with the table orders.
type rig struct {
	*testing.T
	d    *processtest.Deployment
	node *processtest.Node
	ctx  context.Context
}

func run(t *testing.T, o processtest.Options, test func(*rig)) {
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		r := &rig{T: t, d: d, node: d.At("eu"), ctx: t.Context()}
		r.node.CreateTable(orders)
		test(r)
	})
}

// at returns a client of another node or region.
func (r *rig) at(name string) *rig { return &rig{r.T, r.d, r.d.At(name), r.ctx} }

func (r *rig) service() *archiver.Service { return r.node.Backups() }

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func itemOf(key, value string) processtest.Item {
	return processtest.Item{"pk": processtest.S(key), "v": processtest.S(value)}
}

// put writes the items k0 to k<n-1>.
func (r *rig) put(n int, value string) {
	r.Helper()
	for i := range n {
		_, err := r.node.Client.PutItem(r.ctx, &dynamodb.PutItemInput{TableName: new(orders), Item: itemOf(fmt.Sprint("k", i), value)})
		r.must(err)
	}
}

func (r *rig) remove(keys ...string) {
	r.Helper()
	for _, key := range keys {
		_, err := r.node.Client.DeleteItem(r.ctx, &dynamodb.DeleteItemInput{TableName: new(orders), Key: processtest.Item{"pk": processtest.S(key)}})
		r.must(err)
	}
}

func (r *rig) scan(table string) contents {
	r.Helper()
	all := contents{}
	for _, it := range r.node.Scan(table) {
		all[it["pk"].(*types.AttributeValueMemberS).Value] = it["v"].(*types.AttributeValueMemberS).Value
	}
	return all
}

// mark returns the table's contents at a time without writes.
func (r *rig) mark() moment {
	r.Helper()
	time.Sleep(20 * time.Millisecond)
	defer time.Sleep(20 * time.Millisecond)
	return moment{time.Now(), r.scan(orders)}
}

// enable enables PITR, and waits for the first snapshot.
func (r *rig) enable(days int) {
	r.Helper()
	_, err := r.service().EnablePITR(r.ctx, orders, days)
	r.must(err)
	r.read(r.point(time.Time{}))
}

func (r *rig) window() archiver.Window {
	r.Helper()
	w, err := r.service().Window(r.ctx, orders)
	r.must(err)
	return w
}

func (r *rig) point(at time.Time) archiver.Point {
	r.Helper()
	p, err := r.service().ResolveTime(r.ctx, r.node.Region, orders, at)
	r.must(err)
	return p
}

// read pins a point and reads it from the archive, as a restore does.
func (r *rig) read(p archiver.Point) contents {
	r.Helper()
	id := "test-" + r.node.Env().NewID()
	r.must(r.service().Pin(r.ctx, id, p))
	var src *archive.Source
	r.d.Await("the source of "+p.Time.String(), func() bool {
		var err error
		if src, err = r.service().Source(r.ctx, id, p); archiver.Permanent(err) {
			r.Fatal(err)
		}
		return err == nil
	})
	all := contents{}
	for items := r.node.Backups().Archive().StateAt(src, archive.Range{}); ; {
		record, err := items.Next(r.ctx)
		if errors.Is(err, io.EOF) {
			break
		}
		r.must(err)
		it, err := record.Item.Decode()
		r.must(err)
		all[it.Get("pk").Str()] = it.Get("v").Str()
	}
	r.must(r.service().Unpin(r.ctx, id, p))
	return all
}

func (r *rig) expect(what string, got, want contents) {
	r.Helper()
	if !maps.Equal(got, want) {
		r.Errorf("%s: got %.12v, want %.12v", what, got, want)
	}
}

// check restores each moment.
func (r *rig) check(moments ...moment) {
	r.Helper()
	for i, m := range moments {
		r.expect(fmt.Sprintf("moment %d in %s", i, r.node.Region), r.read(r.point(m.at)), m.want)
	}
}

func (r *rig) checkNoGaps() {
	r.Helper()
	if w := r.window(); len(w.Gaps) > 0 || time.Since(w.Latest) >= 30*time.Second {
		r.Errorf("at %v the window is %+v", time.Now(), w)
	}
}

// refused returns the error for a time that cannot be restored.
func (r *rig) refused(at time.Time) *archiver.TimeError {
	r.Helper()
	_, err := r.service().ResolveTime(r.ctx, r.node.Region, orders, at)
	refusal, ok := errors.AsType[*archiver.TimeError](err)
	if !ok {
		r.Fatalf("restoring %v: got %v, want a TimeError", at, err)
	}
	return refusal
}

func (r *rig) create() *archiver.Backup {
	r.Helper()
	b, err := r.service().Create(r.ctx, orders, "test")
	r.must(err)
	return b
}

func (r *rig) ref(b *archiver.Backup) archiver.Ref {
	return archiver.Ref{Region: r.node.Region, Table: orders, ID: b.ID}
}

// finished returns the status that follows CREATING.
func (r *rig) finished(b *archiver.Backup) archiver.Status {
	r.Helper()
	r.d.Await("the backup to finish", func() bool {
		now, err := r.service().Describe(r.ctx, r.ref(b))
		if err == nil {
			b = now
		}
		return b.Status != archiver.Creating
	})
	return b.Status
}

func (r *rig) readBackup(b *archiver.Backup) contents {
	r.Helper()
	if status := r.finished(b); status != archiver.Available {
		r.Fatalf("the backup is %s: %+v", status, r.job("backup"))
	}
	p, err := r.service().ResolveBackup(r.ctx, r.ref(b))
	r.must(err)
	return r.read(p)
}

func (r *rig) list(kind archiver.Type) []*archiver.Backup {
	r.Helper()
	all, _, err := r.service().List(r.ctx, archiver.Filter{Type: kind})
	r.must(err)
	return all
}

func (r *rig) systemBackup() *archiver.Backup {
	r.Helper()
	r.d.Await("the system backup in "+r.node.Region, func() bool { return len(r.list(archiver.System)) > 0 })
	return r.list(archiver.System)[0]
}

// job returns the newest job of a kind, or nil.
func (r *rig) job(kind string) *job.Job {
	r.Helper()
	all, err := r.node.Env().Jobs.List(r.ctx)
	r.must(err)
	for _, j := range all {
		if j.Kind == kind {
			return j
		}
	}
	return nil
}

func (r *rig) deleteTable() {
	r.Helper()
	_, err := r.node.Client.DeleteTable(r.ctx, &dynamodb.DeleteTableInput{TableName: new(orders)})
	r.must(err)
}

func (r *rig) awaitDeleted() {
	r.Helper()
	r.d.Await("the table to be deleted in "+r.node.Region, func() bool { return r.node.Record(orders) == nil })
}

func (r *rig) deleteReplicas(regions ...string) {
	r.Helper()
	in := &dynamodb.UpdateTableInput{TableName: new(orders)}
	for _, region := range regions {
		in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &region}})
	}
	_, err := r.node.Client.UpdateTable(r.ctx, in)
	r.must(err)
}

func (r *rig) awaitMoved() {
	r.Helper()
	r.d.Await("the table to move", func() bool { return r.node.Record(orders).Strong == nil })
}

// failUploads is like failStore, but allows reads.
func (r *rig) failUploads(text string) {
	r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
		if op == objstore.OpPut && strings.Contains(key, text) {
			return errors.New("the store is full")
		}
		return nil
	})
}

// failStore fails the requests whose key contains a text, until healStore.
func (r *rig) failStore(text string) {
	r.d.Store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
		if strings.Contains(key, text) {
			return errors.New("the store is down")
		}
		return nil
	})
}

func (r *rig) healStore() { r.d.Store.SetFault(nil) }

// objects lists the keys of the archive that contain a text.
func (r *rig) objects(text string) (keys []string) {
	r.Helper()
	for o, err := range objstore.All(r.ctx, r.d.Store, objstore.ArchivePrefix) {
		r.must(err)
		if strings.Contains(o.Key, text) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// awaitClean waits until the store, the system table and the partitions hold nothing of any backup.
func (r *rig) awaitClean() {
	r.Helper()
	var left []string
	defer func() {
		if len(left) > 0 {
			r.Log("left over:", left)
		}
	}()
	r.d.Await("the cleanup", func() bool {
		left = append(r.objects("/eu/"), r.node.Backups().Records(r.ctx)...)
		for id := range r.node.Node().Catalog().State().Past {
			left = append(left, "deleted table "+id)
		}
		for _, g := range r.node.Node().Host().Groups() {
			for _, c := range g.Machine().Journal().Consumers {
				left = append(left, c.Name)
			}
		}
		return len(left) == 0
	})
}

// catalogLeader returns the node that runs the archivers, and another one.
func (r *rig) catalogLeader(candidates ...string) (leader, other *rig) {
	for _, name := range candidates {
		if g, ok := r.d.At(name).Node().Host().Group(cluster.CatalogGroup); ok && g.IsLeader() {
			leader = r.at(name)
		} else {
			other = r.at(name)
		}
	}
	return leader, other
}

// write is an acknowledged transaction that set the same counter in all of its items.
type write struct{ began, acknowledged time.Time }

const counters = 4

// count runs transactions with increasing values, until the returned function is called.
func (r *rig) count(pause time.Duration) (stop func() []write) {
	done, result := make(chan struct{}), make(chan []write, 1)
	go func() {
		var writes []write
		defer func() { result <- writes }()
		for began := time.Now(); ; {
			in := new(dynamodb.TransactWriteItemsInput)
			for i := range counters {
				put := &types.Put{TableName: new(orders), Item: itemOf(fmt.Sprint("c", i), fmt.Sprint(len(writes)+1))}
				in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: put})
			}
			_, err := r.node.Client.TransactWriteItems(r.ctx, in)
			if err == nil {
				writes = append(writes, write{began, time.Now()})
			}
			select {
			case <-time.After(pause):
			case <-done:
				return
			case <-r.ctx.Done():
				return
			}
			if err == nil {
				began = time.Now()
			}
		}
	}()
	return func() []write {
		close(done)
		return <-result
	}
}

// checkCounters requires whole transactions: all those acknowledged before from, and none that
// began after to.
func (r *rig) checkCounters(got contents, writes []write, from, to time.Time) {
	r.Helper()
	least, most, value := 0, 0, 0
	for i, w := range writes {
		if w.acknowledged.Before(from) {
			least = i + 1
		}
		if !w.began.After(to.Add(time.Millisecond)) {
			most = i + 1
		}
	}
	if most == len(writes) {
		most++ // the last attempt may have taken effect without a response
	}
	_, _ = fmt.Sscan(got["c0"], &value) // absent before the first write
	for i := range counters {
		if got[fmt.Sprint("c", i)] != got["c0"] || value < least || value > most {
			r.Fatalf("at %v: got %.12v, want equal counters from %d to %d", from, got, least, most)
		}
	}
}

// checkEverySecond restores each whole second of a series of writes.
func (r *rig) checkEverySecond(writes []write) {
	r.Helper()
	end := writes[len(writes)-1].acknowledged
	for at := writes[0].began.Truncate(time.Second).Add(time.Second); at.Before(end); at = at.Add(time.Second) {
		r.checkCounters(r.read(r.point(at)), writes, at, at)
	}
}
