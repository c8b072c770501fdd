package integration

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const everyFiveMinutes = "&interval-seconds=300&retention-seconds=420&recovery-days=7"

func (r region) planned(table string) (available []types.BackupSummary) {
	r.t.Helper()
	for _, b := range r.list(dynamodb.ListBackupsInput{TableName: &table, BackupType: types.BackupTypeFilterAwsBackup}).BackupSummaries {
		if b.BackupStatus == types.BackupStatusAvailable {
			available = append(available, b)
		}
	}
	return available
}

func (r region) wantPlanned(table string, count int) []types.BackupSummary {
	r.t.Helper()
	all := r.planned(table)
	if len(all) != count {
		r.t.Fatalf("table %s has %d backups of plans, want %d", table, len(all), count)
	}
	return all
}

func (r region) reportsMissedBackup() bool {
	_, text := r.Operate(processtest.Operator, "GET /status")
	return strings.Contains(text, "backup_missed")
}

func TestBackupPlan(t *testing.T) {
	runAPI(t, processtest.Options{Partitions: 1, Configure: processtest.WithAccounts(t)}, func(t *testing.T, eu region) {
		operator, team := processtest.Operator, eu.CreateAccount("shop")
		shop := eu.in(team)
		gold := func(in *dynamodb.CreateTableInput) { in.Tags = []types.Tag{{Key: new("tier"), Value: new("gold")}} }
		eu.operate(team, "POST /backup-plans/gold?account=shop"+everyFiveMinutes, 403, "")
		for query, want := range map[string]string{
			"account=nobody": "account list", "tag=tier": "KEY=VALUE", "x=y": "needs an account or a tag",
			"account=all&interval-seconds=299": "at least 5 minutes", "account=all&retention-seconds=299": "between the interval",
			"account=all&retention-seconds=300300": "over 1000 backups", "account=all&recovery-days=36": "between 1 and 35",
		} {
			q := must.Get(url.ParseQuery(everyFiveMinutes))
			maps.Copy(q, must.Get(url.ParseQuery(query)))
			eu.operate(operator, "POST /backup-plans/gold?"+q.Encode(), 400, want)
		}
		eu.operate(operator, "GET /backup-plans", 200, "[]")
		eu.operate(operator, "POST /backup-plans/gold?account=shop&account="+team.Account+"&tag=tier=gold"+everyFiveMinutes, 200, `["`+team.Account+`"]`)
		shop.CreateTable("orders", gold)
		shop.Put("orders", numbered(0, 2)...)
		shop.CreateTable("scratch")
		eu.CreateTable("orders", gold)
		time.Sleep(time.Minute)

		first := shop.wantPlanned("orders", 1)[0]
		shop.wantPlanned("scratch", 0)
		eu.wantPlanned("orders", 0)
		if shop.Record("orders").PITR.Days != 7 || shop.Record("scratch").PITR != nil || eu.Record("orders").PITR != nil {
			t.Error("the plan has not given PITR to exactly its table")
		}
		wantError(t, errOf(shop.setPITR("orders", false, 0)), "Validation", "Backup plan gold requires point-in-time recovery of at least 7 days for table orders")
		wantError(t, errOf(shop.setPITR("orders", true, 6)), "Validation", "Backup plan gold")
		must.Get(shop.setPITR("orders", true, 8))
		must.Get(shop.setPITR("orders", true, 7))
		wantError(t, errOf(shop.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: first.BackupArn})), "Validation", "backup plan gold")
		shop.restore(*first.BackupArn, "copy", fromBackup{})
		shop.wantItems("copy", numbered(0, 2))
		own := shop.backUp("orders")

		// While backups fail, the last good one outlasts its retention.
		eu.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if op == objstore.OpPut && strings.Contains(key, "/backup-") {
				return errors.New("the store is down")
			}
			return nil
		})
		time.Sleep(7 * time.Minute)
		if eu.reportsMissedBackup() {
			t.Error("a backup is missed before its deadline")
		}
		time.Sleep(3 * time.Minute)
		if shop.wantPlanned("orders", 1); !eu.reportsMissedBackup() {
			t.Error("the missed backup is not reported")
		}
		eu.d.Store.SetFault(nil)
		time.Sleep(2 * time.Minute)
		if all := shop.planned("orders"); len(all) < 2 || *all[0].BackupArn != *first.BackupArn || eu.reportsMissedBackup() {
			t.Fatalf("after the outage, there are %d backups, the only verified one has expired, or one is still missed", len(all))
		}
		time.Sleep(16 * time.Minute)
		if *shop.planned("orders")[0].BackupArn == *first.BackupArn {
			t.Fatal("the first backup has not expired after the verification of a newer one")
		}

		// The last backups of a deleted table and of a deleted plan stay for one retention.
		eu.operate(operator, "POST /backup-plans/own?account=management"+everyFiveMinutes, 200, `"tables":1`)
		shop.deleteTable("orders")
		time.Sleep(time.Minute)
		eu.operate(operator, "POST /backup-plans/own/delete", 200, "")
		eu.operate(operator, "POST /backup-plans/own/delete", 400, "no backup plan")
		must.Get(eu.setPITR("orders", false, 0))
		time.Sleep(5 * time.Minute)
		for _, b := range append(shop.wantPlanned("orders", 3), eu.wantPlanned("orders", 1)...) {
			if b.BackupExpiryDateTime == nil {
				t.Error("a last backup has no expiry time")
			}
		}
		time.Sleep(3 * time.Minute)
		shop.wantPlanned("orders", 0)
		eu.wantPlanned("orders", 0)
		shop.describeBackup(own)

		// A deposed leader can leave a backup whose plan is gone.
		must.Get(eu.Backups().CreatePlanned(t.Context(), "orders", "own"))
		time.Sleep(11 * time.Minute)
		if at := eu.wantPlanned("orders", 1)[0].BackupExpiryDateTime; at == nil || time.Until(*at) < 34*24*time.Hour {
			t.Errorf("a backup without a plan expires at %v", at)
		}
		id := (*first.BackupArn)[strings.LastIndex(*first.BackupArn, "/")+1:]
		if left := (&disaster{Deployment: eu.d, t: t}).objects(id); len(left) > 0 {
			t.Errorf("an expired backup has left %v", left)
		}
	})
}
