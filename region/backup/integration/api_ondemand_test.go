package integration

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestBackupLifeCycle(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(t *testing.T, eu region) {
		other := at(t, eu.d, "eu-2")
		eu.CreateTable("orders")
		eu.Put("orders", numbered(0, 60)...)
		tableID := *eu.describe("orders").TableId

		created := eu.startBackup("orders")
		arn := *created.BackupArn
		if !regexp.MustCompile(`^`+tableARN("eu", "orders")+`/backup/\d{14}-[0-9a-f]{8}$`).MatchString(arn) ||
			created.BackupStatus != types.BackupStatusCreating || created.BackupType != types.BackupTypeUser || created.BackupExpiryDateTime != nil {
			t.Errorf("created %s: %+v", arn, created)
		}
		eu.Put("orders", numbered(60, 70)...)
		other.awaitBackup(arn)

		eu.deleteTable("orders")
		other.restore(arn, "orders", fromBackup{})
		other.wantItems("orders", numbered(0, 60))
		if *other.describe("orders").TableId == tableID {
			t.Error("the restored table has its source's ID")
		}

		out, err := eu.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &arn})
		must.Succeed(t, err)
		if d := out.BackupDescription; d.BackupDetails.BackupStatus != types.BackupStatusDeleted || *d.SourceTableDetails.TableId != tableID {
			t.Errorf("deleted: %+v of %+v", d.BackupDetails, d.SourceTableDetails)
		}
		_, err = other.Client.DescribeBackup(t.Context(), &dynamodb.DescribeBackupInput{BackupArn: &arn})
		wantError(t, err, "BackupNotFound", "Backup not found: "+arn)
		wantError(t, other.startRestore(arn, "again", fromBackup{}), "BackupNotFound", arn)
	})
}

func TestListBackups(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.CreateTable("users")
		var all []string
		var times []*time.Time
		for _, table := range []string{"orders", "users", "orders", "orders"} {
			arn := eu.backUp(table)
			all, times = append(all, arn), append(times, eu.describeBackup(arn).BackupDetails.BackupCreationDateTime)
		}
		unknown := all[1][:len(all[1])-8] + "zzzzzzzz"
		for name, c := range map[string]struct {
			in   dynamodb.ListBackupsInput
			want []string
			more bool
		}{
			"all":              {want: all},
			"by table":         {in: dynamodb.ListBackupsInput{TableName: aws.String("users")}, want: all[1:2]},
			"by table ARN":     {in: dynamodb.ListBackupsInput{TableName: aws.String(tableARN("eu", "users"))}, want: all[1:2]},
			"unknown table":    {in: dynamodb.ListBackupsInput{TableName: aws.String("none")}},
			"system":           {in: dynamodb.ListBackupsInput{BackupType: types.BackupTypeFilterSystem}},
			"AWS Backup":       {in: dynamodb.ListBackupsInput{BackupType: types.BackupTypeFilterAwsBackup}},
			"first page":       {in: dynamodb.ListBackupsInput{Limit: aws.Int32(2)}, want: all[:2], more: true},
			"full last page":   {in: dynamodb.ListBackupsInput{Limit: aws.Int32(2), ExclusiveStartBackupArn: &all[1]}, want: all[2:]},
			"unknown start":    {in: dynamodb.ListBackupsInput{ExclusiveStartBackupArn: &unknown}, want: all[2:]},
			"time range":       {in: dynamodb.ListBackupsInput{TimeRangeLowerBound: times[1], TimeRangeUpperBound: times[3]}, want: all[1:3]},
			"before year zero": {in: dynamodb.ListBackupsInput{TimeRangeUpperBound: new(time.Time)}},
		} {
			out := eu.list(c.in)
			var got []string
			for _, b := range out.BackupSummaries {
				got = append(got, *b.BackupArn)
			}
			if !slices.Equal(got, c.want) || (out.LastEvaluatedBackupArn != nil) != c.more || c.more && *out.LastEvaluatedBackupArn != got[len(got)-1] {
				t.Errorf("%s: got %v and cursor %q, want %v", name, got, aws.ToString(out.LastEvaluatedBackupArn), c.want)
			}
		}
	})
}

// Scripts use a small backup without waiting for it.
func TestSmallBackupIsUsableAtOnce(t *testing.T) {
	runAPI(t, processtest.Options{}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.Put("orders", numbered(0, 3)...)
		if b := eu.describeBackup(*eu.startBackup("orders").BackupArn).BackupDetails; b.BackupStatus != types.BackupStatusAvailable {
			t.Errorf("the backup is %s", b.BackupStatus)
		}
		eu.restore(*eu.startBackup("orders").BackupArn, "copy", fromBackup{})
		_, err := eu.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: eu.startBackup("orders").BackupArn})
		must.Succeed(t, err)
	})
}

func TestDevelopmentNodeAnswersWhenDone(t *testing.T) {
	development := func(c *process.Config) { c.Prompt = true }
	runAPI(t, processtest.Options{Configure: development}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.Put("orders", numbered(0, 3)...)
		b := eu.startBackup("orders")
		if b.BackupStatus != types.BackupStatusAvailable {
			t.Errorf("the backup is %s", b.BackupStatus)
		}
		must.Succeed(t, eu.startRestore(*b.BackupArn, "copy", fromBackup{}))
		eu.wantItems("copy", numbered(0, 3))

		// An ARN of any region and account names this node's table.
		eu.enablePITR("orders")
		eu.Put("orders", numbered(3, 5)...)
		arn := "arn:aws:dynamodb:us-east-1:123456789012:table/orders"
		must.Succeed(t, eu.startRecovery("latest", toPointInTime{SourceTableArn: &arn, UseLatestRestorableTime: aws.Bool(true)}))
		eu.wantItems("latest", numbered(0, 5))
	})
}

func TestWithoutObjectStore(t *testing.T) {
	noStore := func(c *process.Config) { c.ObjectStore = objstore.Config{} }
	runAPI(t, processtest.Options{Configure: noStore}, func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		out, err := eu.setPITR("orders", false, 0)
		must.Succeed(t, err)
		for _, d := range []*types.ContinuousBackupsDescription{out.ContinuousBackupsDescription, eu.continuousBackups("orders")} {
			if d.ContinuousBackupsStatus != types.ContinuousBackupsStatusDisabled ||
				*d.PointInTimeRecoveryDescription != (types.PointInTimeRecoveryDescription{PointInTimeRecoveryStatus: types.PointInTimeRecoveryStatusDisabled}) {
				t.Errorf("got %s, %+v", d.ContinuousBackupsStatus, d.PointInTimeRecoveryDescription)
			}
		}
		if backups := eu.list(dynamodb.ListBackupsInput{}).BackupSummaries; backups == nil || len(backups) > 0 {
			t.Errorf("listed %v", backups)
		}

		arn := tableARN("eu", "orders") + "/backup/01791504762511-2779fadd"
		_, enable := eu.setPITR("orders", true, 0)
		_, create := eu.Client.CreateBackup(t.Context(), &dynamodb.CreateBackupInput{TableName: aws.String("orders"), BackupName: aws.String("nightly")})
		_, describe := eu.Client.DescribeBackup(t.Context(), &dynamodb.DescribeBackupInput{BackupArn: &arn})
		_, remove := eu.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &arn})
		for _, err := range []error{enable, create, describe, remove, eu.startRestore(arn, "copy", fromBackup{}), eu.startRecovery("copy", latestOf("orders"))} {
			wantError(t, err, "Validation", "--object-store")
		}
	})
}

func TestRestartWithWrongObjectStore(t *testing.T) {
	var replacement *objstore.Config
	configure := func(c *process.Config) {
		if replacement != nil {
			c.ObjectStore = *replacement
		}
	}
	runAPI(t, processtest.Options{Durable: true, Configure: configure}, func(t *testing.T, eu region) {
		restart := func(store *objstore.Config) {
			eu.d.Stop("eu")
			replacement = store
			eu.d.Start("eu")
		}
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		eu.backUp("orders")

		restart(&objstore.Config{})
		if got := len(eu.list(dynamodb.ListBackupsInput{}).BackupSummaries); got != 1 {
			t.Errorf("a node without a store lists %d backups, want 1", got)
		}

		restart(&objstore.Config{Backend: objstore.NewMemory()})
		eu.Put("orders", numbered(0, 10)...)
		arn := *eu.startBackup("orders").BackupArn
		time.Sleep(30 * time.Second)

		restart(nil)
		eu.awaitBackup(arn)
		eu.restore(arn, "from-backup", fromBackup{})
		eu.wantItems("from-backup", numbered(0, 10))
		eu.recover("latest", latestOf("orders"))
		eu.wantItems("latest", numbered(0, 10))
	})
}
