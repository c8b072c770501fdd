package process

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/control"
	"github.com/roundtabledb/roundtable/region/insights"
	"github.com/roundtabledb/roundtable/region/opsguard"
	"github.com/roundtabledb/roundtable/region/pipeline"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/region/pipeline/export"
	"github.com/roundtabledb/roundtable/region/pipeline/importer"
	"github.com/roundtabledb/roundtable/region/pipeline/load"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/region/pipeline/restore"
	"github.com/roundtabledb/roundtable/region/server"
)

// minTaskMemory is a task's budget on the smallest nodes.
const minTaskMemory = 8 << 20

// services is the data pipeline of a process.
type services struct {
	env      pipeline.Env
	backups  *backup.Service
	restores *restore.Service
	exports  *export.Service
	imports  *importer.Service
	insights *insights.Service
	indexes  *gsi.Service

	warehouses warehousesService
	triggers   triggersService
	kinesis    kinesisService

	// apis are added to the API port, and routes to the operations port.
	apis   []func(*control.Control) server.Extension
	routes []opsguard.Route

	// loops run from when the node has joined until stopPipeline.
	loops []func(context.Context)
	// closers run after the loops have ended.
	closers []func() error

	lifecycle sync.Mutex // Close may interrupt Start
	stopped   bool
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// openPipeline constructs the services. They must not use the cluster before their loops run.
func (p *Process) openPipeline() error {
	if err := p.openEnv(); err != nil {
		return err
	}
	if err := p.openThrottle(); err != nil {
		return err
	}
	if err := p.openHistory(); err != nil {
		return err
	}
	if err := p.openIndexes(); err != nil {
		return err
	}
	p.backups = backup.New(p.env)
	p.loops = append(p.loops, p.backups.Run)
	p.restores = restore.New(p.env, p.backups)
	p.exports = export.New(p.env, p.backups)
	p.imports = importer.New(p.env)
	p.openAutoScaling()
	p.openInsights()
	p.loops = append(p.loops, func(ctx context.Context) { load.New(p.node).DeleteOrphans(ctx, p.env.Jobs, p.env.Logger) })
	return p.openDestinations()
}

func (p *Process) openEnv() (err error) {
	env := &p.env
	*env = pipeline.Env{
		Region:   p.node.Region(),
		Remotes:  slices.Sorted(maps.Keys(p.config.Remotes)),
		Clusters: p.Clusters,
		Keys:     p.config.Node.Keys,
		Meters:   p.telemetry.Meters(),
		Logger:   p.config.Logger.With("region", p.node.Region(), "node", p.node.ID()),
		System:   systable.New(p.node),

		LinkedRegions: p.replicator.LinkedRegions,
	}
	env.Jobs = job.New(job.Options{Node: p.node, Table: env.System, Concurrency: p.config.Tuning.JobConcurrency, Requests: p.store.requests.Load, Logger: env.Logger})
	jobMetrics, err := observeJobs(env.Meters, env.Jobs.Stats)
	if err != nil {
		return err
	}
	p.closers = append(p.closers, jobMetrics.Unregister)
	// All tasks together get half as much as the storage engine.
	env.MemoryBudget = max(p.config.Node.MemoryBudget/2/int64(env.Jobs.Concurrency()), minTaskMemory)
	env.Feed = feed.NewRunner(feed.Options{Clusters: p.Clusters, MemoryBytes: env.MemoryBudget, Logger: env.Logger})
	p.loops = append(p.loops, env.Jobs.Run, env.Feed.Run)
	journalMetrics, err := observeJournal(env.Meters, env.Feed.Stats)
	if err != nil {
		return err
	}
	p.closers = append(p.closers, journalMetrics.Unregister)

	c := p.config.ObjectStore
	c.Registry, c.Meters, c.Logger = storeRegistry{env}, env.Meters, env.Logger
	if env.Stores, err = objstore.Open(c); env.Stores == nil {
		return err
	}
	p.loops = append(p.loops, env.Stores.Run)
	p.closers = append(p.closers, env.Stores.Close)
	if !p.config.Node.InMemory {
		env.ScratchDir = filepath.Join(p.config.Node.Dir, "roundtable-scratch")
		if err := resetDir(env.ScratchDir); err != nil { // a full disk must not keep the node down
			env.Logger.Warn("failed to prepare the scratch directory; large restores and exports may fail", "error", err)
		}
	}
	env.Archive = archive.New(archive.Config{
		Store: env.Stores.Archive(), Keys: env.Keys, ScratchDir: env.ScratchDir, MemoryBytes: env.MemoryBudget / 2, Pace: job.Pace,
	})
	return nil
}

func resetDir(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove temporary files: %w", err)
	}
	return os.Mkdir(dir, 0o700)
}

// Pipeline returns the dependencies of the process's pipeline services.
func (p *Process) Pipeline() pipeline.Env { return p.env }

// Backups returns the backup service.
func (p *Process) Backups() *backup.Service { return p.backups }

// Restores returns the restore service.
func (p *Process) Restores() *restore.Service { return p.restores }

func (s *services) startPipeline() {
	s.lifecycle.Lock()
	defer s.lifecycle.Unlock()
	if s.stopped {
		return
	}
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	for _, loop := range s.loops {
		s.running.Go(func() { loop(ctx) })
	}
}

// stopPipeline interrupts background work, which other nodes resume from its checkpoints.
func (s *services) stopPipeline() (errs []error) {
	s.lifecycle.Lock()
	closers := s.closers
	s.stopped, s.closers = true, nil
	if s.cancel != nil {
		s.cancel()
	}
	s.lifecycle.Unlock()
	s.running.Wait()
	for _, closer := range closers {
		errs = append(errs, closer())
	}
	return errs
}
