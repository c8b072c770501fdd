package backup

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const (
	// maxPage is the largest and the default Limit of ListBackups.
	maxPage = 100
	// creationWait is how long an operation on a backup waits for it to become AVAILABLE. In DynamoDB
	// a small one is by the next request, and scripts rely on that.
	creationWait = 2 * time.Second
)

var backupTypeFilters = []string{"USER", "SYSTEM", "AWS_BACKUP", "ALL"}

func (a *API) createBackup(ctx context.Context, in *dynamodb.CreateBackupInput) (*dynamodb.CreateBackupOutput, error) {
	table, err := a.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	var c validate.Set
	c.Present(in.BackupName != nil, "backupName")
	c.Name(tables.Text(in.BackupName), "backupName")
	if err := cmp.Or(c.Err(), a.requireStore("Creating a backup")); err != nil {
		return nil, err
	}
	b, err := a.backups.Create(ctx, table, *in.BackupName)
	if err != nil {
		return nil, tableError(err, table)
	}
	return &dynamodb.CreateBackupOutput{BackupDetails: a.details(a.await(ctx, b, a.tables.PromptWait()))}, nil
}

// await waits up to a timeout while a backup is CREATING, and returns its latest known state.
func (a *API) await(ctx context.Context, b *archiver.Backup, timeout time.Duration) *archiver.Backup {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	backoff := loop.Backoff{Min: 5 * time.Millisecond, Max: 100 * time.Millisecond}
	for b.Status == archiver.Creating && backoff.Sleep(ctx) {
		latest, err := a.backups.Describe(ctx, a.refOf(b))
		if err != nil {
			return b
		}
		b = latest
	}
	return b
}

// find returns a backup of this region, after at most creationWait.
func (a *API) find(ctx context.Context, ref archiver.Ref) (*archiver.Backup, error) {
	b, err := a.backups.Describe(ctx, ref)
	if err != nil {
		return nil, err
	}
	return a.await(ctx, b, creationWait), nil
}

func (a *API) describeBackup(ctx context.Context, in *dynamodb.DescribeBackupInput) (*dynamodb.DescribeBackupOutput, error) {
	ref, err := a.parseBackupARN(in.BackupArn, "backupArn")
	if err = cmp.Or(err, a.requireStore("Describing a backup")); err != nil {
		return nil, err
	}
	b, err := a.find(ctx, ref)
	if err != nil {
		return nil, backupError(err, *in.BackupArn)
	}
	return &dynamodb.DescribeBackupOutput{BackupDescription: a.describe(b)}, nil
}

func (a *API) deleteBackup(ctx context.Context, in *dynamodb.DeleteBackupInput) (*dynamodb.DeleteBackupOutput, error) {
	ref, err := a.parseBackupARN(in.BackupArn, "backupArn")
	if err = cmp.Or(err, a.requireStore("Deleting a backup")); err != nil {
		return nil, err
	}
	b, err := a.find(ctx, ref)
	if err == nil {
		b, err = a.backups.Delete(ctx, ref)
	}
	switch {
	case errors.Is(err, archiver.ErrSystemBackup):
		return nil, awsjson.Validationf("User is not allowed to delete the system backup with arn %s. It will automatically expire on %s", *in.BackupArn, formatTime(b.Expires))
	case errors.Is(err, archiver.ErrPlanned):
		return nil, awsjson.Validationf("User is not allowed to delete the backup with arn %s. It belongs to backup plan %s, and will expire automatically", *in.BackupArn, b.Name)
	case errors.Is(err, archiver.ErrInUse):
		return nil, awsjson.NewException("BackupInUseException", "Backup is being used to restore table: %s", *in.BackupArn)
	case err != nil:
		return nil, backupError(err, *in.BackupArn)
	}
	return &dynamodb.DeleteBackupOutput{BackupDescription: a.describe(b)}, nil
}

func (a *API) listBackups(ctx context.Context, in *dynamodb.ListBackupsInput) (*dynamodb.ListBackupsOutput, error) {
	filter, err := a.parseFilter(in)
	if err != nil {
		return nil, err
	}
	out := &dynamodb.ListBackupsOutput{BackupSummaries: []types.BackupSummary{}}
	page, more, err := a.backups.List(ctx, filter)
	if err != nil {
		return nil, err
	}
	for _, b := range page {
		out.BackupSummaries = append(out.BackupSummaries, a.summary(b))
	}
	if more {
		out.LastEvaluatedBackupArn = out.BackupSummaries[len(page)-1].BackupArn
	}
	return out, nil
}

func (a *API) parseFilter(in *dynamodb.ListBackupsInput) (f archiver.Filter, err error) {
	var c validate.Set
	c.AtLeast(tables.Int(in.Limit), "limit", 1)
	c.AtMost(tables.Int(in.Limit), "limit", maxPage)
	c.Enum(tables.EnumText(in.BackupType), "backupType", backupTypeFilters)
	if err := c.Err(); err != nil {
		return f, err
	}
	f.Selects, f.Limit = a.tables.Home().Has, cmp.Or(int(aws.ToInt32(in.Limit)), maxPage)
	if in.BackupType != types.BackupTypeFilterAll {
		f.Type = cmp.Or(archiver.Type(in.BackupType), archiver.User)
	}
	if in.TableName != nil {
		if f.Table, err = a.tables.TableName(in.TableName); err != nil {
			return f, err
		}
	}
	if in.ExclusiveStartBackupArn != nil {
		start, err := a.parseBackupARN(in.ExclusiveStartBackupArn, "exclusiveStartBackupArn")
		if err != nil {
			return f, err
		}
		f.After = start.ID
	}
	f.From, f.To = optionalTime(in.TimeRangeLowerBound), optionalTime(in.TimeRangeUpperBound)
	if !f.From.IsZero() && !f.To.IsZero() && f.From.After(f.To) {
		return f, awsjson.Validationf("Time range lower bound must be less than or equal to upper bound")
	}
	return f, nil
}

// optionalTime returns the zero time only for an absent parameter. A client that sends that very
// time, as a Go program easily does, must not get the latest state or an unbounded range.
func optionalTime(t *time.Time) time.Time {
	if t != nil && t.IsZero() {
		return t.Add(time.Millisecond)
	}
	return aws.ToTime(t)
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
