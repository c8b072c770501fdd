package archiver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// verifier reads the region's backups and PITR archives in turns, one step at a time. It runs on
// the catalog leader, and is the only source of the health tracker's targets.
type verifier struct {
	localRegion
	archive   *archive.Archive
	stores    *objstore.Stores
	logger    *slog.Logger
	backups   records[backupRecord]
	summaries records[summary]
	owner     *ownerGuard
	location  *locationGuard
	health    *healthTracker

	// suspected wakes the verifier, and losses counts its discoveries.
	suspected chan struct{}
	losses    atomic.Int64
}

// verifierTerm is the verifier's state during one period as catalog leader. Only the goroutine of
// verifier.run uses it.
type verifierTerm struct {
	*verifier
	// targets is keyed by archive name. The health tracker has a copy of the map that shares the
	// values, so a target is replaced and never changed.
	targets            map[string]*target
	discovered, polled time.Time
	// nextStepAt is when the rate allows the next step.
	nextStepAt time.Time
	// served keeps a request that is repeated, or cannot be deleted, from costing a search each time.
	served map[[2]string]bool
	// All archives share their keys. When one of lostKeys is first found, the other archives become
	// urgent: they begin a pass at once.
	lostKeys, urgent map[string]bool
}

// suspect asks a directory's region to verify an object. If that fails, the next pass finds the loss.
func (v *verifier) suspect(ctx context.Context, dir archive.Dir, object string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if v.owner.mayWriteTo(ctx, dir) == nil && v.archive.Suspect(ctx, dir, object) == nil {
		loop.Signal(v.suspected)
	}
}

func (v *verifier) run(ctx context.Context) {
	active := func() bool { return v.leadsCatalog() && ctx.Err() == nil }
	for ctx.Err() == nil {
		changed := v.catalog().Changed()
		term := &verifierTerm{verifier: v, lostKeys: map[string]bool{}, urgent: map[string]bool{}}
		for woken := false; active(); {
			select {
			case <-time.After(term.round(ctx, woken)):
				woken = false
			case <-v.suspected:
				woken = true
			case <-ctx.Done():
			}
		}
		v.health.setTargets(nil)
		loop.Wait(ctx, time.Second, changed)
	}
}

// round handles readers' reports, takes the step that is most overdue, and returns the time to wait.
func (v *verifierTerm) round(ctx context.Context, woken bool) time.Duration {
	if age := time.Since(v.discovered); age >= verifyDelay || len(v.targets) == 0 && age >= sweepInterval {
		v.served = map[[2]string]bool{}
		if v.health.noteOutcome(ctx, "list the backups to verify", v.discover(ctx)) != nil {
			return retryInterval
		}
	}
	if woken || len(v.targets) > 0 && time.Since(v.polled) >= min(v.interval, time.Minute) {
		v.polled = time.Now()
		// Failures show in the store's health or in the target.
		_ = v.archive.Suspects(ctx, v.regionDir(), func(dir archive.Dir, object string) error {
			return v.serve(ctx, dir, object)
		})
	}
	if rest := time.Until(v.nextStepAt); rest > 0 {
		return min(rest, retryInterval)
	}
	var next *target
	now := v.now()
	for _, t := range v.targets {
		if t.backupID == "" && !v.isCurrentArchive(t.dir) {
			v.forget(t.dir.Name)
		} else if next == nil || v.due(t, now).Before(v.due(next, now)) {
			next = t
		}
	}
	if next == nil || v.due(next, now).After(now) {
		return retryInterval
	}
	err := v.step(ctx, *next, func(ctx context.Context, c *check, s *archive.Scrubber) error {
		if v.urgent[next.dir.Name] {
			c.Pass = &pass{Began: now}
		}
		return c.advance(ctx, s, now)
	})
	if err == nil { // otherwise the target has the error
		delete(v.urgent, next.dir.Name)
	}
	return 0
}

func (v *verifierTerm) due(t *target, now time.Time) time.Time {
	if v.urgent[t.dir.Name] && t.Error == "" {
		return time.Time{}
	}
	return t.due(now)
}

func (v *verifierTerm) forget(name string) {
	delete(v.targets, name)
	delete(v.urgent, name)
	v.health.removeTarget(name)
}

// noteLostKey makes all archives urgent, except the one in which the loss was found.
func (v *verifierTerm) noteLostKey(key string, found archive.Dir) {
	if key == "" || v.lostKeys[key] {
		return
	}
	v.lostKeys[key] = true
	for name := range v.targets {
		if name != found.Name {
			v.urgent[name] = true
		}
	}
}

func (v *verifierTerm) serve(ctx context.Context, dir archive.Dir, object string) error {
	key := [2]string{dir.Name, object}
	if v.served[key] {
		return nil
	}
	// The directory may be new, or have become a system backup.
	if err := v.discover(ctx); err != nil {
		return err
	}
	var err error
	if t := v.targets[dir.Name]; t != nil {
		err = v.step(ctx, *t, func(ctx context.Context, c *check, s *archive.Scrubber) error {
			return c.confirm(ctx, s, object, v.now())
		})
	}
	v.served[key] = err == nil
	return err
}

// step runs verify, charges its cost, and publishes the outcome.
func (v *verifierTerm) step(ctx context.Context, t target, work func(context.Context, *check, *archive.Scrubber) error) error {
	scrubber, failing, knownDamage := v.archive.NewScrubber(), t.Error != "", t.finding().Damage
	if now := time.Now(); v.nextStepAt.Before(now) {
		v.nextStepAt = now
	}
	err := within(ctx, time.Hour, func(ctx context.Context) error {
		return v.verify(ctx, &t, scrubber, func(c *check) error { return work(ctx, c, scrubber) })
	})
	seconds := float64(max(scrubber.Cost, archive.RequestBytes)) / float64(v.stores.VerifyBandwidth())
	v.nextStepAt = v.nextStepAt.Add(time.Duration(seconds * float64(time.Second)))
	if err != nil {
		t.Error, t.Updated = errorText(err), v.now()
	}
	if errors.Is(err, ErrNotFound) {
		v.forget(t.dir.Name)
		return nil
	}
	if damage := t.finding().Damage; damage == "" && knownDamage != "" {
		clear(v.lostKeys) // a key may be back, and can then be lost again
	} else if damage != knownDamage {
		v.noteLostKey(scrubber.LostKey, t.dir)
	}
	if err != nil && !failing && ctx.Err() == nil {
		v.logger.Warn("failed to verify the backup archive; will retry", "table", t.table, "backup", t.backupID, "error", err)
	}
	v.targets[t.dir.Name] = &t
	v.health.putTarget(&t)
	return err
}

// discover reads the targets from the catalog and the system table.
func (v *verifierTerm) discover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	targets := map[string]*target{}
	for _, table := range v.storedTables() {
		if table.PITR == nil {
			continue
		}
		t := &target{dir: v.pitrDir(table), table: table.Name, created: time.UnixMilli(table.PITR.SinceMillis)}
		if err := ignore(v.loadCheck(ctx, t), ErrNotFound); err != nil {
			return err
		}
		targets[t.dir.Name] = t
	}
	err := v.backups.sweep(ctx, systable.Range{}, func(_ context.Context, b *backupRecord) (bool, error) {
		if b.Status == Available && !b.gone(v.now()) {
			b.Check.Unusable = cmp.Or(b.Check.Unusable, b.Damage)
			targets[b.Dir.Name] = &target{check: b.Check, dir: b.Dir, table: b.Table.Name, created: b.Created, backupID: b.ID}
		}
		return false, nil
	})
	if err == nil {
		v.discovered, v.targets = time.Now(), targets
		v.health.setTargets(maps.Clone(targets))
	}
	return err
}
