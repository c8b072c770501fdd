package integration

import (
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestPossibleCopyDoesNotWriteToTheTarget(t *testing.T) {
	dir, moved := t.TempDir(), t.TempDir()
	configure := func(c *process.Config) { c.Node.Host, c.Node.Dir = "host", dir }
	runZeroETL(t, processtest.Options{Durable: true, Configure: configure}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		r.d.Stop("eu")
		must.Succeed(r.T, os.CopyFS(moved, os.DirFS(dir)))
		dir = moved
		r.d.Start("eu")
		r.put("moved", "a")
		time.Sleep(40 * time.Second)
		if d := r.awaitError("confirm-move"); d.Rows != 0 {
			r.Errorf("%d rows were written", d.Rows)
		}
		_, err := r.node.Backups().ConfirmMove(r.Context(), false)
		must.Succeed(r.T, err)
		if d := r.sync(); d.ReloadReason != "" {
			r.Errorf("the target was reloaded: %s", d.ReloadReason)
		}
	})
}

func TestTargetIsReloadedIfOldDisksHaveWrittenToIt(t *testing.T) {
	old, moved := t.TempDir(), t.TempDir()
	dir := old
	configure := func(c *process.Config) { c.Node.Host, c.Node.Dir = "host", dir }
	runZeroETL(t, processtest.Options{Durable: true, Configure: configure}, func(r *zeroETLRig) {
		switchTo := func(next string) {
			r.d.Stop("eu")
			dir = next
			r.d.Start("eu")
		}
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		r.d.Stop("eu")
		must.Succeed(r.T, os.CopyFS(moved, os.DirFS(old)))
		switchTo(moved)
		r.put("moved", "a")
		r.awaitError("confirm-move")
		switchTo(old)
		r.put("stale", "b")
		r.sync()
		switchTo(moved)
		time.Sleep(time.Minute)
		_, err := r.node.Backups().ConfirmMove(r.Context(), false)
		must.Succeed(r.T, err)
		r.syncAfterReload("other disks")
	})
}

// The moved table has no changes, so only the archive can show that the warehouse needs a look.
func TestIdleTargetIsReloadedIfOldDisksHaveWrittenToIt(t *testing.T) {
	afterOldDisksHaveWritten(t, func(r *zeroETLRig) {
		_, err := r.node.Backups().ConfirmMove(r.Context(), false)
		must.Succeed(r.T, err)
		r.syncAfterReload("other disks")
	})
}

func TestDeletedTableStopsWithoutTheWritesOfOldDisks(t *testing.T) {
	afterOldDisksHaveWritten(t, func(r *zeroETLRig) {
		_, err := r.node.Client.DeleteTable(r.Context(), &dynamodb.DeleteTableInput{TableName: new(table)})
		must.Succeed(r.T, err)
		time.Sleep(time.Minute)
		_, err = r.node.Backups().ConfirmMove(r.Context(), false)
		must.Succeed(r.T, err)
		r.awaitStatus("the integration to stop", func(d *zeroetl.Description) bool { return d.State == zeroetl.Stopped })
		r.fake.with(func() {
			if _, stale := r.fake.rows["stale"]; stale {
				r.Error("the target keeps a write of the old disks")
			}
		})
	})
}

// afterOldDisksHaveWritten runs a test in a region whose move is unconfirmed.
func afterOldDisksHaveWritten(t *testing.T, test func(*zeroETLRig)) {
	old, moved := t.TempDir(), t.TempDir()
	dir := old
	configure := func(c *process.Config) { c.Node.Host, c.Node.Dir = "host", dir }
	runZeroETL(t, processtest.Options{Durable: true, Partitions: 1, Configure: configure}, func(r *zeroETLRig) {
		switchTo := func(next string) {
			r.d.Stop("eu")
			dir = next
			r.d.Start("eu")
		}
		r.enablePITR()
		must.Succeed(r.T, r.createRefreshed("copy", time.Minute))
		r.sync()
		r.d.Stop("eu")
		must.Succeed(r.T, os.CopyFS(moved, os.DirFS(old)))
		switchTo(moved)
		r.awaitError("confirm-move")
		switchTo(old)
		r.put("stale", "b")
		r.sync()
		switchTo(moved)
		time.Sleep(time.Minute)
		test(r)
	})
}
