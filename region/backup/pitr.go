package backup

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

func (a *API) updateContinuousBackups(ctx context.Context, in *dynamodb.UpdateContinuousBackupsInput) (*dynamodb.UpdateContinuousBackupsOutput, error) {
	table, err := a.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	spec := in.PointInTimeRecoverySpecification
	if err := checkSpecification(spec); err != nil {
		return nil, err
	}
	if err := a.checkPlans(ctx, table, spec); err != nil {
		return nil, err
	}
	var window archiver.Window
	if *spec.PointInTimeRecoveryEnabled {
		window, err = a.backups.EnablePITR(ctx, table, int(aws.ToInt32(spec.RecoveryPeriodInDays)))
	} else {
		// This needs no object store: Terraform sends it for tables that never had PITR.
		err = a.backups.DisablePITR(ctx, table)
	}
	if errors.Is(err, archiver.ErrTableNotFound) && a.isReplica(table) {
		// Other regions can show a new replica as ACTIVE just before its own does. Terraform then
		// sets its PITR, and retries only this error.
		return nil, awsjson.NewException("ContinuousBackupsUnavailableException", "Backups are being enabled for the table: %s. Please retry later", table)
	}
	if err != nil {
		return nil, tableError(err, table)
	}
	return &dynamodb.UpdateContinuousBackupsOutput{ContinuousBackupsDescription: describeWindow(window, a.hasStore)}, nil
}

// checkPlans refuses to disable or shorten the PITR that a backup plan requires.
func (a *API) checkPlans(ctx context.Context, table string, spec *types.PointInTimeRecoverySpecification) error {
	if *spec.PointInTimeRecoveryEnabled && spec.RecoveryPeriodInDays == nil {
		return nil
	}
	t, err := a.tables.LookupLatest(ctx, table, nil)
	if t == nil {
		return err
	}
	return a.plans.CheckPITR(ctx, t, int(aws.ToInt32(spec.RecoveryPeriodInDays)))
}

// isReplica reports whether the table is a replica of a global or strong table, and is not being deleted.
func (a *API) isReplica(table string) bool {
	t, err := a.tables.Lookup(table, tableNotFound(table))
	return err == nil && t.Status != catalog.Deleting && (t.Global.HasSeveralReplicas() || t.Strong != nil)
}

func checkSpecification(spec *types.PointInTimeRecoverySpecification) error {
	const member = "pointInTimeRecoverySpecification"
	var c validate.Set
	c.Present(spec != nil, member)
	if spec != nil {
		c.Present(spec.PointInTimeRecoveryEnabled != nil, member+".pointInTimeRecoveryEnabled")
		c.AtLeast(tables.Int(spec.RecoveryPeriodInDays), member+".recoveryPeriodInDays", 1)
		c.AtMost(tables.Int(spec.RecoveryPeriodInDays), member+".recoveryPeriodInDays", archiver.MaxRecoveryDays)
	}
	if err := c.Err(); err != nil {
		return err
	}
	if !*spec.PointInTimeRecoveryEnabled && spec.RecoveryPeriodInDays != nil {
		return invalidRequest("Cannot specify RecoveryPeriodInDays when disabling point-in-time recovery.")
	}
	return nil
}

func (a *API) describeContinuousBackups(ctx context.Context, in *dynamodb.DescribeContinuousBackupsInput) (*dynamodb.DescribeContinuousBackupsOutput, error) {
	table, err := a.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	d, err := a.continuousBackups(ctx, table)
	if err != nil {
		return nil, tableError(err, table)
	}
	return &dynamodb.DescribeContinuousBackupsOutput{ContinuousBackupsDescription: d}, nil
}

func (a *API) continuousBackups(ctx context.Context, table string) (*types.ContinuousBackupsDescription, error) {
	t, err := a.tables.LookupLatest(ctx, table, tableNotFound(table))
	switch {
	case err != nil:
		return nil, err
	case t.Loading != nil:
		return nil, tableNotFound(table)
	case t.PITR == nil:
		// Unlike Window, this works while the catalog has no leader.
		return describeWindow(archiver.Window{}, a.hasStore && t.Status != catalog.Creating), nil
	}
	window, err := a.backups.Window(ctx, table)
	return describeWindow(window, a.hasStore), err
}

// describeWindow describes a table's PITR. available says whether the table can be backed up at all.
func describeWindow(w archiver.Window, available bool) *types.ContinuousBackupsDescription {
	d := &types.ContinuousBackupsDescription{
		ContinuousBackupsStatus:        types.ContinuousBackupsStatusDisabled,
		PointInTimeRecoveryDescription: &types.PointInTimeRecoveryDescription{PointInTimeRecoveryStatus: types.PointInTimeRecoveryStatusDisabled},
	}
	if available {
		d.ContinuousBackupsStatus = types.ContinuousBackupsStatusEnabled
	}
	if w.Days > 0 {
		d.PointInTimeRecoveryDescription = &types.PointInTimeRecoveryDescription{
			PointInTimeRecoveryStatus:  types.PointInTimeRecoveryStatusEnabled,
			RecoveryPeriodInDays:       aws.Int32(int32(w.Days)),
			EarliestRestorableDateTime: aws.Time(w.Earliest),
			LatestRestorableDateTime:   aws.Time(w.Latest),
		}
	}
	if p := d.PointInTimeRecoveryDescription; w.Unusable != "" {
		p.EarliestRestorableDateTime, p.LatestRestorableDateTime = nil, nil
	}
	return d
}
