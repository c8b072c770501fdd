// Package archiver uploads the snapshots and changes of tables to the archive, for on-demand backups,
// point-in-time recovery (PITR) and the system backups of deleted tables. It also schedules the deletion
// of expired objects. See docs/design/backups.md.
package archiver

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// probeTimeout bounds a step that a request can do without.
	probeTimeout = 3 * time.Second
	// requestTimeout bounds a request that changes several records.
	requestTimeout = 30 * time.Second
)

// These are variables so that tests need not simulate weeks.
var (
	// day is the unit of recovery periods and of all retention.
	day = 24 * time.Hour
	// After settleTime, cleanup may assume that a request has ended, and that nodes with a stale
	// catalog have stopped uploading.
	settleTime = 2 * time.Minute
	// sweepInterval is the period of cleanup, and collectInterval that at which history expires.
	sweepInterval, collectInterval = time.Minute, time.Hour
	// maxBacklogBytes bounds the changes of a partition that wait for the object store.
	maxBacklogBytes int64 = feed.DefaultMaxBacklogBytes
)

// Service serves a region's backups. Its methods work on every node.
type Service struct {
	localRegion
	env     service.Env
	archive *archive.Archive

	backups   records[backupRecord]
	summaries records[summary]
	sources   records[archive.Dir]

	// Each component is given what it uses, and none refers back to the Service.
	health   *healthTracker
	captures *captureManager
	registry *backupRegistry
	pins     *pinTracker
	location *locationGuard
	owner    *ownerGuard
	presence *presenceGuard
	verifier *verifier
	sweeper  *sweeper
	scanner  *scanner
	finder   *archiveFinder
	holds    *holdCopier

	heartbeats *heartbeatWriter
	keepAlive  *keepAlive

	// rounds limits the archivers that work at a time, and collections those that collect garbage.
	rounds, collections semaphore
}

// New registers the service's jobs and journal consumer. Call it before env.Jobs and env.Feed run.
// The archive is nil if the node has no object store.
func New(env service.Env, stored *archive.Archive) *Service {
	s := assemble(env, stored)
	if stored != nil {
		stored.OnLoss(s.verifier.suspect)
		stored.SetRegion(s.location.moveOf, s.location.mayShareKeys)
	}
	env.Feed.Handle(consumerKind, feed.Handler{Open: s.openSink, Wanted: s.captures.consumerWanted, Interval: s.interval, KeepDrained: true})
	env.Jobs.Register(job.Kind{Name: backupJob, Plan: s.scanner.planScan, Step: s.scanner.stepScan, Finish: s.finishBackup, Cleanup: s.cleanUpBackup, MaxActive: job.MaxActive / 2})
	env.Jobs.Register(job.Kind{Name: snapshotJob, Plan: s.scanner.planScan, Step: s.scanner.stepScan, Finish: s.scanner.finishSnapshot, MaxActive: 64, Retention: day})
	env.Jobs.Register(job.Kind{Name: systemBackupJob, Step: s.stepSystemBackup, Cleanup: s.cleanUpSystemBackup})
	return s
}

// Archive returns the archive that the service writes, or nil if the node has no object store.
func (s *Service) Archive() *archive.Archive { return s.archive }

// assemble creates the service and its components, each after those that it uses.
func assemble(env service.Env, stored *archive.Archive) *Service {
	local, sp, writer := localRegion{region: env.Region, node: env.Node, interval: env.Stores.PITRInterval()}, newSpaces(env.System), rand.Text()
	s := &Service{
		localRegion: local, env: env, archive: stored, backups: sp.backups, summaries: sp.summaries, sources: sp.sources,
		rounds: make(semaphore, 64), collections: make(semaphore, 2),
	}
	s.health = newHealthTracker(local, env.Logger)
	s.captures = &captureManager{
		localRegion: local, clusters: env.Clusters, feed: env.Feed,
		summaries: sp.summaries, handovers: sp.handovers, handoverParts: sp.handoverParts,
	}
	s.registry = &backupRegistry{localRegion: local, backups: sp.backups, reviews: sp.reviews, captures: s.captures}
	s.pins = &pinTracker{localRegion: local, jobs: env.Jobs, records: sp.pins}
	s.location = &locationGuard{
		localRegion: local, system: env.System, archive: stored, stores: env.Stores, logger: env.Logger,
		summaries: sp.summaries, reviews: sp.reviews, moves: sp.moves, registry: s.registry, health: s.health,
	}
	s.owner = &ownerGuard{
		localRegion: local, archive: stored, logger: env.Logger,
		conflicts: sp.conflicts, summaries: sp.summaries, location: s.location, writer: writer, started: time.Now(),
	}
	s.presence = &presenceGuard{
		localRegion: local, archive: stored, logger: env.Logger,
		presence: sp.presence, registry: s.registry, owner: s.owner, health: s.health, writer: writer,
	}
	s.verifier = &verifier{
		localRegion: local, archive: stored, stores: env.Stores, logger: env.Logger,
		backups: sp.backups, summaries: sp.summaries, owner: s.owner, location: s.location, health: s.health,
		suspected: make(chan struct{}, 1),
	}
	s.sweeper = &sweeper{
		localRegion: local, archive: stored, jobs: env.Jobs, logger: env.Logger,
		backups: sp.backups, reviews: sp.reviews, summaries: sp.summaries, sources: sp.sources,
		handovers: sp.handovers, handoverParts: sp.handoverParts,
		registry: s.registry, captures: s.captures, pins: s.pins, owner: s.owner, presence: s.presence,
	}
	s.scanner = &scanner{
		localRegion: local, clusters: env.Clusters, feed: env.Feed, jobs: env.Jobs, archive: stored,
		captures: s.captures, owner: s.owner, location: s.location,
	}
	s.finder = &archiveFinder{localRegion: local, archive: stored}
	s.holds = &holdCopier{localRegion: local, clusters: env.Clusters}
	s.heartbeats = &heartbeatWriter{localRegion: local, archive: stored, wake: make(chan struct{}, 1)}
	s.keepAlive = &keepAlive{localRegion: local, archive: stored, presence: sp.presence, owner: s.owner, health: s.health}
	return s
}

// Run does the background work whenever this node leads the catalog, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	// A region that has lost its disks may have no system table until this creates it.
	wg.Go(func() {
		s.health.maintain(ctx, loop.Sleeps(ctx, time.Second), "restore the point-in-time recovery of a rebuilt replica or a restored table", s.restorePITR)
	})
	wg.Go(func() {
		s.health.maintain(ctx, loop.Sleeps(ctx, time.Second), "update holds on strong tables", s.holds.syncHolds)
	})
	if s.env.System.Await(ctx) != nil {
		return
	}
	if metrics, err := s.observe(); err != nil {
		s.env.Logger.Error("failed to register PITR metrics", "error", err)
	} else {
		defer func() { _ = metrics.Unregister() }()
	}
	if s.archive != nil {
		wg.Go(func() { s.health.maintain(ctx, loop.Sleeps(ctx, sweepInterval), "clean up", s.sweeper.sweep) })
		wg.Go(func() { s.presence.runPresence(ctx) })
		wg.Go(func() { s.location.runLocations(ctx) })
		wg.Go(func() { s.rewrap(ctx) })
		wg.Go(func() { s.verifier.run(ctx) })
		wg.Go(func() { s.heartbeats.run(ctx) })
		wg.Go(func() { s.keepAlive.run(ctx) })
	}
	s.superviseArchivers(ctx)
}

// rewrap encrypts the archive's keys with the newest operator key, so that older ones can be retired.
func (s *Service) rewrap(ctx context.Context) {
	for len(s.env.Keys) > 1 {
		// The key of a copy must not open the original's backups. runLocations reports the error.
		for within(ctx, requestTimeout, s.location.checkConfirmed) != nil {
			if !loop.Sleep(ctx, locationInterval) {
				return
			}
		}
		_, err := s.archive.Rewrap(ctx, s.env.Region)
		if err == nil || ctx.Err() != nil {
			return
		}
		s.env.Logger.Warn("failed to rewrap archive keys; keep the old encryption keys", "error", err)
		if archive.Permanent(err) || !loop.Sleep(ctx, time.Minute) {
			return
		}
	}
}

// available refuses a feature that the region cannot provide.
func (s *Service) available(feature string) error {
	if s.archive == nil {
		return storage.Validationf("%s is unavailable: %v", feature, objstore.ErrNotConfigured)
	}
	return nil
}

// lookup returns a table's latest record, so that a setting made through another node holds at once.
func (s *Service) lookup(ctx context.Context, name string) (*catalog.Table, error) {
	if err := s.catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	t := s.catalog().State().Tables[name]
	if t == nil || t.Status == catalog.Creating && t.PITR == nil {
		return nil, ErrTableNotFound
	}
	return t, nil
}

func serving(t *catalog.Table) bool {
	return t.Status == catalog.Active || t.Status == catalog.Updating
}

func policyOf(t *catalog.Table) string { return t.Policies[""].Text }

// updateTable changes a table's record in a catalog and returns the result.
func updateTable(ctx context.Context, c *catalog.Catalog, id string, change func(*catalog.Table) error) (t *catalog.Table, err error) {
	err = c.Update(ctx, func(txn *catalog.Txn) error {
		current, ok := txn.State().Stored(id)
		if !ok {
			return ErrTableNotFound
		}
		t = current.Clone()
		if err := change(t); err != nil {
			return err
		}
		if txn.State().Past[id] != nil {
			txn.RetireTable(t)
		} else {
			txn.PutTable(t)
		}
		return nil
	})
	return t, err
}

func formatID(millis int64, seed string) string {
	sum := sha256.Sum256([]byte(seed))
	return fmt.Sprintf("%014d-%x", millis, sum[:4])
}

func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

type semaphore chan struct{}

// do runs f with a timeout once a slot is free.
func (s semaphore) do(ctx context.Context, timeout time.Duration, f func(context.Context) error) error {
	select {
	case s <- struct{}{}:
		defer func() { <-s }()
		return within(ctx, timeout, f)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func within(ctx context.Context, timeout time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return f(ctx)
}
