package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// backups: backup, restore, export and import take linear time and stay within --memory-mb.
// Restore and import reach four and three times the rate of BatchWriteItem.

const (
	smallBackup, largeBackup = 100_000, 1_000_000
	exportBucket             = "exports"
	jobTimeout               = 30 * time.Minute
	// jobPause outlasts the throttling of jobs that follows client requests.
	jobPause = 4 * time.Second
)

func durationOfBackups(l *lab) time.Duration {
	return time.Duration(l.rounds) * (10*time.Second + 3*time.Duration(l.scaledCount(smallBackup+largeBackup))*time.Second/fillRate)
}

// bulkRun fills a table and copies it in each way.
type bulkRun struct {
	endpoints
	count     int
	backupARN *string
	// exported is the prefix of the latest export's data files.
	exported string
}

// bulkResults has a value for each round, by step.
type bulkResults struct{ rates, memory map[string][]float64 }

func measureBackups(ctx context.Context, l *lab) error {
	sizes := []int{l.scaledCount(smallBackup), l.scaledCount(largeBackup)}
	results := make([]bulkResults, len(sizes))
	for i := range results {
		results[i] = bulkResults{map[string][]float64{}, map[string][]float64{}}
	}
	for range l.rounds {
		for i, size := range sizes {
			if err := errors.Join(l.runBulk(ctx, size, results[i]), l.cleanUp()); err != nil {
				return err
			}
		}
	}
	small, large := results[0], results[1]
	for _, step := range []string{"backup", "restore", "export", "import"} {
		name := fmt.Sprintf("%s of %d items", step, sizes[1])
		l.tell(
			judge.Beside(l.goal, name, "items/s", large.rates[step], fmt.Sprintf("%d items", sizes[0]), small.rates[step], judge.AtLeast(0.8)),
			judge.Beside(l.goal, name+": most anonymous memory", "MB", large.memory[step], "--memory-mb", repeated(budgetMB<<20/megabyte, l.rounds), judge.AtMost(1)),
		)
	}
	for i, r := range results {
		for _, step := range []string{"restore", "import"} {
			l.tell(judge.Beside(l.goal, fmt.Sprintf("%s of %d items", step, sizes[i]), "items/s", r.rates[step], "BatchWriteItem", r.rates["BatchWriteItem"], judge.AtLeast(map[string]float64{"restore": 4, "import": 3}[step])))
		}
	}
	l.tell(judge.Alone(l.goal, fmt.Sprintf("BatchWriteItem of %d items: most anonymous memory", sizes[1]), "MB", large.memory["BatchWriteItem"], judge.Target{}))
	return nil
}

// runBulk restores and imports into empty regions, as BatchWriteItem wrote into one. Otherwise each
// load would also pay for compacting the earlier ones.
func (l *lab) runBulk(ctx context.Context, count int, results bulkResults) error {
	arguments, err := l.storeArguments()
	if err != nil {
		return err
	}
	r := &bulkRun{count: count}
	newRegion := func(ctx context.Context) (err error) {
		if r.nodes != nil {
			err = errors.Join(r.nodes.Ended(), r.nodes.Kill())
		}
		if err == nil {
			r.nodes, err = l.region(ctx, 3, append(arguments, "--memory-mb", fmt.Sprint(budgetMB))...)
		}
		if err == nil {
			r.endpoints = endpointsOf(r.nodes)
		}
		return err
	}
	// Steps without a name are not measured.
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"", newRegion},
		{"", func(ctx context.Context) error { return r.createTable(ctx, table) }},
		{"BatchWriteItem", func(ctx context.Context) error { return r.fill(ctx, l, count, plainItem) }},
		{"backup", r.backUp},
		{"", r.enablePITR},
		{"", r.export}, // waits for the first snapshot
		{"export", r.export},
		{"", newRegion},
		{"restore", r.restore},
		{"", r.checkCount},
		{"", newRegion},
		{"import", r.importExport},
		{"", r.checkCount},
	} {
		if step.name == "" {
			err = step.run(ctx)
		} else {
			l.progress.say("%d items: %s", count, step.name)
			err = r.measure(ctx, step.name, step.run, results)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", cmp.Or(step.name, "prepare"), err)
		}
	}
	return nil
}

func (r *bulkRun) measure(ctx context.Context, name string, run func(context.Context) error, results bulkResults) error {
	loop.Sleep(ctx, jobPause)
	watch, begin := watchMemory(ctx, r.processes), time.Now()
	err := run(ctx)
	took, peak := time.Since(begin), watch()
	results.rates[name] = append(results.rates[name], float64(r.count)/took.Seconds())
	results.memory[name] = append(results.memory[name], float64(peak.Anonymous)/megabyte)
	return err
}

func (r *bulkRun) backUp(ctx context.Context) (err error) {
	r.backupARN, err = r.createBackup(ctx)
	return err
}

// createBackup returns once the backup is available.
func (e *endpoints) createBackup(ctx context.Context) (arn *string, err error) {
	c := e.client(0)
	created, err := c.CreateBackup(ctx, &dynamodb.CreateBackupInput{TableName: aws.String(table), BackupName: aws.String("bench")})
	if err != nil {
		return nil, err
	}
	arn = created.BackupDetails.BackupArn
	return arn, poll(ctx, func() (bool, error) {
		out, err := c.DescribeBackup(ctx, &dynamodb.DescribeBackupInput{BackupArn: arn})
		if err != nil {
			return false, err
		}
		status := out.BackupDescription.BackupDetails.BackupStatus
		if status == types.BackupStatusDeleted {
			return false, errors.New("the backup failed")
		}
		return status == types.BackupStatusAvailable, nil
	})
}

func (e *endpoints) enablePITR(ctx context.Context) error {
	_, err := e.client(0).UpdateContinuousBackups(ctx, &dynamodb.UpdateContinuousBackupsInput{
		TableName:                        aws.String(table),
		PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	return err
}

func (r *bulkRun) restore(ctx context.Context) error {
	c, name := r.client(0), aws.String("restored")
	if _, err := c.RestoreTableFromBackup(ctx, &dynamodb.RestoreTableFromBackupInput{BackupArn: r.backupARN, TargetTableName: name}); err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: name})
		return err == nil && out.Table.TableStatus == types.TableStatusActive, err
	})
}

func (r *bulkRun) export(ctx context.Context) error {
	c := r.client(0)
	source, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
	if err != nil {
		return err
	}
	started, err := c.ExportTableToPointInTime(ctx, &dynamodb.ExportTableToPointInTimeInput{TableArn: source.Table.TableArn, S3Bucket: aws.String(exportBucket)})
	if err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		out, err := c.DescribeExport(ctx, &dynamodb.DescribeExportInput{ExportArn: started.ExportDescription.ExportArn})
		if err != nil || out.ExportDescription.ExportStatus == types.ExportStatusInProgress {
			return false, err
		}
		if out.ExportDescription.ExportStatus != types.ExportStatusCompleted {
			return false, errors.New(aws.ToString(out.ExportDescription.FailureMessage))
		}
		r.exported = path.Dir(aws.ToString(out.ExportDescription.ExportManifest)) + "/data/"
		return true, nil
	})
}

func (r *bulkRun) importExport(ctx context.Context) error {
	c := r.client(0)
	started, err := c.ImportTable(ctx, &dynamodb.ImportTableInput{
		S3BucketSource: &types.S3BucketSource{S3Bucket: aws.String(exportBucket), S3KeyPrefix: &r.exported},
		InputFormat:    types.InputFormatDynamodbJson, InputCompressionType: types.InputCompressionTypeGzip,
		TableCreationParameters: &types.TableCreationParameters{
			TableName: aws.String("imported"), BillingMode: types.BillingModePayPerRequest,
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS}},
			KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
		},
	})
	if err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		out, err := c.DescribeImport(ctx, &dynamodb.DescribeImportInput{ImportArn: started.ImportTableDescription.ImportArn})
		if err != nil || out.ImportTableDescription.ImportStatus == types.ImportStatusInProgress {
			return false, err
		}
		if out.ImportTableDescription.ImportStatus != types.ImportStatusCompleted {
			return false, errors.New(aws.ToString(out.ImportTableDescription.FailureMessage))
		}
		return true, nil
	})
}

// checkCount makes sure that the region's only table is complete.
func (r *bulkRun) checkCount(ctx context.Context) error {
	return retry(ctx, func() error {
		count, err := countItems(ctx, r.nodes)
		if err == nil && count != int64(r.count) {
			err = fmt.Errorf("the copy holds %d items, not %d", count, r.count)
		}
		return err
	})
}

// fillRate is a guess, for the time that all will take.
const fillRate = 25_000

func repeated(x float64, n int) []float64 {
	all := make([]float64, n)
	for i := range all {
		all[i] = x
	}
	return all
}
