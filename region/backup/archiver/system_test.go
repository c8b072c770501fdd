package archiver_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

func TestSystemBackupHasEveryAcknowledgedWrite(t *testing.T) {
	run(t, threeNodes, func(r *rig) {
		r.enable(0)
		stop := r.at("eu-2").count(5 * time.Millisecond)
		time.Sleep(200 * time.Millisecond)
		r.deleteTable()
		r.awaitDeleted()
		writes := stop()
		all := r.list(archiver.System)
		if len(all) != 1 || all[0].Name != "orders$DeletedTableBackup" {
			r.Fatalf("once the table is gone, the backups are %+v", all)
		}
		r.checkCounters(r.readBackup(all[0]), writes, time.Now().Add(time.Second), time.Now())
		if _, err := r.service().Delete(r.ctx, r.ref(all[0])); !errors.Is(err, archiver.ErrSystemBackup) {
			r.Errorf("deleting it: %v", err)
		}
	})
}

func TestSystemBackupExpires(t *testing.T) {
	archiver.ShortenDays(t, time.Second)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		want := r.scan(orders)
		_, err := r.service().EnablePITR(r.ctx, orders, 0)
		r.must(err)
		r.deleteTable() // before the first snapshot
		b := r.systemBackup()
		time.Sleep(time.Until(b.Created.Add(34 * time.Second)))
		r.expect("on its last day", r.readBackup(b), want)
		time.Sleep(time.Second)
		if _, err := r.service().ResolveBackup(r.ctx, r.ref(b)); !errors.Is(err, archiver.ErrNotFound) || len(r.list("")) > 0 {
			r.Errorf("after 35 days: %v", err)
		}
		r.awaitClean()
	})
}

func (r *rig) enableTTL() {
	r.Helper()
	_, err := r.node.Client.UpdateTimeToLive(r.ctx, &dynamodb.UpdateTimeToLiveInput{
		TableName: new(orders), TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: new("ttl"), Enabled: new(true)},
	})
	r.must(err)
}

func expiring(key string, after time.Duration) processtest.Item {
	it := itemOf(key, "expiring")
	it["ttl"] = &types.AttributeValueMemberN{Value: strconv.FormatInt(time.Now().Add(after).Unix(), 10)}
	return it
}

func TestDeletionFreesTheNameWhileTheStoreIsDown(t *testing.T) {
	run(t, processtest.Options{Durable: true}, func(r *rig) {
		r.enableTTL()
		r.enable(0)
		r.failStore("")
		r.put(8, "not uploaded")
		r.node.Put(orders, expiring("soon", 10*time.Second))
		want, began := r.scan(orders), time.Now()
		r.deleteTable()
		if r.awaitDeleted(); time.Since(began) > time.Minute {
			r.Errorf("the name was held for %v", time.Since(began))
		}
		r.node.CreateTable(orders)
		r.put(2, "of the namesake")
		r.d.Stop("eu")
		r.d.Start("eu")
		r.d.Await("the job to say why it waits", func() bool {
			j := r.job("system-backup")
			return j != nil && strings.Contains(j.Retrying, "object store")
		})
		r.d.Await("the failure to show", func() bool {
			s := r.service().Stats()
			return len(s) == 1 && s[0].Table == "orders$DeletedTableBackup" && s[0].Error != ""
		})

		r.healStore()
		b := r.systemBackup()
		r.expect("the system backup", r.readBackup(b), want)
		r.d.Await("the job to succeed", func() bool { return r.job("system-backup").State == job.Succeeded })
		r.d.Await("the old partitions to go", func() bool { return len(r.node.Node().Catalog().State().Past) == 0 })
		if got := r.scan(orders); len(got) != 2 || b.Table.Expires != "ttl" {
			r.Errorf("the new table has %v, and the backup %+v", got, b.Table)
		}
	})
}

func TestCanceledSystemBackupKeepsWhatWasArchived(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	run(t, oneNode, func(r *rig) {
		r.enable(0)
		r.put(4, "archived")
		archived := r.mark()
		time.Sleep(25 * time.Second)
		r.failStore("")
		r.put(5, "given up")
		r.deleteTable()
		r.d.Await("the job", func() bool { return r.job("system-backup") != nil })
		r.must(r.node.Env().Jobs.Cancel(r.ctx, r.job("system-backup").ID))
		r.d.Await("the partitions to go", func() bool { return len(r.node.Node().Catalog().State().Past) == 0 })
		r.healStore()
		r.expect("the system backup", r.readBackup(r.systemBackup()), archived.want)
	})
}
