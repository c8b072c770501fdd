package archiver_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

// lose deletes the objects whose key contains a text.
func (r *rig) lose(text string) (putBack func()) {
	saved := map[string][]byte{}
	for _, key := range r.objects(text) {
		data, err := objstore.GetBytes(r.ctx, r.d.Store, key, 1<<20)
		r.must(errors.Join(err, r.d.Store.Delete(r.ctx, key)))
		saved[key] = data
	}
	return func() {
		for key, data := range saved {
			r.must(objstore.PutBytes(r.ctx, r.d.Store, key, data))
		}
	}
}

func (r *rig) awaitHealth(what string, ok func(*regionstatus.ArchiveHealth) bool) {
	r.Helper()
	r.d.Await(what, func() bool {
		time.Sleep(time.Second)
		h := r.node.Status(r.ctx).Archive
		return h != nil && ok(h)
	})
}

func (r *rig) awaitWindow(what string, ok func(archiver.Window) bool) {
	r.Helper()
	r.d.Await(what, func() bool {
		time.Sleep(time.Second)
		return ok(r.window())
	})
}

func hasGap(w archiver.Window) bool   { return len(w.Gaps) > 0 }
func repaired(w archiver.Window) bool { return hasGap(w) && !w.Gaps[0].To.IsZero() }

func TestLostChangesShrinkTheWindowUntilTheyAreBack(t *testing.T) {
	archiver.VerifyEvery(t, 10*time.Second)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		r.enable(0)
		before := r.mark()
		r.put(6, "b")
		r.node.Split(orders)
		lost := r.mark()
		r.check(lost)
		r.failUploads("/snapshots/")
		putBack := r.lose("/changes/")
		r.awaitWindow("the gap", hasGap)
		if w, s := r.window(), r.service().Stats()[0]; !w.Latest.Before(lost.at) || !strings.Contains(s.Error, "is missing") {
			r.Errorf("window %+v, status %+v", w, s)
		}
		if _, err := r.service().ResolveTime(r.ctx, "eu", orders, time.Time{}); storage.KindOf(err) != storage.Unavailable {
			r.Errorf("the latest state during the repair: %v", err)
		}
		r.healStore()
		r.awaitWindow("the new snapshot", repaired)
		r.put(2, "c")
		r.check(before, r.mark())
		r.refused(lost.at)
		stored, err := r.node.Backups().Archive().Inventory(r.ctx, archive.Dir{})
		if r.must(err); len(stored[0].Manifest.Lost()) != 1 || len(stored[0].Manifest.Snapshots) != 2 {
			r.Errorf("the store has %+v", stored[0].Manifest)
		}
		putBack()
		r.awaitWindow("the gap to close", func(w archiver.Window) bool { return !hasGap(w) })
		r.check(lost)
	})
}

// Await gives up before the first pass is due.
func TestFailedRestoreInAnotherRegionStartsTheRepair(t *testing.T) {
	run(t, threeRegions, func(r *rig) {
		r.node.MakeStrong(orders, "us", "ap")
		r.put(5, "a")
		r.enable(0)
		old, us := r.mark(), r.at("us")
		r.lose("/snapshots/")
		p, err := us.service().ResolveTime(r.ctx, "eu", orders, time.Time{})
		r.must(err)
		request := restore.Request{Point: p, Table: p.Table}
		request.Table.Name = "copy"
		_, err = us.node.Restores().Start(r.ctx, request)
		r.must(err)
		r.awaitWindow("the new snapshot", repaired)
		r.refused(old.at)
		r.check(moment{r.window().Earliest, old.want})
	})
}

func TestIdleArchiveRecoversFromLosingEverything(t *testing.T) {
	archiver.VerifyEvery(t, 10*time.Second)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		r.enable(0)
		time.Sleep(15 * time.Second)
		r.lose("/pitr-")
		out, err := r.node.Client.DescribeContinuousBackups(r.ctx, &dynamodb.DescribeContinuousBackupsInput{TableName: new(orders)})
		if r.must(err); out.ContinuousBackupsDescription.PointInTimeRecoveryDescription.LatestRestorableDateTime != nil {
			r.Error("a time is offered without a manifest")
		}
		r.awaitWindow("the new snapshot", repaired)
		r.check(r.mark())
	})
}

func TestDeletionWaitsForTheRepair(t *testing.T) {
	archiver.VerifyEvery(t, 10*time.Second)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		r.enable(0)
		want := r.scan(orders)
		r.failUploads("/snapshots/")
		r.lose("/snapshots/")
		r.awaitWindow("an empty window", func(w archiver.Window) bool { return w.Unusable != "" })
		r.deleteTable()
		time.Sleep(5 * time.Second)
		r.healStore()
		r.expect("the system backup", r.readBackup(r.systemBackup()), want)
		r.lose("/snapshots/")
		r.awaitHealth("its loss", func(h *regionstatus.ArchiveHealth) bool { return h.Unusable == 1 })
	})
}

func TestDamagedBackupIsReportedAndDeletable(t *testing.T) {
	archiver.ShortenDays(t, time.Minute)
	archiver.VerifyEvery(t, 10*time.Second)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		b := r.create()
		r.finished(b)
		for _, area := range []string{"/manifests/", "/snapshots/"} {
			putBack := r.lose(area)
			r.awaitHealth("the loss", func(h *regionstatus.ArchiveHealth) bool { return h.Unusable == 1 && h.Findings[0].Backup == b.ID })
			out, err := r.node.Client.ListBackups(r.ctx, &dynamodb.ListBackupsInput{})
			r.must(err)
			_, err = r.service().ResolveBackup(r.ctx, r.ref(b))
			if status := out.BackupSummaries[0].BackupStatus; status != types.BackupStatusDeleted || !strings.Contains(fmt.Sprint(err), area[1:]) {
				r.Errorf("without %s the backup is %s: %v", area, status, err)
			}
			putBack()
			r.awaitHealth("the repair", func(h *regionstatus.ArchiveHealth) bool { return !h.Degraded() })
			r.expect("the backup", r.readBackup(b), r.scan(orders))
		}
		r.lose(".parts")
		r.awaitHealth("the loss", (*regionstatus.ArchiveHealth).Degraded)

		// A write-once store refuses the deletion, which must be neither hidden nor forgotten.
		r.d.Store.SetFault(func(_ context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpDelete {
				return objstore.ErrDenied
			}
			return nil
		})
		_, err := r.service().Delete(r.ctx, r.ref(b))
		r.must(err)
		r.awaitHealth("the refusal", func(h *regionstatus.ArchiveHealth) bool { return h.Unusable == 0 && len(h.Errors) == 1 })
		r.healStore()
		r.deleteTable()
		r.awaitClean()
		r.awaitHealth("the recovery", func(h *regionstatus.ArchiveHealth) bool { return !h.Degraded() })
	})
}

func TestOutageOfAnIdleArchive(t *testing.T) {
	archiver.VerifyEvery(t, 10*time.Second)
	run(t, processtest.Options{Durable: true}, func(r *rig) {
		r.put(5, "a")
		r.enable(0)
		before := r.mark()
		time.Sleep(45 * time.Second)
		r.failStore("")
		failed := time.Now()
		time.Sleep(40 * time.Second)
		r.d.Stop("eu")
		r.d.Start("eu")
		r = r.at("eu")
		r.awaitHealth("the error", func(h *regionstatus.ArchiveHealth) bool {
			return h.Failing == 1 && h.Findings[0].Damage == "" && len(r.service().Stats()) > 0
		})
		if w := r.window(); w.Latest.After(failed) || failed.Sub(w.Latest) >= 30*time.Second || hasGap(w) || w.Unusable != "" {
			r.Errorf("the store failed at %v, and the window is %+v", failed, w)
		}
		if s := r.service().Stats()[0]; s.Archived.After(failed) {
			r.Errorf("the restart reset the lag: %+v", s)
		}
		r.healStore()
		r.awaitHealth("the recovery", func(h *regionstatus.ArchiveHealth) bool { return h.Failing == 0 })
		r.check(before)
		r.checkNoGaps()
	})
}

func TestPassKeepsItsRateAndSurvivesItsLeader(t *testing.T) {
	archiver.VerifyEvery(t, 20*time.Second)
	archiver.LimitStep(t, 0)
	slow := func(c *process.Config) { c.ObjectStore.VerifyBandwidth = archive.RequestBytes }
	run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 4, Configure: slow}, func(r *rig) {
		r.put(100, "a")
		r.finished(r.create())
		var mu sync.Mutex
		var chunks []string
		var times []time.Time
		r.d.Store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
			mu.Lock()
			defer mu.Unlock()
			if strings.Contains(key, "/snapshots/") && path.Ext(key) == "" {
				chunks, times = append(chunks, key), append(times, time.Now())
			}
			return nil
		})
		r.d.Await("half of the pass", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(chunks) >= 2
		})
		time.Sleep(time.Second)
		leader, other := r.catalogLeader(r.d.NodesOf("eu")...)
		r.d.Stop(leader.node.Name)
		other.awaitHealth("the pass", func(h *regionstatus.ArchiveHealth) bool { return h.Archives == 1 && h.Unverified == 0 })
		mu.Lock()
		defer mu.Unlock()
		// Each step makes five requests.
		if len(slices.Compact(slices.Sorted(slices.Values(chunks[:4])))) != 4 || times[1].Sub(times[0]) < 4*time.Second {
			r.Errorf("read %v at %v", chunks, times)
		}
	})
}
