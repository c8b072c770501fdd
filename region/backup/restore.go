package backup

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
)

// restoreRequest is a validated request for either kind of restore. Authorization and the operation
// both work from it, so they cannot disagree about what it names.
type restoreRequest struct {
	// source has no ID in a point-in-time restore. Its table and target are the catalog's names.
	source    archiver.Ref
	target    string
	overrides tables.RestoreOverrides
}

func (a *API) parseTarget(name *string) (string, error) {
	var c validate.Set
	c.Present(name != nil, "targetTableName")
	c.Name(tables.Text(name), "targetTableName")
	return a.tables.Home().Qualify(aws.ToString(name)), c.Err()
}

func (a *API) parseFromBackup(in *dynamodb.RestoreTableFromBackupInput) (r *restoreRequest, err error) {
	r = &restoreRequest{overrides: tables.RestoreOverrides{
		BillingMode: in.BillingModeOverride, Provisioned: in.ProvisionedThroughputOverride, OnDemand: in.OnDemandThroughputOverride,
		GlobalIndexes: in.GlobalSecondaryIndexOverride, LocalIndexes: in.LocalSecondaryIndexOverride, VectorIndexes: in.VectorIndexOverride,
		Encryption: in.SSESpecificationOverride,
	}}
	if r.target, err = a.parseTarget(in.TargetTableName); err != nil {
		return nil, err
	}
	r.source, err = a.parseBackupARN(in.BackupArn, "backupArn")
	return r, err
}

func (a *API) parseToPointInTime(in *dynamodb.RestoreTableToPointInTimeInput) (r *restoreRequest, err error) {
	r = &restoreRequest{overrides: tables.RestoreOverrides{
		BillingMode: in.BillingModeOverride, Provisioned: in.ProvisionedThroughputOverride, OnDemand: in.OnDemandThroughputOverride,
		GlobalIndexes: in.GlobalSecondaryIndexOverride, LocalIndexes: in.LocalSecondaryIndexOverride, VectorIndexes: in.VectorIndexOverride,
		Encryption: in.SSESpecificationOverride,
	}}
	if r.target, err = a.parseTarget(in.TargetTableName); err != nil {
		return nil, err
	}
	switch {
	case (in.SourceTableName == nil) == (in.SourceTableArn == nil):
		return nil, awsjson.Validationf("Must provide exactly one of: sourceTableArn, sourceTableName")
	case in.SourceTableArn != nil:
		r.source, err = a.parseSourceARN(*in.SourceTableArn)
		// Only a request that is meant to cross regions has to override the encryption.
		if r.overrides.Encryption == nil && a.tables.IsAlias(r.source.Region) {
			r.source.Region = a.tables.Region()
		}
	default:
		r.source.Region = a.tables.Region()
		r.source.Table, err = a.tables.Home().Table(tables.Text(in.SourceTableName), "sourceTableName")
	}
	return r, err
}

// parseSourceARN reads the ARN of a table in any region.
func (a *API) parseSourceARN(text string) (archiver.Ref, error) {
	parsed, ok := arn.Parse(text)
	if !ok || parsed.Region == "" || !strings.HasPrefix(parsed.Resource, "table/") {
		return archiver.Ref{}, invalidRequest("sourceTableArn is not a valid ARN")
	}
	anyRegion := a.tables.Home()
	anyRegion.Region = ""
	table, err := anyRegion.Table(tables.Text(&text), "sourceTableArn")
	return archiver.Ref{Region: parsed.Region, Table: table}, err
}

// checkRestore makes the checks that need neither the source nor the target.
func (a *API) checkRestore(r *restoreRequest) error {
	if err := a.tables.CheckOverrides(&r.overrides); err != nil {
		return err
	}
	if r.source.Region != a.tables.Region() && r.overrides.Encryption == nil {
		return invalidRequest("sseSpecificationOverride must be provided for cross-region restores")
	}
	return a.requireStore("Restoring a table")
}

func (a *API) restoreFromBackup(ctx context.Context, in *dynamodb.RestoreTableFromBackupInput) (*dynamodb.RestoreTableFromBackupOutput, error) {
	r, err := a.parseFromBackup(in)
	if err != nil {
		return nil, err
	}
	if err := a.checkRestore(r); err != nil {
		return nil, err
	}
	point, err := a.backups.ResolveBackup(ctx, r.source)
	if errors.Is(err, archiver.ErrCreating) {
		if _, err = a.find(ctx, r.source); err == nil {
			point, err = a.backups.ResolveBackup(ctx, r.source)
		}
	}
	if err != nil {
		return nil, backupError(err, *in.BackupArn)
	}
	d, err := a.start(ctx, r, point)
	if err != nil {
		return nil, backupError(err, *in.BackupArn)
	}
	return &dynamodb.RestoreTableFromBackupOutput{TableDescription: d}, nil
}

func (a *API) restoreToPointInTime(ctx context.Context, in *dynamodb.RestoreTableToPointInTimeInput) (*dynamodb.RestoreTableToPointInTimeOutput, error) {
	r, err := a.parseToPointInTime(in)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkRestoreTime(in), a.checkRestore(r)); err != nil {
		return nil, err
	}
	point, err := a.backups.ResolveTime(ctx, r.source.Region, r.source.Table, optionalTime(in.RestoreDateTime))
	if err != nil {
		return nil, a.sourceError(ctx, r.source, err)
	}
	d, err := a.start(ctx, r, point)
	if err != nil {
		return nil, tableError(err, r.source.Table)
	}
	return &dynamodb.RestoreTableToPointInTimeOutput{TableDescription: d}, nil
}

// sourceError translates the errors of archiver.Service.ResolveTime.
func (a *API) sourceError(ctx context.Context, source archiver.Ref, err error) error {
	if invalid, ok := errors.AsType[*archiver.TimeError](err); ok {
		return invalidRestoreTime(invalid)
	}
	// The object store does not tell a missing table from one without an archive.
	if errors.Is(err, archiver.ErrTableNotFound) && a.existsIn(ctx, source.Table, source.Region) {
		return awsjson.NewException(pitrUnavailable,
			"Point in time recovery is not enabled for table '%s', or region %s uses another object store", source.Table, source.Region)
	}
	return tableError(err, source.Table)
}

func checkRestoreTime(in *dynamodb.RestoreTableToPointInTimeInput) error {
	switch latest := aws.ToBool(in.UseLatestRestorableTime); {
	case !latest && in.RestoreDateTime == nil:
		return invalidRequest("Either one of RestoreDateTime or UseLatestRestorableTime must be specified, but not both")
	case latest && in.RestoreDateTime != nil:
		return invalidRequest("Both RestoreDateTime and UseLatestRestorableTime cannot be set for point-in-time restore request. Specify only one of them.")
	}
	return nil
}

func invalidRestoreTime(e *archiver.TimeError) error {
	const name = "InvalidRestoreTimeException"
	if e.Gap != nil {
		return awsjson.NewException(name, "RestoreDateTime '%s' cannot be restored: %v", formatTime(e.Time), e)
	}
	return awsjson.NewException(name, "RestoreDateTime '%s' must be within EarliestRestorableDateTime '%s' and LatestRestorableDateTime '%s'",
		formatTime(e.Time), formatTime(e.Earliest), formatTime(e.Latest))
}

// start authorizes copying a resolved source and creates the target.
func (a *API) start(ctx context.Context, r *restoreRequest, point archiver.Point) (*types.TableDescription, error) {
	if err := a.checkCopy(ctx, r.source, &point); err != nil {
		return nil, err
	}
	if err := a.tables.CheckRestoreTarget(ctx, r.target); err != nil {
		return nil, err
	}
	table, err := a.tables.DefineRestore(r.target, &point.Table, &r.overrides)
	if err != nil {
		return nil, err
	}
	request := restore.Request{Point: point, Table: *table, SourceARN: a.tables.TableARNIn(r.source.Region, r.source.Table)}
	if r.source.ID != "" {
		request.BackupARN = a.backupARN(r.source)
	}
	created, err := a.restores.Start(ctx, request)
	if err != nil {
		return nil, a.startError(ctx, &request, err)
	}
	return a.tables.DescribeRestore(ctx, created, &r.overrides), nil
}

// checkCopy refuses a caller who is denied reading the source. If that is in another region, a Deny
// on this region's replica counts too, because it has the same items.
func (a *API) checkCopy(ctx context.Context, source archiver.Ref, point *archiver.Point) error {
	err := access.CheckCopy(ctx, access.Source{Region: source.Region, Table: source.Table, Policy: point.Policy, Definition: &point.Table})
	if err != nil || source.Region == a.tables.Region() {
		return err
	}
	local, err := a.tables.Lookup(source.Table, nil)
	if err != nil || local == nil || local.Global == nil && local.Strong == nil {
		return err
	}
	return access.CheckCopy(ctx, access.Source{Table: source.Table})
}

// startError translates the errors of restore.Service.Start.
func (a *API) startError(ctx context.Context, r *restore.Request, err error) error {
	switch {
	case storage.KindOf(err) == storage.ResourceInUse:
		// A concurrent request took the name.
		return cmp.Or[error](a.tables.CheckRestoreTarget(ctx, r.Table.Name),
			awsjson.NewException("TableAlreadyExistsException", "Table already exists: %s", r.Table.Name))
	case errors.Is(err, archiver.ErrInUse):
		return awsjson.NewException("BackupInUseException", "Backup is being used to restore another table: %s", r.BackupARN)
	case errors.Is(err, job.ErrTooMany):
		return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: Too many tables are being restored. Retry when one has finished.")
	}
	return err
}
