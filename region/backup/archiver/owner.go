package archiver

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

// A copy of a region's disks has the region's identity in the store. This file keeps the two from
// both using it. See "Copies of a region" in docs/design/backups.md.

const conflictKey = "region"

// watchTime is how long an archive must stay unchanged before its unknown writer counts as dead. The interval is
// that writer's, because a copy may have other settings.
func watchTime(interval time.Duration) time.Duration { return 3 * interval }

var errWatching = errors.New("the archive is ahead of this region's disks; checking that no other copy of the region is writing it")

// errAwaitingTakeover is no failure: see untilTakeover.
var errAwaitingTakeover = errors.New("the archive's last writer may still be running")

// position orders the writes to an archive, including heartbeats.
type position struct {
	Epoch    uint64       `json:"epoch"`
	Sequence uint64       `json:"sequence"`
	Resolved archive.Time `json:"resolved"`
}

func positionOf(m *archive.Manifest) position { return position{m.Epoch, m.Sequence, m.Resolved} }

func (p position) after(q position) bool {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Sequence, q.Sequence), cmp.Compare(p.Resolved, q.Resolved)) > 0
}

// intent is recorded before each write, so any later position is the work of another history.
type intent struct {
	position
	// Writer identifies the process.
	Writer string    `json:"writer"`
	Time   time.Time `json:"time"`
	// Interval is the writer's, or 0 for the default.
	Interval time.Duration `json:"interval,omitempty"`
	// KeepAlive says that the writer also renews the region's keepAlive.
	KeepAlive bool `json:"keepAlive,omitempty"`
}

// overdue is the time after the write by which a live archiver has written again.
func (i intent) overdue() time.Duration { return max(i.Interval, objstore.DefaultPITRInterval) * 3 / 2 }

// conflict stops the region's writes and deletions in the store.
type conflict struct {
	// Suspected is when an archiver last began a watch. It has effect for the watchTime of Interval.
	Suspected time.Time     `json:"suspected,omitzero"`
	Interval  time.Duration `json:"interval,omitempty"`
	// Override is set once another writer has been seen. It names the object that ends the conflict.
	Override string `json:"override,omitempty"`
}

func (c *conflict) watchTime() time.Duration {
	return watchTime(max(c.Interval, objstore.DefaultPITRInterval))
}

func (c *conflict) err() error {
	return storage.Validationf("Another running copy of this region was found writing its backups, so this one has stopped using them. %s", confirmRemedy)
}

// ownerGuard refuses changes in the store while another copy of the region may be writing its archives.
type ownerGuard struct {
	localRegion
	archive   *archive.Archive
	logger    *slog.Logger
	conflicts records[conflict]
	summaries records[summary]
	location  *locationGuard
	// writer identifies this process in an intent.
	writer  string
	started time.Time
}

func (g *ownerGuard) updateConflict(ctx context.Context, change func(*conflict)) (c *conflict, err error) {
	_, err = g.conflicts.table.Update(ctx, g.conflicts.space, conflictKey, func(rec *systable.Record) (err error) {
		if c = new(conflict); rec.Revision != 0 {
			if c, err = decode[conflict](rec.Value); err != nil {
				return err
			}
		}
		if change(c); c.Override == "" {
			rec.Expires = c.Suspected.Add(c.watchTime())
		} else {
			rec.Expires = time.Time{}
		}
		rec.Value, err = json.Marshal(c)
		return err
	})
	return c, err
}

// mayWrite returns an error while the region must not change its directories.
func (g *ownerGuard) mayWrite(ctx context.Context) error {
	switch c, err := g.conflicts.get(ctx, conflictKey); {
	case err != nil:
		return ignore(err, ErrNotFound)
	case c.Override != "":
		return c.err()
	case g.now().Sub(c.Suspected).Abs() < c.watchTime(): // the clock may have been set back
		return errWatching
	}
	return nil
}

// mayWriteTo is mayWrite for a directory that may be another region'g.
func (g *ownerGuard) mayWriteTo(ctx context.Context, dir archive.Dir) error {
	if dir.RegionID != g.regionID() {
		return nil
	}
	return g.mayWrite(ctx)
}

// mayUpload is mayWriteTo for changes. They are harmless until a manifest names them, so they need
// not wait for a system table that is unavailable.
func (g *ownerGuard) mayUpload(ctx context.Context, dir archive.Dir) error {
	if dir.RegionID != g.regionID() {
		return nil
	}
	var sum *summary
	err := within(ctx, time.Second, func(ctx context.Context) (err error) {
		if err := cmp.Or(g.mayWrite(ctx), g.location.mayChange(ctx, dir)); err != nil {
			return err
		}
		sum, err = g.summaries.get(ctx, dir.Name)
		return err
	})
	if err == nil && g.now().Sub(sum.Intent.Time) >= sum.Intent.overdue() {
		// The partitions of a copy may start before its archiver has looked at the store.
		_, err = g.readOwn(ctx, dir, new(watch))
	}
	if errors.Is(err, errWatching) || errors.Is(err, errUnconfirmed) || storage.KindOf(err) == storage.Validation {
		return err
	}
	return nil
}

// watch is the first observation of a write that the region has no record of.
type watch struct {
	seen     position
	since    time.Time
	interval time.Duration
}

// readOwn reads a PITR manifest. If another history wrote it, readOwn returns errWatching until it
// has stayed the same for watchTime, and records a conflict if it changes.
func (g *ownerGuard) readOwn(ctx context.Context, dir archive.Dir, w *watch) (*archive.Manifest, error) {
	m, err := g.archive.ReadManifest(ctx, dir)
	if err != nil {
		return nil, err
	}
	// The summary is read second, so it covers every write of this region that m can show.
	sum, err := g.summaries.get(ctx, dir.Name)
	if err != nil {
		return nil, err
	}
	switch stored := positionOf(m); {
	case !stored.after(sum.Intent.position):
		*w = watch{}
		return m, nil
	case w.since.IsZero():
		*w = watch{stored, time.Now(), m.Interval()}
	case stored != w.seen:
		return nil, g.recordConflict(ctx, dir)
	case time.Since(w.since) >= watchTime(w.interval):
		return m, nil
	}
	return nil, errWatching
}

func (g *ownerGuard) recordConflict(ctx context.Context, dir archive.Dir) error {
	name := rand.Text()
	c, err := g.updateConflict(ctx, func(c *conflict) { c.Override = cmp.Or(c.Override, name) })
	if err != nil {
		return err
	}
	if c.Override == name {
		g.logger.Error("stopped all backups and point-in-time recovery", "path", dir.String(), "error", c.err())
	}
	return c.err()
}

// untilTakeover gives the last writer time for its next round, because a copy of the disks that is only
// seconds old looks like a restart. Of two that wait, the one that started first goes first. A copy
// is older than its processes, so a node that has been running does not wait after a failover.
func (g *ownerGuard) untilTakeover(last intent) time.Duration {
	if age := max(g.now().Sub(last.Time), time.Since(g.started)); last.Writer != g.writer && age < last.overdue() {
		return (last.overdue() - age) * 3 / 4
	}
	return 0
}

// checkTakeover returns errAwaitingTakeover until untilTakeover has passed, which may take longer than a round. Somebody
// may be waiting for the backup of a deleted table, so for that it is enough that the keep-alive has stopped.
func (a *archiver) checkTakeover(t *catalog.Table, last intent) error {
	if t.Status == catalog.Deleting && last.KeepAlive && a.keepAlive.alone.Load() {
		return nil
	}
	if last.position != a.awaited {
		a.awaited, a.takeoverAt = last.position, time.Now().Add(a.owner.untilTakeover(last))
	}
	if time.Now().Before(a.takeoverAt) {
		return errAwaitingTakeover
	}
	return nil
}

// readToTakeOver is readOwn for an archiver, which also holds back the region's other writes.
func (a *archiver) readToTakeOver(ctx context.Context) (*archive.Manifest, error) {
	if err := ignore(a.owner.mayWrite(ctx), errWatching); err != nil {
		a.watch = watch{}
		return nil, err
	}
	watching := !a.watch.since.IsZero()
	m, err := a.owner.readOwn(ctx, a.dir, &a.watch)
	if errors.Is(err, errWatching) && !watching {
		if _, err := a.owner.updateConflict(ctx, func(c *conflict) { c.Suspected, c.Interval = a.now(), a.watch.interval }); err != nil {
			a.watch = watch{}
			return nil, err
		}
	}
	return m, err
}

// recordIntent precedes a write. It fails if a later archiver of this region has written.
func (a *archiver) recordIntent(ctx context.Context, next position) error {
	a.watch = watch{}
	a.keepAlive.archiving.Store(true)
	return a.summaries.update(ctx, a.dir.Name, func(sum *summary) error {
		if sum.Intent.Epoch > next.Epoch || sum.Intent.Epoch == next.Epoch && sum.Intent.Writer != a.owner.writer {
			return archive.ErrSuperseded
		}
		if a.written != nil {
			sum.Resolved = a.resolved // what the previous write has stored
		}
		sum.Intent = intent{next, a.owner.writer, a.now(), a.interval, a.keepAlive.enabled()}
		return nil
	})
}

// checkWriter returns an error while another copy of the region may be using the store.
func (g *ownerGuard) checkWriter(ctx context.Context) error {
	return cmp.Or(g.checkOwner(ctx), g.location.checkConfirmed(ctx))
}

// checkOwner precedes cleanup. It also checks the archives that have no archiver, since a copy may
// have disabled PITR before it noticed the original.
func (g *ownerGuard) checkOwner(ctx context.Context) error {
	if err := within(ctx, requestTimeout, g.applyOverride); err != nil {
		return err
	}
	var inherited []*summary
	err := g.summaries.sweep(ctx, systable.Range{}, func(_ context.Context, sum *summary) (bool, error) {
		if sum.Intent.Writer != g.writer {
			inherited = append(inherited, sum)
		}
		return false, nil
	})
	for _, sum := range inherited {
		if err := within(ctx, checkTimeout, func(ctx context.Context) error { return g.checkArchive(ctx, sum) }); ignore(err, ErrNotFound) != nil {
			return err // an archive that has ended meanwhile has no summary
		}
	}
	return cmp.Or(err, g.mayWrite(ctx))
}

// checkTimeout allows for the waits and the requests of checkArchive.
const checkTimeout = 5 * objstore.MaxPITRInterval

func (g *ownerGuard) checkArchive(ctx context.Context, sum *summary) error {
	loop.Sleep(ctx, g.untilTakeover(sum.Intent))
	for w := new(watch); ; {
		_, err := g.readOwn(ctx, sum.Dir, w)
		if archive.Permanent(err) {
			return nil // a missing or damaged archive says nothing about its writer
		}
		if !errors.Is(err, errWatching) || !loop.Sleep(ctx, retryInterval/2) {
			return err
		}
	}
}

// applyOverride ends a conflict if the operator has asked for that, and otherwise returns it.
func (g *ownerGuard) applyOverride(ctx context.Context) error {
	c, err := g.conflicts.get(ctx, conflictKey)
	if err != nil || c.Override == "" {
		return ignore(err, ErrNotFound)
	}
	if found, err := g.archive.HasOverride(ctx, c.Override); !found {
		return cmp.Or(err, c.err())
	}
	g.logger.Info("resuming backups and point-in-time recovery at the operator's request")
	return g.conflicts.delete(ctx, conflictKey)
}
