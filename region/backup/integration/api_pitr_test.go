package integration

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestRecoveryPeriod(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		other := at(t, eu.d, "eu-3")
		var earliest time.Time
		for i, step := range []struct {
			enabled    bool
			days, want int32
			resets     bool
		}{{true, 0, 35, true}, {true, 7, 7, false}, {true, 0, 7, false}, {false, 0, 0, false}, {false, 0, 0, false}, {true, 0, 35, true}} {
			time.Sleep(2 * time.Second)
			out, err := eu.setPITR("orders", step.enabled, step.days)
			must.Succeed(t, err)
			for _, d := range []*types.ContinuousBackupsDescription{out.ContinuousBackupsDescription, other.continuousBackups("orders")} {
				p := d.PointInTimeRecoveryDescription
				if d.ContinuousBackupsStatus != types.ContinuousBackupsStatusEnabled || aws.ToInt32(p.RecoveryPeriodInDays) != step.want ||
					(p.PointInTimeRecoveryStatus == types.PointInTimeRecoveryStatusEnabled) != step.enabled || (p.LatestRestorableDateTime != nil) != step.enabled {
					t.Fatalf("step %d: %s, %+v", i, d.ContinuousBackupsStatus, p)
				}
			}
			if p := out.ContinuousBackupsDescription.PointInTimeRecoveryDescription; step.enabled {
				if p.EarliestRestorableDateTime.After(earliest) != step.resets {
					t.Errorf("step %d: the earliest time went from %v to %v", i, earliest, p.EarliestRestorableDateTime)
				}
				earliest = *p.EarliestRestorableDateTime
			}
		}
	})
}

func TestPITROfNewReplica(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		eu.d.Stop("us-1") // a backfill needs all replicas
		must.Succeed(t, errOf(eu.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName:      aws.String("orders"),
			ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("ap")}}},
		})))
		ap := at(t, eu.d, "ap")
		eu.d.Await("the new replica", func() bool { return ap.Record("orders") != nil })
		for _, enabled := range []bool{false, true} {
			wantError(t, errOf(ap.setPITR("orders", enabled, 0)), "ContinuousBackupsUnavailable", "Backups are being enabled for the table: orders")
		}
		eu.d.Start("us-1")
		ap.AwaitActive("orders")
		must.Succeed(t, errOf(ap.setPITR("orders", false, 0)))
	})
}

func TestRestoreToPointInTime(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		table := "orders"
		eu.CreateTable(table)
		eu.Put(table, numbered(0, 5)...)
		eu.enablePITR(table)
		time.Sleep(time.Second)
		eu.Put(table, numbered(5, 10)...)
		time.Sleep(time.Second)
		beforeMistake := time.Now()
		time.Sleep(time.Second)
		must.Succeed(t, errOf(eu.Client.DeleteItem(t.Context(), &dynamodb.DeleteItemInput{TableName: &table, Key: numbered(0, 1)[0]})))
		time.Sleep(time.Minute)

		window := eu.continuousBackups(table).PointInTimeRecoveryDescription
		if lag := time.Since(*window.LatestRestorableDateTime); lag > 30*time.Second {
			t.Errorf("the latest restorable time is %v behind", lag)
		}
		for target, c := range map[string]struct {
			at   *time.Time
			want []processtest.Item
		}{
			"earliest": {window.EarliestRestorableDateTime, numbered(0, 5)},
			"between":  {&beforeMistake, numbered(0, 10)},
			"latest":   {window.LatestRestorableDateTime, numbered(1, 10)},
		} {
			eu.recover(target, toPointInTime{SourceTableName: &table, RestoreDateTime: c.at, UseLatestRestorableTime: aws.Bool(false)})
			eu.wantItems(target, c.want)
		}
		for _, invalid := range []time.Time{{}, window.EarliestRestorableDateTime.Add(-time.Second), time.Now().Add(time.Minute), time.Unix(1<<50, 0)} {
			err := eu.startRecovery("copy", toPointInTime{SourceTableName: &table, RestoreDateTime: &invalid})
			wantError(t, err, "InvalidRestoreTime", "must be within EarliestRestorableDateTime")
		}
	})
}

func TestSystemBackup(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		eu.Put("orders", numbered(0, 10)...)
		eu.deleteTable("orders")
		wantError(t, eu.startRecovery("copy", latestOf("orders")), "TableNotFound", "orders")

		if user := eu.list(dynamodb.ListBackupsInput{}).BackupSummaries; len(user) > 0 {
			t.Errorf("listed %d backups by default", len(user))
		}
		system := eu.list(dynamodb.ListBackupsInput{BackupType: types.BackupTypeFilterSystem}).BackupSummaries
		if len(system) != 1 {
			t.Fatalf("listed %d system backups", len(system))
		}
		b := system[0]
		if *b.BackupName != "orders$DeletedTableBackup" || b.BackupStatus != types.BackupStatusAvailable || b.BackupExpiryDateTime.Sub(*b.BackupCreationDateTime) != 35*24*time.Hour {
			t.Errorf("%s is %s until %v", *b.BackupName, b.BackupStatus, b.BackupExpiryDateTime)
		}
		_, err := eu.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: b.BackupArn})
		wantError(t, err, "Validation", "User is not allowed to delete the system backup with arn "+*b.BackupArn+". It will automatically expire on 2000-02-05T")
		eu.restore(*b.BackupArn, "orders", fromBackup{})
		eu.wantItems("orders", numbered(0, 10))
	})
}
