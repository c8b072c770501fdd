package archiver_test

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const movedText = "all running nodes have moved"

func TestCopyOfAStoppedRegionChangesNothingInherited(t *testing.T) {
	shortHour(t)
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.enable(0)
		r.put(3, "before")
		b, before := r.create(), r.mark()
		r.finished(b)
		r.failUploads("/snapshots/")
		running := r.create()
		time.Sleep(time.Second)
		r.d.Stop("eu")
		r.healStore()
		c.copyDisk(r)

		inherited := r.objects("")
		staging := r.start("clone")
		staging.put(5, "staging")
		staging.deleteBackup(b)
		own := staging.create()
		staging.expect("the copy's backup", staging.readBackup(own), staging.scan(orders))
		time.Sleep(25 * time.Second)
		r.d.Stop("clone")
		r.must(r.start("clone").service().DisablePITR(r.ctx, orders))
		staging.deleteTable()
		time.Sleep(30 * time.Second)
		for _, key := range c.changes() {
			added := !slices.Contains(inherited, key) && strings.Contains(key, "/pitr-") && (strings.Contains(key, "/data/") || strings.Contains(key, "/branches/"))
			if !added && strings.Contains(key, "/eu/") && !strings.Contains(key, own.ID) && !strings.Contains(key, "/presence/") {
				r.Errorf("the copy changed %s", key)
			}
		}
		override := staging.awaitUnconfirmed(movedText)
		entries, err := archive.New(archive.Config{Store: objstore.Over(r.d.Store).Archive()}).Outline(r.ctx, staging.service().RegionDir())
		r.must(err)
		for _, e := range entries {
			if b := e.Manifest.Backup; b != nil && (b.ID == own.ID) != (b.Unconfirmed == path.Base(override)) {
				r.Errorf("the store has the backup %+v", b)
			}
		}

		r.d.Stop("clone")
		r.d.Start("eu")
		r.expect("the backup", r.readBackup(b), before.want)
		r.expect("the running backup", r.readBackup(running), before.want)
		r.check(before, r.mark())
	})
}

func TestMovedNodesAreConfirmed(t *testing.T) {
	dirs := map[string]string{}
	options := processtest.Options{Regions: threeNodes.Regions, Durable: true, Configure: func(c *process.Config) {
		if dir, ok := dirs[string(c.Node.ID)]; ok {
			c.Node.Dir = dir
		}
		c.Node.Host = "host"
	}}
	all := []string{"eu-1", "eu-2", "eu-3"}
	for _, name := range all {
		dirs[name] = t.TempDir()
	}
	run(t, options, func(r *rig) {
		move := func(names ...string) {
			r.d.Stop(names...)
			for _, name := range names {
				to := t.TempDir()
				r.must(os.CopyFS(to, os.DirFS(dirs[name])))
				dirs[name] = to
			}
			r.d.Start(names...)
			r.put(3, strings.Join(names, ""))
			time.Sleep(35 * time.Second)
		}
		r.enable(0)
		move("eu-1", "eu-2")
		move("eu-3")
		r.checkStored(r.scan(orders))

		move(all...)
		paused := r.mark()
		leader, _ := r.catalogLeader(all...)
		if got := leader.archiveError(); got != "" {
			r.Errorf("PITR reports %q", got)
		}
		r.checkStored(paused.want)
		r.must(objstore.PutBytes(r.ctx, r.d.Store, leader.awaitUnconfirmed(movedText), nil))
		r.check(paused, r.mark())
		time.Sleep(20 * time.Second)
		r.checkStored(paused.want)
		r.checkNoGaps()
		if move := r.manifest().Move(); move != "" {
			r.Errorf("the archive is still in branch %s", move)
		}
	})
}

func TestCopyFromBeforeTheFirstBackupIsUnconfirmedAndWrapsNoKey(t *testing.T) {
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.must(r.service().CheckWriter(r.ctx)) // creates the system table, as metric history would
		c.copyDisk(r)
		r.finished(r.create())
		r.d.Stop("eu")
		c.keys = []seal.Key{{2}, {1}}
		r.start("clone").awaitUnconfirmed(movedText)
		time.Sleep(6 * time.Second)
		if changed := c.changes(); len(changed) > 0 {
			r.Errorf("the copy changed %v", changed)
		}
	}, seal.Key{1})
}

func TestCopyKeepsAnInheritedPin(t *testing.T) {
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.finished(r.create())
		c.copyDisk(r)
		point := archiver.Point{Region: "eu", RegionID: r.service().RegionDir().RegionID, Archive: "backup-1"}
		point.Table.ID = "table"
		r.must(r.start("clone").service().Unpin(r.ctx, "restore", point))
		if changed := strings.Join(c.changes(), " "); strings.Contains(changed, "/pins/") {
			r.Errorf("the copy changed %s", changed)
		}
	})
}

func TestConfirmationHoldsForOneStore(t *testing.T) {
	shortHour(t)
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		b := r.create()
		r.finished(b)
		r.d.Stop("eu")
		c.copyDisk(r)
		c.Store = objstore.NewMemory()
		markers, err := r.d.Store.List(r.ctx, "_roundtable/markers/", "", 1)
		r.must(err)
		r.must(objstore.PutBytes(r.ctx, c.Store, markers[0].Key, nil))
		r.must(objstore.PutBytes(r.ctx, c.Store, r.start("clone").awaitUnconfirmed(movedText), nil))
		time.Sleep(11 * time.Second)
		r.must(r.at("clone").service().CheckWriter(r.ctx))

		r.d.Stop("clone")
		c.Store = r.d.Store
		c.changes()
		r.start("clone").deleteBackup(b)
		r.at("clone").awaitError(objstore.ErrNotShared.Error())
		if changed := c.changes(); len(changed) > 0 {
			r.Errorf("the copy changed %v", changed)
		}
	})
}
