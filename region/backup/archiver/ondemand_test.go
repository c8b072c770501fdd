package archiver_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

func TestBackupReflectsItsRequestTime(t *testing.T) {
	run(t, threeNodes, func(r *rig) {
		r.put(20, "before")
		stop := r.at("eu-2").count(30 * time.Millisecond)
		time.Sleep(time.Second)
		r.failStore("") // the scan then sees the later writes
		began := time.Now()
		b := r.create()
		created := time.Now()
		r.put(30, "after")
		r.remove("k0", "k1", "k25")
		if _, err := r.service().Delete(r.ctx, r.ref(b)); !errors.Is(err, archiver.ErrCreating) {
			r.Errorf("deleting a running backup: %v", err)
		}
		r.healStore()
		got := r.at("eu-3").readBackup(b)
		r.checkCounters(got, stop(), began, created)
		for i := range 20 {
			if got[fmt.Sprint("k", i)] != "before" || len(got) != 20+counters {
				r.Fatalf("got %v", got)
			}
		}
	})
}

func TestBackupOfSeveralBlocksSurvivesFailover(t *testing.T) {
	o := threeNodes
	o.Partitions = 1
	run(t, o, func(r *rig) {
		r.put(14, strings.Repeat("x", 390<<10))
		want := r.scan(orders)
		r.failStore(".parts")
		b := r.create()
		r.put(3, "after")
		leader, other := r.catalogLeader(r.d.NodesOf("eu")...)
		r.d.Stop(leader.node.Name)
		r.healStore()
		other.expect("the backup", other.readBackup(b), want)
	})
}

func TestBackupOutlivesItsTable(t *testing.T) {
	run(t, oneNode, func(r *rig) {
		r.put(10, "kept")
		want := r.scan(orders)
		r.failStore("")
		b := r.create()
		r.deleteTable()
		r.awaitDeleted()
		r.node.CreateTable(orders)
		r.put(3, "of the namesake")
		r.healStore()
		r.expect("the backup", r.readBackup(b), want)
		r.d.Await("the old partitions to go", func() bool { return len(r.node.Node().Catalog().State().Past) == 0 })
		if got := r.scan(orders); len(got) != 3 {
			r.Errorf("the new table has %v", got)
		}
	})
}

func TestDeletedAndFailedBackupsLeaveNothing(t *testing.T) {
	archiver.ShortenDays(t, 10*time.Second)
	archiver.LimitBacklog(t, 4<<10)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		deleted := r.create()
		r.readBackup(deleted)

		r.failStore("")
		overflowed, canceled := r.create(), r.create()
		r.must(r.node.Env().Jobs.Cancel(r.ctx, "backup-"+canceled.ID))
		r.put(40, strings.Repeat("b", 200))
		r.healStore()
		for _, b := range []*archiver.Backup{overflowed, canceled} {
			if status := r.finished(b); status != archiver.Deleted {
				r.Errorf("an incomplete backup is %s", status)
			}
		}
		_, err := r.service().Delete(r.ctx, r.ref(deleted))
		r.must(err)
		if _, err := r.service().ResolveBackup(r.ctx, r.ref(deleted)); !errors.Is(err, archiver.ErrNotFound) || len(r.list("")) > 0 {
			r.Errorf("after the deletion: %v, %v", err, r.list(""))
		}
		r.d.Await("the objects to go", func() bool { return len(r.objects("/eu/")) == 0 })
		r.deleteTable()
		r.awaitClean()
	})
}

// A forced recovery can keep a backup's hold in the catalog, and lose its records in the system table.
func TestHoldWithoutRecordsIsReleased(t *testing.T) {
	archiver.ShortenDays(t, 10*time.Second)
	run(t, oneNode, func(r *rig) {
		r.readBackup(r.create())
		_, err := r.node.Node().UpdateTable(r.ctx, orders, func(t *catalog.Table) error {
			t.SetHold("backup-"+r.node.Env().NewID(), true)
			return nil
		})
		r.must(err)
		r.d.Await("the hold's release", func() bool { return !r.node.Record(orders).Held() })
	})
}

func TestMemberAccountCannotDisplacePlannedBackups(t *testing.T) {
	archiver.LimitMemberBackups(t, 16)
	archiver.RecheckEvery(t, 2*time.Second)
	run(t, processtest.Options{Partitions: 1, Configure: processtest.WithAccounts(t)}, func(r *rig) {
		shop := r.node.CreateAccount("shop")
		r.node.As(shop).CreateTable(orders)
		s, table := r.service(), shop.Account+":"+orders
		create := func(want error) {
			r.Helper()
			if _, err := s.Create(r.ctx, table, "own"); !errors.Is(err, want) {
				r.Fatalf("got %v, want %v", err, want)
			}
		}
		r.create()
		r.failStore("/backup-")
		for range 15 {
			create(nil)
		}
		create(archiver.ErrTooMany)
		planned, err := s.CreatePlanned(r.ctx, table, "plan")
		r.must(err)
		r.healStore()
		r.d.Await("the backups", func() bool { return !r.node.Record(table).Held() })
		create(nil)
		create(archiver.ErrTooManyKept)
		r.create()

		r.lose(planned.ID)
		r.must(s.Suspect(r.ctx, planned))
		r.d.Await("the damage", func() bool { return r.list(archiver.Planned)[0].Damage != "" })
		if _, err := s.Delete(r.ctx, archiver.Ref{Region: "eu", Table: table, ID: planned.ID}); !errors.Is(err, archiver.ErrPlanned) {
			r.Errorf("deleting a damaged backup of a plan: %v", err)
		}
	})
}
