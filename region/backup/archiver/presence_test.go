package archiver_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// shortHour makes deletions wait for 10 s after a rollback.
func shortHour(t *testing.T) { archiver.ShortenDays(t, 24*10*time.Second) }

func (r *rig) deleteBackup(b *archiver.Backup) {
	r.Helper()
	_, err := r.service().Delete(r.ctx, r.ref(b))
	r.must(err)
}

// awaitError waits for a text in the error of a background task.
func (r *rig) awaitError(text string) {
	r.Helper()
	r.awaitHealth(text, func(h *status.ArchiveHealth) bool { return strings.Contains(strings.Join(h.Errors, "\n"), text) })
}

// awaitUnconfirmed waits until the status asks for a confirmation, and returns the object that gives it.
func (r *rig) awaitUnconfirmed(cause string) (override string) {
	r.Helper()
	r.awaitHealth(cause, func(h *status.ArchiveHealth) bool {
		return h.Degraded() && strings.Contains(h.Unconfirmed, cause) && strings.Contains(h.Unconfirmed, "backup confirm-move")
	})
	return r.service().Override(r.ctx)
}

func (r *rig) awaitRemoved(b *archiver.Backup) {
	r.Helper()
	r.d.Await("the backup's objects to go", func() bool { return len(r.objects(b.ID)) == 0 })
	r.awaitHealth("no errors", func(h *status.ArchiveHealth) bool { return len(h.Errors) == 0 })
}

func TestCopyDeletesNoOnDemandBackup(t *testing.T) {
	shortHour(t)
	for name, start := range map[string]func(*rig){
		"fresh": func(r *rig) { r.d.Start("clone") },
		"old":   func(r *rig) { time.Sleep(5 * time.Second); r.d.Start("clone") },
		"started first": func(r *rig) {
			r.d.Stop("eu")
			r.d.Start("clone")
			time.Sleep(5 * time.Second)
			r.d.Start("eu")
			r.at("clone").awaitError("deletions are stopped")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithClone(t, func(r *rig, c *clone) {
				r.put(3, "a")
				b, want := r.create(), r.scan(orders)
				r.finished(b)
				c.copyDisk(r)
				start(r)
				staging := r.at("clone")
				staging.deleteBackup(b)
				staging.deleteTable()
				staging.awaitError("deletions are stopped")
				override := r.awaitUnconfirmed("deletions are stopped")
				r.expect("a new backup of the original", r.readBackup(r.create()), want)

				// Neither a restart, nor a long outage of the original, nor its override frees the copy.
				r.d.Stop("eu", "clone")
				r.must(objstore.PutBytes(r.ctx, r.d.Store, override, nil))
				r.d.Start("clone")
				time.Sleep(20 * time.Second)
				r.d.Stop("clone")
				if marked := r.objects("/deleted/"); len(marked) > 0 {
					r.Errorf("the copy wrote %v", marked)
				}
				r.d.Start("eu")
				r.expect("the backup", r.readBackup(b), want)
				r.deleteBackup(b)
				r.awaitRemoved(b)
			})
		})
	}
}

func TestRollbackOnlyDelaysDeletions(t *testing.T) {
	shortHour(t)
	runWithClone(t, func(r *rig, c *clone) {
		b := r.create()
		r.finished(b)
		time.Sleep(3 * time.Second)
		c.copyDisk(r)
		time.Sleep(3 * time.Second)
		r.d.Stop("eu")
		restored := r.start("clone")
		restored.deleteBackup(b)
		restored.readBackup(restored.create())
		if restored.awaitError("deletions wait until"); len(r.objects(b.ID)) == 0 {
			r.Error("the backup was deleted at once")
		}
		restored.awaitRemoved(b)
	})
}

func TestCleanupKeepsBackupsOfAnotherHistory(t *testing.T) {
	shortHour(t)
	runWithClone(t, func(r *rig, c *clone) {
		r.put(3, "a")
		r.finished(r.create())
		c.copyDisk(r)
		b, want := r.create(), r.scan(orders)
		r.finished(b)
		r.d.Stop("eu")
		// A disk that is copied during CreateBackup has the hold, but not the record.
		staging := r.start("clone")
		_, err := staging.node.Node().UpdateTable(r.ctx, orders, func(t *catalog.Table) error {
			t.SetHold("backup-"+b.ID, true)
			return nil
		})
		r.must(err)
		r.d.Await("the review", func() bool {
			return !staging.node.Record(orders).Held() && !strings.Contains(strings.Join(staging.service().Records(r.ctx), " "), b.ID)
		})
		p, err := staging.service().ResolveBackup(r.ctx, r.ref(b))
		r.must(err)
		r.expect("the backup", staging.read(p), want)
	})
}

func TestDisablingPITRKeepsTheSystemBackupOfAnotherHistory(t *testing.T) {
	shortHour(t)
	runWithClone(t, func(r *rig, c *clone) {
		r.put(3, "a")
		r.enable(0)
		want := r.scan(orders)
		c.copyDisk(r)
		r.deleteTable()
		r.systemBackup()
		r.d.Stop("eu")
		staging := r.start("clone")
		r.must(staging.service().DisablePITR(r.ctx, orders))
		r.expect("the system backup", staging.readBackup(staging.systemBackup()), want)
	})
}

func TestPresenceOfAnIdleRegion(t *testing.T) {
	// Two rounds of a get and a put, which the fault sees twice.
	const want = 6
	run(t, processtest.Options{}, func(r *rig) {
		var requests atomic.Int64
		r.d.Store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
			if strings.Contains(key, "/presence/") {
				requests.Add(1)
			}
			return nil
		})
		r.create()
		time.Sleep(110 * time.Second)
		if got := requests.Load(); got != want {
			r.Errorf("got %d requests, want %d", got, want)
		}
	})
}
