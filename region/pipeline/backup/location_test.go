package backup_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/region/process"
)

const confirmText = "If this is the original, create the empty object "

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
			if strings.Contains(key, "/eu/") && !strings.Contains(key, own.ID) && !strings.Contains(key, "/presence/") {
				r.Errorf("the copy changed %s", key)
			}
		}
		staging.awaitError(confirmText)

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
		r.must(objstore.PutBytes(r.ctx, r.d.Store, leader.awaitError(confirmText), nil))
		r.check(paused, r.mark())
		time.Sleep(20 * time.Second)
		r.checkStored(paused.want)
		r.checkNoGaps()
	})
}
