package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// These are variables so that tests need not simulate days.
var (
	// verifyDelay is the age of a directory at its first pass, and verifyInterval the period of passes.
	verifyDelay, verifyInterval = 10 * time.Minute, 24 * time.Hour
	// recheckInterval is the period at which lost objects are looked for again, and errors retried.
	recheckInterval = 5 * time.Minute
	// verifyStepCost is the work between two checkpoints of a pass.
	verifyStepCost int64 = 64 << 20
)

var errConcurrentCheck = errors.New("another node is verifying the archive")

// check is the state of a directory's verification. It is part of the backup's record or of the
// PITR summary.
type check struct {
	// Updated is the time of the last step, and Verified the start of the last complete pass.
	Updated  time.Time `json:"updated"`
	Verified time.Time `json:"verified,omitzero"`
	// Pass is the one in progress. Otherwise Next is when one begins.
	Pass *pass     `json:"pass,omitempty"`
	Next time.Time `json:"next,omitzero"`

	Damage archive.Damage `json:"damage,omitempty"`
	// Unusable says why nothing can be restored: the manifest is lost, or an object of a backup.
	Unusable string `json:"unusable,omitempty"`
	// Error is why the last step failed, and Skipped why the last pass was incomplete.
	Error   string `json:"error,omitempty"`
	Skipped string `json:"skipped,omitempty"`
}

// pass is one reading of all objects of a directory.
type pass struct {
	Began   time.Time      `json:"began"`
	Cursor  archive.Cursor `json:"cursor"`
	Found   archive.Damage `json:"found,omitempty"`
	Skipped string         `json:"skipped,omitempty"`
}

// target is a directory to verify.
type target struct {
	check
	dir     archive.Dir
	table   string
	created time.Time
	// backupID is empty for the PITR archive of a table.
	backupID string
}

// due returns the time of the next step.
func (t *target) due(now time.Time) time.Time {
	switch {
	case t.Updated.IsZero():
		return t.created.Add(verifyDelay)
	case t.Updated.After(now): // the clock was set back
		return time.Time{}
	case t.Pass != nil && t.Error == "":
		return t.Updated
	case t.Error != "" || t.Unusable != "" || len(t.Damage) > 0:
		return t.Updated.Add(recheckInterval)
	}
	return t.Next
}

// loadCheck reads t.check. It returns ErrNotFound if the directory is incomplete or no longer wanted.
func (v *verifier) loadCheck(ctx context.Context, t *target) error {
	if t.backupID != "" {
		b, err := v.backups.get(ctx, t.backupID)
		if err != nil || b.gone(v.now()) {
			return cmp.Or(err, ErrNotFound)
		}
		t.check = b.Check
		return nil
	}
	sum, err := v.summaries.get(ctx, t.dir.Name)
	if err != nil || sum.Resolved == 0 || !v.isCurrentArchive(t.dir) {
		return cmp.Or(err, ErrNotFound)
	}
	t.check = sum.Check
	return nil
}

// isCurrentArchive reports whether a table's PITR writes to a directory.
func (v *verifier) isCurrentArchive(dir archive.Dir) bool {
	table, ok := v.catalog().State().Stored(dir.TableID)
	return ok && archivesTo(table, dir.Name)
}

func (v *verifier) saveCheck(ctx context.Context, t *target) error {
	previous := t.Updated
	t.Updated = v.now()
	replace := func(stored *check, gone bool) error {
		if gone {
			return ErrNotFound
		} else if !stored.Updated.Equal(previous) {
			return errConcurrentCheck
		}
		*stored = t.check
		return nil
	}
	if t.backupID == "" {
		return v.summaries.update(ctx, t.dir.Name, func(sum *summary) error { return replace(&sum.Check, sum.Disabled) })
	}
	return v.backups.update(ctx, t.backupID, func(b *backupRecord) error {
		b.Damage = t.Unusable
		return replace(&b.Check, b.gone(v.now()))
	})
}

// verify runs one step on a directory, and stores the outcome in its record and then in the store.
func (v *verifier) verify(ctx context.Context, t *target, scrubber *archive.Scrubber, step func(*check) error) error {
	if err := cmp.Or(v.loadCheck(ctx, t), v.owner.mayWrite(ctx)); err != nil {
		return err
	}
	before, err := t.check, scrubber.Open(ctx, t.dir)
	m := scrubber.Manifest
	if archive.IsLoss(err) {
		t.Unusable, t.Pass, t.Next, err = err.Error(), nil, time.Time{}, nil
	} else if err == nil {
		if t.Updated.IsZero() {
			t.Damage = m.Damage // a system backup inherits that of its PITR archive
		}
		err = step(&t.check)
		t.Unusable = backupDamage(m, t.Damage)
	}
	t.Error = errorText(err)
	if err := v.saveCheck(ctx, t); err != nil {
		return err
	}
	if before.Unusable == "" && t.Unusable != "" || slices.ContainsFunc(t.Damage, func(l archive.Loss) bool { return !names(before.Damage, l.Object) }) {
		v.losses.Add(1)
		v.logger.Error("the backup archive has lost data", "table", t.table, "backup", t.backupID, "error", t.finding().Damage)
	}
	if m != nil && !slices.Equal(m.Damage, t.Damage) {
		err = cmp.Or(err, v.storeDamage(ctx, t))
	}
	if err != nil && t.Error == "" {
		t.Error = errorText(err)
		return cmp.Or(v.saveCheck(ctx, t), err)
	}
	return err
}

// storeDamage waits while the region may be a copy, whose findings would replace the original's.
func (v *verifier) storeDamage(ctx context.Context, t *target) error {
	if err := v.location.checkConfirmed(ctx); err != nil {
		return err
	}
	return v.archive.WriteDamage(ctx, t.dir, t.Damage)
}

func names(d archive.Damage, object string) bool {
	return slices.ContainsFunc(d, func(l archive.Loss) bool { return l.Object == object })
}

// backupDamage says why d keeps a backup from being restored, if it does.
func backupDamage(m *archive.Manifest, d archive.Damage) string {
	if m.Backup == nil || len(d) == 0 {
		return ""
	}
	damaged := *m
	damaged.Damage = d
	_, err := damaged.At(m.Backup.Time)
	return errorText(err)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%.400s", err)
}

// advance continues the pass, or begins one if that is due or a lost object is back.
func (c *check) advance(ctx context.Context, scrubber *archive.Scrubber, now time.Time) error {
	if c.Pass == nil {
		back, err := c.recheck(ctx, scrubber)
		if err != nil || !back && now.Before(c.Next) && !c.Updated.After(now) {
			return err
		}
		c.Pass = &pass{Began: now}
	}
	p := c.Pass
	done, err := scrubber.Step(ctx, &p.Cursor, verifyStepCost)
	c.add(scrubber)
	p.Skipped = cmp.Or(p.Skipped, errorText(scrubber.Skipped))
	switch c.Skipped = cmp.Or(p.Skipped, c.Skipped); {
	case !done:
	case p.Skipped != "":
		c.Pass, c.Next = nil, now.Add(verifyInterval/24)
	default:
		c.Pass, c.Next, c.Verified, c.Damage, c.Skipped = nil, p.Began.Add(verifyInterval), p.Began, p.Found, ""
	}
	return err
}

// recheck forgets the losses that have expired or been repaired. One that stands for several
// objects stays until a pass has read them all.
func (c *check) recheck(ctx context.Context, scrubber *archive.Scrubber) (back bool, _ error) {
	var remaining archive.Damage
	for _, l := range c.Damage.With(scrubber.Manifest) {
		intact, err := scrubber.Intact(ctx, l.Object)
		if err != nil {
			return false, err
		}
		if back = back || intact; !intact || l.More {
			remaining = append(remaining, l)
		}
	}
	c.Damage = remaining
	return back, nil
}

// confirm verifies an object that a reader has reported. One loss suggests more, so it begins a pass.
func (c *check) confirm(ctx context.Context, scrubber *archive.Scrubber, object string, now time.Time) error {
	if object == "" || names(c.Damage, object) {
		return nil
	}
	err := scrubber.Confirm(ctx, object)
	if !slices.Equal(c.Damage, c.Damage.With(scrubber.Manifest, scrubber.Found...)) {
		c.Pass = cmp.Or(c.Pass, &pass{Began: now})
		c.add(scrubber)
	}
	return err
}

func (c *check) add(scrubber *archive.Scrubber) {
	c.Damage = c.Damage.With(scrubber.Manifest, scrubber.Found...)
	c.Pass.Found = c.Pass.Found.With(scrubber.Manifest, scrubber.Found...)
}
