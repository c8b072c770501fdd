package integration

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// region calls the API of one node, and fails the test on unexpected errors.
type region struct {
	*processtest.Node
	t *testing.T
	d *processtest.Deployment
}

func at(t *testing.T, d *processtest.Deployment, name string) region {
	return region{d.At(name), t, d}
}

// runAPI runs a test against the first node of "eu".
func runAPI(t *testing.T, o processtest.Options, test func(*testing.T, region)) {
	t.Helper()
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) { test(t, at(t, d, "eu")) })
}

// wantError checks an exception's name, without "Exception", and a part of its message.
func wantError(t *testing.T, err error, name, text string) {
	t.Helper()
	e, ok := errors.AsType[smithy.APIError](err)
	if !ok || e.ErrorCode() != name+"Exception" || !strings.Contains(e.ErrorMessage(), text) {
		t.Errorf("got %v, want %sException with %q", err, name, text)
	}
}

func tableARN(region, table string) string {
	return "arn:aws:dynamodb:" + region + ":000000000000:table/" + table
}

// numbered returns the items from and up to but excluding to.
func numbered(from, to int) (items []processtest.Item) {
	for i := from; i < to; i++ {
		items = append(items, processtest.Item{"pk": processtest.S(fmt.Sprintf("item-%04d", i))})
	}
	return items
}

func (r region) wantItems(table string, want []processtest.Item) {
	r.t.Helper()
	key := func(it processtest.Item) string { return fmt.Sprint(it["pk"], it["sk"]) }
	byKey := func(a, b processtest.Item) int { return strings.Compare(key(a), key(b)) }
	got := slices.SortedFunc(slices.Values(r.Scan(table)), byKey)
	if !reflect.DeepEqual(got, slices.SortedFunc(slices.Values(want), byKey)) {
		r.t.Errorf("table %s has %d items that differ from the %d expected", table, len(got), len(want))
	}
}

func (r region) describe(table string) *types.TableDescription {
	r.t.Helper()
	out, err := r.Client.DescribeTable(r.t.Context(), &dynamodb.DescribeTableInput{TableName: &table})
	must.Succeed(r.t, err)
	return out.Table
}

func (r region) deleteTable(table string) {
	r.t.Helper()
	_, err := r.Client.DeleteTable(r.t.Context(), &dynamodb.DeleteTableInput{TableName: &table})
	must.Succeed(r.t, err)
	r.d.Await("the deletion of "+table, func() bool { return r.Record(table) == nil })
}

func (r region) describeBackup(arn string) *types.BackupDescription {
	r.t.Helper()
	out, err := r.Client.DescribeBackup(r.t.Context(), &dynamodb.DescribeBackupInput{BackupArn: &arn})
	must.Succeed(r.t, err)
	return out.BackupDescription
}

func (r region) startBackup(table string) *types.BackupDetails {
	r.t.Helper()
	out, err := r.Client.CreateBackup(r.t.Context(), &dynamodb.CreateBackupInput{TableName: &table, BackupName: aws.String("nightly")})
	must.Succeed(r.t, err)
	return out.BackupDetails
}

// backUp returns the ARN of a new backup once that is AVAILABLE.
func (r region) backUp(table string) string {
	r.t.Helper()
	arn := *r.startBackup(table).BackupArn
	r.awaitBackup(arn)
	return arn
}

func (r region) awaitBackup(arn string) {
	r.t.Helper()
	r.d.Await("the backup", func() bool { return r.describeBackup(arn).BackupDetails.BackupStatus == types.BackupStatusAvailable })
}

func (r region) list(in dynamodb.ListBackupsInput) *dynamodb.ListBackupsOutput {
	r.t.Helper()
	out, err := r.Client.ListBackups(r.t.Context(), &in)
	must.Succeed(r.t, err)
	return out
}

// setPITR leaves out the recovery period if days is 0.
func (r region) setPITR(table string, enabled bool, days int32) (*dynamodb.UpdateContinuousBackupsOutput, error) {
	spec := &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: &enabled}
	if days != 0 {
		spec.RecoveryPeriodInDays = &days
	}
	return r.Client.UpdateContinuousBackups(r.t.Context(), &dynamodb.UpdateContinuousBackupsInput{TableName: &table, PointInTimeRecoverySpecification: spec})
}

func (r region) enablePITR(table string) {
	r.t.Helper()
	_, err := r.setPITR(table, true, 0)
	must.Succeed(r.t, err)
}

func (r region) continuousBackups(table string) *types.ContinuousBackupsDescription {
	r.t.Helper()
	out, err := r.Client.DescribeContinuousBackups(r.t.Context(), &dynamodb.DescribeContinuousBackupsInput{TableName: &table})
	must.Succeed(r.t, err)
	return out.ContinuousBackupsDescription
}

type (
	fromBackup    = dynamodb.RestoreTableFromBackupInput
	toPointInTime = dynamodb.RestoreTableToPointInTimeInput
)

func (r region) startRestore(arn, target string, in fromBackup) error {
	in.BackupArn, in.TargetTableName = &arn, &target
	_, err := r.Client.RestoreTableFromBackup(r.t.Context(), &in)
	return err
}

func (r region) restore(arn, target string, in fromBackup) *types.TableDescription {
	r.t.Helper()
	must.Succeed(r.t, r.startRestore(arn, target, in))
	r.AwaitActive(target)
	return r.describe(target)
}

func (r region) startRecovery(target string, in toPointInTime) error {
	in.TargetTableName = &target
	_, err := r.Client.RestoreTableToPointInTime(r.t.Context(), &in)
	return err
}

func (r region) recover(target string, in toPointInTime) *types.TableDescription {
	r.t.Helper()
	must.Succeed(r.t, r.startRecovery(target, in))
	r.AwaitActive(target)
	return r.describe(target)
}

func latestOf(table string) toPointInTime {
	return toPointInTime{SourceTableName: &table, UseLatestRestorableTime: aws.Bool(true)}
}

func wantClientError(t *testing.T, err error) {
	t.Helper()
	if e, ok := errors.AsType[smithy.APIError](err); !ok || e.ErrorCode() == "InternalServerError" {
		t.Errorf("got %v, want a client error", err)
	}
}
