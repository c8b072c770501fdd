package archiver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const (
	// summaryInterval is the period of summaries that only advance the resolved time.
	summaryInterval = time.Minute
	// minPause is the first pause of an archiver that waits for something. It then grows.
	minPause = 25 * time.Millisecond
)

// archiver maintains the manifest of one table with PITR. It runs on the catalog leader.
type archiver struct {
	*Service
	dir  archive.Dir
	wake chan struct{}

	// line is nil until the manifest has been read, and after a write of unknown outcome.
	line *timeline
	// writer belongs to the epoch of line, and wroteAt is when it last wrote.
	writer  *archive.ManifestWriter
	wroteAt time.Time
	// awaited is a predecessor's last write, after which the archiver may take over at takeoverAt.
	awaited    position
	takeoverAt time.Time
	// steady says that the rounds follow the interval. unshared is the time that one has left to shareHeartbeat.
	steady   bool
	unshared *archive.Manifest
	// written is the content of the last manifest, and resolved the time that the store has for it.
	written                   []byte
	resolved                  archive.Time
	summarizedAt, collectedAt time.Time
	// lost is the periods that the summary has as lost. rewrittenFor is the last report of a lost manifest.
	lost         []archive.Gap
	rewrittenFor time.Time
	// lostSince is when takeOver first found that it cannot rebuild a lost manifest.
	lostSince time.Time
	// oldImages says that the partitions still record them.
	oldImages bool
	// adopted is the progress that this round has added to the timeline, if any. drainedSince says
	// when each retired partition that still has the registration was first published.
	adopted      *progress
	drainedSince map[partitionID]time.Time
	collector    sync.WaitGroup
	collecting   atomic.Bool
	deletion     deletion
	watch        watch
}

// superviseArchivers runs an archiver for each table with PITR while this node leads the catalog.
func (s *Service) superviseArchivers(ctx context.Context) {
	// A change of trigger wakes the archiver.
	type trigger struct {
		status        catalog.Status
		days          int
		local, moving bool
		losses        int
		unusable      bool
	}
	type handle struct {
		wake chan struct{}
		last trigger
	}
	var archivers loop.Workers[string, *handle]
	defer archivers.Wait()
	leader.Loop{
		Leads:    s.env.LeadsCatalog,
		Schedule: loop.Wakeups(ctx, time.Second, s.catalog().Changed),
		Reset:    func() { archivers.Retain(func(string, *handle) bool { return false }) },
	}.Run(ctx, func(ctx context.Context) {
		wanted := map[string]bool{}
		for _, t := range s.storedTables() {
			if t.PITR == nil {
				continue
			}
			wanted[t.PITR.ID] = true
			c := s.health.checkOf(t.PITR.ID)
			now := trigger{t.Status, t.PITR.Days, t.Local(), t.Moving() != nil, len(c.Damage), c.Unusable != ""}
			if h, ok := archivers.Get(t.PITR.ID); !ok {
				a := &archiver{Service: s, dir: s.pitrDir(t), wake: make(chan struct{}, 1), collectedAt: time.UnixMilli(t.PITR.SinceMillis)}
				archivers.Start(ctx, t.PITR.ID, &handle{a.wake, now}, a.run)
			} else if h.last != now {
				h.last = now
				loop.Signal(h.wake)
			}
		}
		archivers.Retain(func(id string, _ *handle) bool { return wanted[id] })
	})
}

func (a *archiver) run(ctx context.Context) {
	defer a.removeStats()
	defer a.collector.Wait()
	for pause := (loop.Backoff{Min: minPause, Max: retryInterval}); ; {
		began, wait := time.Now(), retryInterval
		if t, ok := a.catalog().State().Stored(a.dir.TableID); ok && archivesTo(t, a.dir.Name) {
			err := a.rounds.do(ctx, requestTimeout, func(ctx context.Context) error { return a.round(ctx, t) })
			if err = cmp.Or(err, a.shareHeartbeat(ctx)); ctx.Err() != nil {
				return
			}
			a.report(t, ignore(err, errAwaitingTakeover))
			switch a.steady = false; {
			case errors.Is(err, errAwaitingTakeover):
				wait = min(time.Until(a.takeoverAt), retryInterval/4)
			case errors.Is(err, errWatching):
				wait = retryInterval / 4
				pause.Reset()
			case err != nil || t.Status == catalog.Deleting || !a.line.usable() || a.oldImages:
				wait = pause.Next()
			case t.Moving() != nil:
				wait = time.Second
			default:
				wait = max(time.Second, a.interval-time.Since(began))
				pause.Reset()
				a.steady = true
				a.collect(ctx, t)
			}
		}
		select {
		case <-time.After(wait):
		case <-a.wake:
			pause.Reset()
		case <-ctx.Done():
			return
		}
	}
}

func (a *archiver) round(ctx context.Context, t *catalog.Table) error {
	if t.Status == catalog.Deleting {
		if sealed, err := a.prepareDeletion(ctx, t); !sealed {
			return err
		}
	}
	if err := a.prepareTimeline(ctx, t); err != nil {
		a.line = nil
		return err
	}
	a.adoptCheck()
	// Only a confirmed region ends an archive, because that marks its table as deleted.
	unconfirmed := a.line.Move() != ""
	switch {
	case a.line.Backup != nil && unconfirmed:
		return cmp.Or(a.location.checkLocation(ctx), errUnconfirmed)
	case a.line.Backup != nil:
		return a.release(ctx, t)
	}
	a.line.RecoveryDays, a.line.IntervalMillis = t.PITR.Days, 0
	if a.interval != objstore.DefaultPITRInterval {
		a.line.IntervalMillis = a.interval.Milliseconds()
	}
	a.line.Schemas = []archive.Schema{{
		Since: t.PITR.SinceMillis, Table: t.Table, Policy: policyOf(t), StreamPolicy: archive.StreamPolicy(t.Table), Replicas: a.otherReplicas(t),
	}}
	if t.Status == catalog.Deleting {
		if unconfirmed {
			return cmp.Or(a.update(ctx, t), a.location.checkLocation(ctx))
		}
		return a.finalRound(ctx, t)
	}
	if t.Moving() != nil {
		// Clients wait for the last changes to be uploaded at the cut-over, so keep them few.
		_ = a.captures.flush(ctx, t, a.line.capture(), a.now().UnixMilli())
	}
	return a.update(ctx, t)
}

// prepareTimeline takes the archive over if necessary, and chooses the branch to write.
func (a *archiver) prepareTimeline(ctx context.Context, t *catalog.Table) error {
	fresh := a.line == nil
	if fresh {
		if err := a.takeOver(ctx, t); err != nil {
			return err
		}
	}
	moves, err := a.location.pendingMoves(ctx)
	if err = cmp.Or(a.owner.mayWrite(ctx), err); err != nil {
		return err
	}
	if !fresh && !slices.Equal(moves, a.line.Moves) {
		a.line = nil // another branch needs a new epoch
		return a.prepareTimeline(ctx, t)
	}
	if len(moves) == 0 && len(a.line.Moves) > 0 {
		if err := a.noteReplaced(ctx); err != nil {
			return err
		}
	}
	a.line.Moves = moves
	return nil
}

// noteReplaced records what other disks have archived in the manifest that a confirmed branch is about to replace.
func (a *archiver) noteReplaced(ctx context.Context) error {
	entries, err := a.archive.ReadManifests(ctx, a.dir)
	for _, e := range entries {
		if since := a.line.Moves[0].Since; e.Manifest != nil && e.Manifest.Resolved > since {
			a.line.Replaced = append(a.line.Replaced, archive.Gap{From: since, To: e.Manifest.Resolved})
		}
	}
	return err
}

// adoptCheck gives the timeline the verifier's findings, and has a lost manifest written again.
func (a *archiver) adoptCheck() {
	c := a.health.checkOf(a.dir.Name)
	if c.Updated.IsZero() {
		return
	}
	a.line.Damage = c.Damage
	if c.Unusable != "" && !c.Updated.Equal(a.rewrittenFor) {
		a.written, a.rewrittenFor = nil, c.Updated
	}
}

// takeOver reads the manifest, and chooses an epoch that supersedes earlier archivers.
func (a *archiver) takeOver(ctx context.Context, t *catalog.Table) error {
	if a.archive == nil {
		return objstore.ErrNotConfigured
	}
	// This read also keeps an isolated former leader from taking over.
	sum, err := a.summaries.get(ctx, a.dir.Name)
	if errors.Is(err, ErrNotFound) {
		sum = &summary{capture: capture{Dir: a.dir}, Changed: a.now()}
		err = a.summaries.put(ctx, a.dir.Name, sum)
	}
	if err != nil {
		return err
	}
	a.resolved = sum.Resolved
	if err := a.checkTakeover(t, sum.Intent); err != nil {
		return err
	}
	if err := a.location.readConfirmation(ctx); err != nil {
		return err
	}
	switch m, err := a.readToTakeOver(ctx); {
	case errors.Is(err, archive.ErrNotFound) && sum.Resolved == 0:
		a.line = newTimeline(a.dir, t.PITR.SinceMillis)
	case archive.IsLoss(err):
		if a.line, err = a.recoverTimeline(ctx, t, sum, err); err != nil {
			return err
		}
	case err != nil:
		return err
	default:
		if a.line, err = timelineOf(m); err != nil {
			return err
		}
	}
	a.line.Epoch = max(a.line.Epoch+1, sum.Intent.Epoch+1, uint64(a.now().UnixMilli()))
	a.written, a.lostSince, a.writer = nil, time.Time{}, a.archive.NewManifestWriter()
	return nil
}

// update brings the manifest up to date. After a gap it starts the next capture.
func (a *archiver) update(ctx context.Context, t *catalog.Table) error {
	err := a.follow(ctx, t)
	if broken, ok := errors.AsType[*brokenError](err); ok {
		a.env.Logger.Warn("gap in point-in-time recovery; a new snapshot is needed", "table", t.Name, "reason", broken.reason)
		ended, scan := a.line.capture(), a.line.state.Scan
		broken.noticed = a.now().UnixMilli()
		a.line.interrupt(broken)
		if err := a.publish(ctx); err != nil {
			return err
		}
		if scan != nil {
			_ = a.env.Jobs.Cancel(ctx, jobID(snapshotJob, scan.ID)) // otherwise it fails at its end
		}
		a.captures.unregister(ctx, t, ended)
		err = a.follow(ctx, t)
	}
	// A release without branches continues the directory's own manifest, and needs the drained partitions for that.
	if err = cmp.Or(err, a.publish(ctx)); err != nil || a.adopted == nil || a.line.Move() != "" {
		return err
	}
	return a.releaseDrained(ctx, t, a.adopted)
}

// follow advances the timeline in memory.
func (a *archiver) follow(ctx context.Context, t *catalog.Table) error {
	l := a.line
	a.adopted = nil
	if interrupted(l.Gaps) {
		if t.Status == catalog.Creating {
			return nil
		}
		if now := a.now(); now.Add(time.Second).UnixMilli() < l.Resolved {
			l.extendRepeated(now.UnixMilli())
			return fmt.Errorf("the archive ends at %s, which is in the future; if the clock is right, disable and enable PITR to start a new one",
				time.UnixMilli(l.Resolved).UTC().Format(time.RFC3339))
		}
		start, err := a.captures.register(ctx, t, l.capture(), l.Resolved)
		if err != nil {
			return err
		}
		l.resume(start)
	}
	// Old images are needed until a stored manifest has the first snapshot.
	based := l.state.Based
	p, adopted, err := a.captures.catchUp(ctx, t, l)
	if err != nil {
		return err
	}
	if adopted {
		a.adopted = p
	}
	a.oldImages = p.oldImages && !(based && a.undoHeld(ctx, t))
	if based && a.oldImages {
		if _, err := a.env.Feed.SetOldImages(ctx, t, l.capture().consumer(), false); err != nil {
			return err
		}
		a.oldImages = false
	}
	if l.state.Scan != nil {
		return a.pollSnapshot(ctx, t)
	}
	if l.needsSnapshot() {
		l.beginSnapshot(a.newID()) // submitted in the next round, once the manifest names it
	}
	return nil
}

// pollSnapshot submits the snapshot job, and adds its result to the timeline.
func (a *archiver) pollSnapshot(ctx context.Context, t *catalog.Table) error {
	l := a.line
	j, err := a.env.Jobs.Get(ctx, jobID(snapshotJob, l.state.Scan.ID))
	if errors.Is(err, job.ErrNotFound) {
		j, err = a.scanner.submitScan(ctx, snapshotJob, t.Name, "", scanSpec{l.capture(), *l.state.Scan})
	}
	switch {
	case err != nil:
		return ignore(err, job.ErrTooMany)
	case j.State != job.Succeeded && j.Active():
		return nil
	case j.State != job.Succeeded:
		if a.now().Sub(j.Ended) > time.Minute {
			l.beginSnapshot(a.newID())
		}
		return fmt.Errorf("snapshot job %s: %s", j.ID, cmp.Or(j.Error, string(j.State)))
	}
	result, err := decode[scanResult](j.Result)
	if err != nil {
		return err
	}
	p, err := a.captures.progress(ctx, t, l.capture(), result.Cursors)
	if err != nil {
		return err
	}
	if _, err := l.advance(p); err != nil {
		return err
	}
	if l.Resolved >= result.Snapshot.End && len(l.state.Cursors) > 0 {
		l.Snapshots, l.state.Based, l.state.Scan = append(l.Snapshots, result.Snapshot), true, nil
	}
	return nil
}

// publish stores what has changed in the timeline. An idle table costs at most one request.
func (a *archiver) publish(ctx context.Context) error {
	l := a.line
	content, err := l.content()
	if err != nil {
		return err
	}
	changed, stored := !bytes.Equal(content, a.written), l.Resolved
	switch a.unshared = nil; {
	case !changed && l.Resolved <= a.resolved:
	case !changed && a.sharesHeartbeat():
		stored, a.unshared = a.resolved, &archive.Manifest{Dir: a.dir, Epoch: l.Epoch, Sequence: l.Sequence, Resolved: l.Resolved}
	default:
		err = a.write(ctx, changed)
	}
	lost := l.Lost()
	if err == nil && (changed || !slices.Equal(lost, a.lost) || a.unshared == nil && time.Since(a.summarizedAt) >= summaryInterval) {
		a.summarizedAt = time.Now()
		err = a.summaries.update(ctx, a.dir.Name, func(sum *summary) error {
			sum.capture, sum.Earliest, sum.Resolved, sum.Gaps = l.capture(), l.Earliest, stored, l.gaps()
			if sum.Intent.Epoch == l.Epoch { // otherwise a successor may have left this branch
				sum.Move = l.Move()
			}
			if sum.Lost = lost; changed {
				sum.Check.Unusable = "" // there is a new manifest
			}
			return nil
		})
	}
	if err != nil {
		a.line = nil
		return err
	}
	a.written, a.resolved, a.lost = content, stored, lost
	return nil
}

// write stores the manifest if it has changed, and otherwise a heartbeat.
func (a *archiver) write(ctx context.Context, changed bool) error {
	next, store := positionOf(a.line.Manifest), a.writer.WriteResolved
	if changed {
		next.Sequence++
		store = a.writer.WriteManifest
	}
	if err := a.recordIntent(ctx, next); err != nil {
		return err
	}
	m := *a.line.Manifest
	m.Dir = a.dir.Branch(m.Move())
	err := store(ctx, &m)
	a.line.Sequence, a.wroteAt = m.Sequence, time.Now()
	return err
}

// collect expires history and deletes garbage when due. Listing a large archive takes long, so
// that runs beside the rounds, on the stored manifest.
func (a *archiver) collect(ctx context.Context, t *catalog.Table) {
	if a.now().Sub(a.collectedAt) < collectInterval || a.collecting.Load() || a.line.Move() != "" {
		return
	}
	err := within(ctx, requestTimeout, func(ctx context.Context) error {
		// The margin covers requests that have checked their time but not yet pinned it.
		first, _, err := a.pins.oldestPin(ctx, a.dir, earliest(t.PITR, a.now().Add(-settleTime)))
		if err != nil {
			return err
		}
		a.line.expire(first)
		return a.publish(ctx)
	})
	if err != nil {
		a.report(t, err)
		return
	}
	a.collectedAt = a.now()
	a.collecting.Store(true)
	a.collector.Go(func() {
		defer a.collecting.Store(false)
		_ = a.health.noteOutcome(ctx, a.collectionTask(), a.collections.do(ctx, collectInterval, a.deleteGarbage))
	})
}

func (a *archiver) collectionTask() string { return "delete expired objects of " + a.dir.String() }

func (a *archiver) deleteGarbage(ctx context.Context) error {
	others, err := a.location.otherMoves(ctx, a.dir)
	if err = cmp.Or(err, a.location.checkConfirmed(ctx)); err != nil || len(others) > 0 {
		return ignore(err, errUnconfirmed) // more frequent tasks report both reasons
	}
	m, err := a.archive.ReadManifest(ctx, a.dir)
	if err != nil {
		return err
	}
	l, err := timelineOf(m)
	if err != nil {
		return err
	}
	var running []string
	if l.state.Scan != nil {
		running = append(running, l.state.Scan.ID)
	}
	_, err = a.archive.Collect(ctx, m, day, running...)
	return err
}
