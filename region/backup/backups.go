// Package backup serves DynamoDB's operations on backups, point-in-time recovery (PITR) and restores, and the
// routes of restore drills. It validates requests, declares their permissions and translates errors. It also
// opens the node's object store.
//
// Package archiver takes the backups, archive stores them, restore creates a table from one, regionrestore
// restores a lost region, and plans takes backups on a schedule.
package backup

import (
	"context"
	"errors"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/plans"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The lengths of a backup's ARN in the API model.
const (
	minARNLength = 37
	maxARNLength = 1024
)

const pitrUnavailable = "PointInTimeRecoveryUnavailableException"

// API serves the operations. It is safe for concurrent use.
type API struct {
	tables   *tables.Control
	backups  *archiver.Service
	restores *restore.Service
	plans    *plans.Service
	// hasStore reports whether the node has an object store.
	hasStore bool
	// existsIn reports whether another region has a table. It is false if that region cannot be asked.
	existsIn func(ctx context.Context, table, region string) bool
}

// Operations returns the operations with their permissions. A restore also calls access.CheckCopy
// once it has found its source.
func (a *API) Operations() access.Operations {
	return access.PerAccount(func(member string) access.Operations {
		own := *a
		if member != "" {
			own.tables = a.tables.In(member)
		}
		return own.operations()
	})
}

func (a *API) operations() access.Operations {
	onTable, onBackup := access.Decoded(a.onTable), access.Decoded(a.onBackup)
	return access.Operations{
		access.DynamoDB("CreateBackup", onTable, awsjson.Shaped(a.createBackup)),
		access.DynamoDB("DescribeBackup", onBackup, awsjson.Shaped(a.describeBackup)),
		access.DynamoDB("ListBackups", access.Always(access.Need{Resource: "table/*/backup/*"}), awsjson.Shaped(a.listBackups)),
		access.DynamoDB("DeleteBackup", onBackup, awsjson.Shaped(a.deleteBackup)),
		access.DynamoDB("UpdateContinuousBackups", onTable, awsjson.Shaped(a.updateContinuousBackups)),
		access.DynamoDB("DescribeContinuousBackups", onTable, awsjson.Shaped(a.describeContinuousBackups)),
		access.DynamoDB("RestoreTableFromBackup", restoreNeeds(a.parseFromBackup), awsjson.Shaped(a.restoreFromBackup)),
		access.DynamoDB("RestoreTableToPointInTime", restoreNeeds(a.parseToPointInTime), awsjson.Shaped(a.restoreToPointInTime)),
	}
}

func (a *API) requireStore(feature string) error {
	if a.hasStore {
		return nil
	}
	return awsjson.Validationf("%s is unavailable: %v", feature, objstore.ErrNotConfigured)
}

// parseBackupARN reads a BackupArn parameter.
func (a *API) parseBackupARN(arn *string, member string) (archiver.Ref, error) {
	var c validate.Set
	c.Present(arn != nil, member)
	c.Length(tables.Text(arn), member, minARNLength, maxARNLength)
	if err := c.Err(); err != nil {
		return archiver.Ref{}, err
	}
	parts, err := a.tables.ParseChildARN(*arn, "backup")
	if err != nil {
		return archiver.Ref{}, err
	}
	if _, name := schema.SplitName(parts.Table); parts.Region == "" || !a.tables.Home().Has(parts.Table) || !validate.IsName(name) {
		return archiver.Ref{}, awsjson.Validationf("Invalid Backup ARN")
	}
	return archiver.Ref{Region: parts.Region, Table: parts.Table, ID: parts.ID}, nil
}

func (a *API) backupARN(ref archiver.Ref) string {
	return a.tables.TableARNIn(ref.Region, ref.Table) + "/backup/" + ref.ID
}

func (a *API) refOf(b *archiver.Backup) archiver.Ref {
	return archiver.Ref{Region: a.tables.Region(), Table: b.Table.Name, ID: b.ID}
}

func invalidRequest(message string) error { return awsjson.Validationf("Invalid Request: %s", message) }

func tableNotFound(name string) error {
	return awsjson.NewException("TableNotFoundException", "Table not found: %s", name)
}

// tableError translates the errors of an operation that names a table.
func tableError(err error, table string) error {
	switch {
	case errors.Is(err, archiver.ErrTableNotFound):
		return tableNotFound(table)
	case errors.Is(err, archiver.ErrPITRDisabled):
		return awsjson.NewException(pitrUnavailable, "Point in time recovery is not enabled for table '%s'", table)
	case errors.Is(err, archiver.ErrTooManyKept):
		return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: %v. Delete one first", err)
	case errors.Is(err, archiver.ErrTooMany):
		return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: Too many backups are being created. Retry when one has finished: TableName: %s", table)
	}
	return err
}

// backupError translates the errors of an operation that names a backup.
func backupError(err error, arn string) error {
	switch {
	case errors.Is(err, archiver.ErrNotFound):
		return awsjson.NewException("BackupNotFoundException", "Backup not found: %s", arn)
	case errors.Is(err, archiver.ErrCreating):
		return awsjson.NewException("BackupInUseException", "Backup is being created: %s", arn)
	}
	return err
}
