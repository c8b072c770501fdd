package backup

import (
	"context"
	"fmt"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func (c client) startBackup(table string) (arn *string) {
	c.t.Helper()
	out, err := c.CreateBackup(c.t.Context(), &dynamodb.CreateBackupInput{TableName: &table, BackupName: aws.String("nightly")})
	must.Succeed(c.t, err)
	return out.BackupDetails.BackupArn
}

func (c client) awaitBackup(arn *string) {
	c.t.Helper()
	await(c.t, "the backup", func(ctx context.Context) (bool, error) {
		out, err := c.DescribeBackup(ctx, &dynamodb.DescribeBackupInput{BackupArn: arn})
		if err != nil {
			return false, err
		}
		status := out.BackupDescription.BackupDetails.BackupStatus
		if status == types.BackupStatusDeleted {
			return false, &local.GiveUp{Reason: "the backup failed"}
		}
		return status == types.BackupStatusAvailable, nil
	})
}

func (c client) startRestore(backupARN *string, target string) {
	c.t.Helper()
	_, err := c.RestoreTableFromBackup(c.t.Context(), &dynamodb.RestoreTableFromBackupInput{BackupArn: backupARN, TargetTableName: &target})
	must.Succeed(c.t, err)
}

// backUpAndRestore checks that a new backup of a table restores to want.
func (c client) backUpAndRestore(table string, want contents) {
	c.t.Helper()
	arn := c.startBackup(table)
	c.awaitBackup(arn)
	c.startRestore(arn, table+"-restored")
	c.expect(table+"-restored", want)
}

func (c client) enablePITR(table string) {
	c.t.Helper()
	_, err := c.UpdateContinuousBackups(c.t.Context(), &dynamodb.UpdateContinuousBackupsInput{
		TableName:                        &table,
		PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	must.Succeed(c.t, err)
}

// quietSecond returns a whole second that lies well after the last write and before the next.
func quietSecond() time.Time {
	const margin = 300 * time.Millisecond
	at := time.Now().Add(margin + time.Second).Truncate(time.Second)
	time.Sleep(time.Until(at.Add(margin)))
	return at
}

// startRestoreAt waits until a time can be restored, and starts to restore it.
func (c client) startRestoreAt(table string, at time.Time, target string) {
	c.t.Helper()
	await(c.t, "the archive to reach "+at.String(), func(ctx context.Context) (bool, error) {
		out, err := c.DescribeContinuousBackups(ctx, &dynamodb.DescribeContinuousBackupsInput{TableName: &table})
		if err != nil {
			return false, err
		}
		return !aws.ToTime(out.ContinuousBackupsDescription.PointInTimeRecoveryDescription.LatestRestorableDateTime).Before(at), nil
	})
	_, err := c.RestoreTableToPointInTime(c.t.Context(), &dynamodb.RestoreTableToPointInTimeInput{
		SourceTableName: &table, RestoreDateTime: &at, TargetTableName: &target,
	})
	must.Succeed(c.t, err)
}

func (c client) startExport(table string, format types.ExportFormat) (arn *string) {
	c.t.Helper()
	described, err := c.DescribeTable(c.t.Context(), &dynamodb.DescribeTableInput{TableName: &table})
	must.Succeed(c.t, err)
	out, err := c.ExportTableToPointInTime(c.t.Context(), &dynamodb.ExportTableToPointInTimeInput{
		TableArn: described.Table.TableArn, S3Bucket: aws.String(exportBucket), S3Prefix: &table, ExportFormat: format,
	})
	must.Succeed(c.t, err)
	return out.ExportDescription.ExportArn
}

// awaitExport checks an export's item count, and returns the prefix of its data files.
func (c client) awaitExport(arn *string, items int) (prefix string) {
	c.t.Helper()
	var d *types.ExportDescription
	await(c.t, "the export", func(ctx context.Context) (bool, error) {
		out, err := c.DescribeExport(ctx, &dynamodb.DescribeExportInput{ExportArn: arn})
		if err != nil {
			return false, err
		}
		d = out.ExportDescription
		return d.ExportStatus != types.ExportStatusInProgress, nil
	})
	if d.ExportStatus != types.ExportStatusCompleted || aws.ToInt64(d.ItemCount) != int64(items) {
		c.t.Fatalf("the export is %s with %d of %d items: %s", d.ExportStatus, aws.ToInt64(d.ItemCount), items, aws.ToString(d.FailureMessage))
	}
	return path.Dir(*d.ExportManifest) + "/data/"
}

func (c client) startImport(prefix string, format types.ExportFormat, target string) (arn *string) {
	c.t.Helper()
	out, err := c.ImportTable(c.t.Context(), &dynamodb.ImportTableInput{
		S3BucketSource: &types.S3BucketSource{S3Bucket: aws.String(exportBucket), S3KeyPrefix: &prefix},
		InputFormat:    types.InputFormat(format), InputCompressionType: types.InputCompressionTypeGzip,
		TableCreationParameters: &types.TableCreationParameters{
			TableName: &target, BillingMode: types.BillingModePayPerRequest,
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String(sdk.PK), AttributeType: types.ScalarAttributeTypeS}},
			KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String(sdk.PK), KeyType: types.KeyTypeHash}},
		},
	})
	must.Succeed(c.t, err)
	return out.ImportTableDescription.ImportArn
}

// awaitImport checks that an import counted each item once.
func (c client) awaitImport(arn *string, items int) {
	c.t.Helper()
	var d *types.ImportTableDescription
	await(c.t, "the import", func(ctx context.Context) (bool, error) {
		out, err := c.DescribeImport(ctx, &dynamodb.DescribeImportInput{ImportArn: arn})
		if err != nil {
			return false, err
		}
		d = out.ImportTableDescription
		return d.ImportStatus != types.ImportStatusInProgress, nil
	})
	if d.ImportStatus != types.ImportStatusCompleted || d.ProcessedItemCount != int64(items) || d.ImportedItemCount != int64(items) {
		c.t.Fatalf("the import of %d items is %s, with %d processed and %d imported: %s",
			items, d.ImportStatus, d.ProcessedItemCount, d.ImportedItemCount, aws.ToString(d.FailureMessage))
	}
}

// exportAndImport checks that an export of a table with PITR imports as want.
func (c client) exportAndImport(table string, format types.ExportFormat, want contents) {
	c.t.Helper()
	prefix := c.awaitExport(c.startExport(table, format), len(want))
	target := fmt.Sprint(table, "-", format)
	c.awaitImport(c.startImport(prefix, format, target), len(want))
	c.expect(target, want)
}
