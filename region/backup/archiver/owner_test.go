package archiver_test

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// clone is a second node that runs on a copy of the disk of eu-1, with the same object store.
type clone struct {
	objstore.Store
	source, dir string
	keys        []seal.Key
	// originalInterval is the PITR interval of eu-1, and interval that of the clone.
	originalInterval, interval time.Duration

	mu      sync.Mutex
	changed []string
}

func (c *clone) note(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed = append(c.changed, key)
}

// changes returns the keys that the clone has written or deleted since the last call.
func (c *clone) changes() (keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys, c.changed = c.changed, nil
	return keys
}

func (c *clone) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	c.note(key)
	return c.Store.Put(context.WithValue(ctx, c, true), key, body)
}

func (c *clone) Delete(ctx context.Context, key string) error {
	c.note(key)
	return c.Store.Delete(ctx, key)
}

func runWithClone(t *testing.T, test func(*rig, *clone)) { runWithCloneOn(t, "", test) }

// runWithCloneOn gives both a host. Without one, their locations do not distinguish them.
func runWithCloneOn(t *testing.T, host string, test func(*rig, *clone), keys ...seal.Key) {
	(&clone{keys: keys}).run(t, host, test)
}

func (c *clone) run(t *testing.T, host string, test func(*rig, *clone)) {
	dir := filepath.Join(t.TempDir(), "clone")
	configure := func(config *process.Config) {
		config.Remotes, config.Node.Host, config.Node.Keys = nil, host, c.keys
		if config.Node.ID == "eu-1" {
			c.source, config.ObjectStore.PITRInterval = config.Node.Dir, c.originalInterval
		} else if config.Node.Region == "eu" {
			config.Node.ID, config.Node.Dir, config.ObjectStore.Backend = "eu-1", c.dir, c
			config.ObjectStore.PITRInterval = c.interval
		}
	}
	run(t, processtest.Options{Regions: map[string]int{"eu": 1, "clone": 1}, Durable: true, Configure: configure}, func(r *rig) {
		r.d.Stop("clone")
		r.d.Net.Cut("eu-1", "clone-1")
		n := r.d.At("clone")
		n.Region, c.Store, c.dir = "eu", r.d.Store, dir
		n.Client = n.ClientAs("key", "secret")
		test(r, c)
	})
}

// copyDisk takes a snapshot of the running original.
func (c *clone) copyDisk(r *rig) {
	synctest.Wait()
	r.must(sparse.CopyDir(c.dir, c.source))
}

// recoverDisk forces a recovery from a copy of the original's disk, which needs a checkpoint.
func (c *clone) recoverDisk(r *rig) {
	r.d.Stop("eu")
	c.copyDisk(r)
	r.d.Start("eu")
	_, err := node.Recover(r.ctx, node.Config{Dir: c.dir, Dial: r.d.Net.Dialer("clone-1")}, func(*recovery.Assessment) error { return nil })
	r.must(err)
}

func (r *rig) start(name string) *rig {
	r.d.Start(name)
	return r.at(name)
}

func (r *rig) archiveError() string {
	if stats := r.service().Stats(); len(stats) > 0 {
		return stats[0].Error
	}
	return "no archiver"
}

// awaitConflict returns the object that ends the conflict.
func (r *rig) awaitConflict() (override string) {
	r.Helper()
	r.d.Await("the other copy to be reported", func() bool { return strings.Contains(r.archiveError(), "Another running copy") })
	return r.service().Override(r.ctx)
}

func (r *rig) manifest() *archive.Manifest {
	r.Helper()
	t := r.node.Record(orders)
	m, err := r.node.Backups().Archive().ReadManifest(r.ctx, archive.Dir{Region: "eu", RegionID: t.PITR.RegionID, TableID: t.ID, Name: t.PITR.ID})
	r.must(err)
	return m
}

// checkStored reads the latest state that the stored manifest has.
func (r *rig) checkStored(want contents) {
	r.Helper()
	m := r.manifest()
	latest, _ := m.Latest()
	if time.Since(time.UnixMilli(latest)) >= 30*time.Second {
		r.Errorf("at %v the store ends at %v", time.Now(), time.UnixMilli(latest))
	}
	r.expect("the store", r.read(r.point(time.UnixMilli(latest))), want)
}

func TestCopyLeavesTheOriginalsArchiveAlone(t *testing.T) {
	for name, age := range map[string]time.Duration{"fresh": 0, "old": 25 * time.Second} {
		t.Run(name, func(t *testing.T) {
			runWithClone(t, func(r *rig, c *clone) {
				r.enable(0)
				r.put(3, "before")
				b, before := r.create(), r.mark()
				r.finished(b)
				time.Sleep(15 * time.Second)
				c.copyDisk(r)
				time.Sleep(age)
				staging := r.start("clone")
				staging.put(5, "staging")
				r.put(4, "production")
				time.Sleep(35 * time.Second)
				for _, key := range c.changes() {
					if age > 0 || !strings.Contains(key, "/changes/") {
						r.Fatalf("the copy changed %s", key)
					}
				}
				staging.awaitConflict()
				r.checkStored(r.scan(orders))
				if _, err := staging.service().Create(r.ctx, orders, "test"); err == nil {
					r.Error("the copy started a backup")
				}

				// The conflict outlasts a restart of the copy during an outage of the original.
				r.d.Stop("eu", "clone")
				r.d.Start("clone")
				staging.put(6, "staging")
				_, err := staging.service().Delete(r.ctx, staging.ref(b))
				r.must(err)
				staging.deleteTable()
				time.Sleep(200 * time.Second)
				if keys := c.changes(); len(keys) > 0 {
					r.Fatalf("the copy changed %v", keys)
				}
				r.d.Start("eu")
				time.Sleep(15 * time.Second)
				r.checkStored(r.scan(orders))
				r.check(before, r.mark())
				r.checkNoGaps()
				r.expect("the backup", r.readBackup(b), before.want)
			})
		})
	}
}

func TestCopyThatDisablesPITRAtOnceDeletesNothing(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	runWithClone(t, func(r *rig, c *clone) {
		r.enable(0)
		c.copyDisk(r)
		r.must(r.start("clone").service().DisablePITR(r.ctx, orders))
		time.Sleep(time.Minute)
		if keys := c.changes(); len(keys) > 0 {
			r.Fatalf("the copy changed %v", keys)
		}
	})
}

func TestRecoveredCopyWaitsForTheOriginal(t *testing.T) {
	runWithClone(t, func(r *rig, c *clone) {
		r.enable(0)
		c.recoverDisk(r)
		time.Sleep(20 * time.Second)
		r.start("clone").put(5, "staging")
		r.put(4, "production")
		time.Sleep(35 * time.Second)
		if keys := c.changes(); len(keys) > 0 {
			r.Fatalf("the copy changed %v", keys)
		}
		r.at("clone").awaitConflict()
		r.checkStored(r.scan(orders))
		r.checkNoGaps()
	})
}

func TestRecoveryKeepsABackupThatWasCompleted(t *testing.T) {
	archiver.ShortenDays(t, 20*time.Second)
	runWithClone(t, func(r *rig, c *clone) {
		r.put(3, "a")
		r.failUploads("/snapshots/")
		b, want := r.create(), r.scan(orders)
		c.recoverDisk(r)
		r.healStore()
		r.expect("the backup", r.readBackup(b), want)
		r.d.Stop("eu")
		recovered := r.start("clone")
		time.Sleep(90 * time.Second)
		if len(r.objects("/manifests/")) == 0 {
			r.Fatal("the backup was deleted from the store")
		}
		r.expect("the backup after the recovery", recovered.readBackup(b), want)
	})
}

func TestRollbackContinuesTheArchive(t *testing.T) {
	runWithClone(t, func(r *rig, c *clone) {
		r.enable(0)
		r.put(3, "before")
		before := r.mark()
		c.copyDisk(r)
		r.put(4, "undone")
		time.Sleep(25 * time.Second)
		r.d.Stop("eu")
		restored := r.start("clone")
		restored.put(2, "after")
		time.Sleep(50 * time.Second)
		restored.checkStored(restored.scan(orders))
		restored.check(before, restored.mark())

		// The earlier history returns, and is now the one that has to stand back.
		override := r.start("eu").awaitConflict()
		restored.checkStored(restored.scan(orders))
		r.d.Stop("clone")
		r.must(objstore.PutBytes(r.ctx, r.d.Store, override, nil))
		r.d.Await("archiving to resume", func() bool { return r.archiveError() == "" })
		time.Sleep(15 * time.Second)
		r.checkStored(r.scan(orders))
	})
}

func TestSupersededArchiverStandsBack(t *testing.T) {
	runWithClone(t, func(r *rig, c *clone) {
		r.enable(0)
		c.copyDisk(r)
		// Only the original loses the store, so the copy takes it for dead.
		r.d.Store.SetFault(func(ctx context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpPut && ctx.Value(c) == nil {
				return errors.New("the store is unreachable")
			}
			return nil
		})
		other := r.start("clone")
		other.put(2, "other")
		time.Sleep(40 * time.Second)
		r.healStore()
		r.put(3, "superseded")
		r.awaitConflict()
		other.checkStored(other.scan(orders))
		other.checkNoGaps()
	})
}

func TestRestartKeepsTheLag(t *testing.T) {
	run(t, processtest.Options{Durable: true}, func(r *rig) {
		r.enable(0)
		for i := range 4 {
			r.put(3, "a")
			time.Sleep(time.Duration(3*i) * time.Second)
			r.d.Stop("eu")
			r.d.Start("eu")
			for range 20 {
				time.Sleep(time.Second)
				if lag := time.Since(time.UnixMilli(r.manifest().Resolved)); lag >= 30*time.Second {
					r.Fatalf("the store trails by %v", lag)
				}
			}
		}
	})
}
