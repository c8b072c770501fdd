package sim

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/hosted"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/pipeline"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/region/pipeline/load"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/region/pipeline/restore"
	"github.com/roundtabledb/roundtable/replication/union"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// services is the data pipeline of a process.
type services struct {
	env      pipeline.Env
	backups  *backup.Service
	restores *restore.Service
}

// openPipeline constructs the services as package process does.
func (p *Process) openPipeline() (err error) {
	w := p.node.region.world
	if w.options.Backups == nil {
		return nil
	}
	env := pipeline.Env{
		Region: p.node.region.Name, System: systable.New(p.Node), MemoryBudget: 8 << 20,
		Clusters: func() hosted.List { return hosted.List{hosted.Regional(p.Node)} },
		Meters:   noop.NewMeterProvider(), Logger: p.logger(),
	}
	if p.unions != nil {
		env.Clusters = p.unions.Clusters
	}
	if w.options.Backups.Encrypt {
		env.Keys = []seal.Key{{1}}
	}
	env.Jobs = job.New(job.Options{Node: p.Node, Table: env.System, Concurrency: 2, Logger: env.Logger})
	env.Feed = feed.NewRunner(feed.Options{Clusters: env.Clusters, MemoryBytes: env.MemoryBudget, Logger: env.Logger})
	if env.Stores, err = objstore.Open(objstore.Config{Backend: faultyStore{p}, Logger: env.Logger}); err != nil {
		return err
	}
	env.Archive = archive.New(archive.Config{Store: env.Stores.Archive(), Keys: env.Keys, MemoryBytes: env.MemoryBudget / 2, Pace: job.Pace})
	backups := backup.New(env)
	p.pipeline = &services{env: env, backups: backups, restores: restore.New(env, backups)}
	return nil
}

// archiver implements union.Archiver with the backup service, which is constructed after the unions.
type archiver struct{ process *Process }

func (p *Process) archiver() union.Archiver {
	if p.node.region.world.options.Backups == nil {
		return nil
	}
	return archiver{p}
}

// CatchUp implements union.Archiver.
func (a archiver) CatchUp(ctx context.Context, t *catalog.Table) error {
	return a.process.pipeline.backups.CatchUp(ctx, t)
}

// HandOver implements union.Archiver.
func (a archiver) HandOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error {
	return a.process.pipeline.backups.HandOver(ctx, t, from, to)
}

// runPipeline runs the services until the process ends.
func (p *Process) runPipeline() {
	s := p.pipeline
	if s == nil {
		return
	}
	var loops sync.WaitGroup
	defer loops.Wait()
	for _, loop := range []func(context.Context){s.env.Jobs.Run, s.env.Feed.Run, s.env.Stores.Run, s.backups.Run} {
		loops.Go(func() { loop(p.ctx) })
	}
	load.New(p.Node).DeleteOrphans(p.ctx, s.env.Jobs, s.env.Logger)
}

func (n *Node) freeSpace(string) (engine.Space, error) {
	space := engine.Space{Free: 1 << 40, Total: 1 << 40}
	if n.full.Load() {
		space.Free = 32 << 20
	}
	return space, nil
}

func (r *Region) fillDisks(e Event, target *Node) {
	for _, n := range r.Nodes {
		n.full.Store(e.Kind == DisksFull || e.Kind == DiskFull && n == target)
	}
}

// storeLatency is that of a healthy object store.
const storeLatency = 10 * time.Millisecond

var errStoreDown = errors.New("simulated failure of the object store")

// faultyStore is the world's object store as one process reaches it.
type faultyStore struct{ process *Process }

// do carries out a request. One that was sent takes effect even if the process dies meanwhile.
func (s faultyStore) do(ctx context.Context, request func(objstore.Store) error) error {
	region := s.process.node.region
	fault, delay := Event{}, storeLatency
	if e := region.storeFault.Load(); e != nil {
		fault = *e
	}
	if fault.Kind == StoreDown || s.process.ctx.Err() != nil {
		return errStoreDown
	}
	if fault.Kind == StoreSlow {
		delay += time.Duration(region.world.random.below(int64(fault.Amount) + 1))
	}
	time.Sleep(delay)
	err := request(region.world.objects)
	if err == nil && fault.Kind == StoreLossy && region.world.random.below(3) == 0 {
		return errStoreDown
	}
	return errors.Join(err, ctx.Err())
}

// Put implements objstore.Store.
func (s faultyStore) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	return s.do(ctx, func(to objstore.Store) error { return to.Put(context.WithoutCancel(ctx), key, body) })
}

// Get implements objstore.Store.
func (s faultyStore) Get(ctx context.Context, key string, offset, length int64) (body io.ReadCloser, _ error) {
	err := s.do(ctx, func(from objstore.Store) (err error) {
		body, err = from.Get(ctx, key, offset, length)
		return err
	})
	return body, err
}

// List implements objstore.Store.
func (s faultyStore) List(ctx context.Context, prefix, after string, limit int) (page []objstore.Object, _ error) {
	err := s.do(ctx, func(from objstore.Store) (err error) {
		page, err = from.List(ctx, prefix, after, limit)
		return err
	})
	return page, err
}

// Delete implements objstore.Store.
func (s faultyStore) Delete(ctx context.Context, key string) error {
	return s.do(ctx, func(from objstore.Store) error { return from.Delete(context.WithoutCancel(ctx), key) })
}
