package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// transferPause is the mean time between the transactions of a client of the strong table.
const transferPause = 100 * time.Millisecond

// strongBank is the transfers on a strong table, which has point-in-time recovery in the first region.
type strongBank struct {
	*traffic.Transfers
	client *dynamodb.Client
	// since is when recovery was enabled. Every restore must hold at least as many transfers as preceded that.
	since     time.Time
	preceding int
}

func startStrongBank(ctx context.Context, o Options) (*strongBank, error) {
	ctx, cancel := context.WithTimeout(ctx, setUp)
	defer cancel()
	app, err := sdk.NewTransfers(ctx, o.Regions, o.Table+"-strong")
	if err != nil {
		return nil, err
	}
	b := &strongBank{Transfers: app, client: sdk.Client(o.Regions[0])}
	b.Start(context.WithoutCancel(ctx), o.Seed, transferPause)
	if err := b.enableRecovery(ctx); err != nil {
		b.Stop()
		return nil, err
	}
	return b, nil
}

func (b *strongBank) enableRecovery(ctx context.Context) error {
	if err := b.Progress(ctx); err != nil {
		return err
	}
	b.preceding = b.Counts().Transfers
	_, err := b.client.UpdateContinuousBackups(ctx, &dynamodb.UpdateContinuousBackupsInput{
		TableName: &b.Table, PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	b.since = time.Now()
	return err
}

// close restores the table while the clients still work, and then checks their history. All faults must be healed.
func (b *strongBank) close(ctx context.Context, r *Result) {
	middle := b.since.Add(time.Since(b.since) / 2)
	for _, in := range []*dynamodb.RestoreTableToPointInTimeInput{
		{SourceTableName: &b.Table, TargetTableName: aws.String(b.Table + "-latest"), UseLatestRestorableTime: aws.Bool(true)},
		{SourceTableName: &b.Table, TargetTableName: aws.String(b.Table + "-earlier"), RestoreDateTime: &middle},
	} {
		if err := b.checkRestore(ctx, in); err == nil {
			r.StrongRestores++
		} else if !errors.Is(err, errNotArchived) {
			r.broken(fmt.Errorf("restore %s: %w", *in.TargetTableName, err))
		}
	}
	b.Stop()
	for region := range b.Regions {
		r.broken(b.Audit(ctx, region))
	}
	r.broken(b.Check())
	counts := b.Counts()
	r.StrongTransfers, r.StrongAudits, r.StrongRetries = counts.Transfers, counts.Audits, counts.Retries
}

// errNotArchived is no violation, because some faults leave a gap in the recovery window.
var errNotArchived = &local.GiveUp{Reason: "the time is not in the recovery window"}

func (b *strongBank) checkRestore(ctx context.Context, in *dynamodb.RestoreTableToPointInTimeInput) error {
	ctx, cancel := context.WithTimeout(ctx, recovery)
	defer cancel()
	if err := local.Until(ctx, "the restore to begin", func(ctx context.Context) (bool, error) {
		_, err := b.client.RestoreTableToPointInTime(ctx, in)
		code := sdk.Code(err)
		if code == "InvalidRestoreTimeException" && in.RestoreDateTime != nil {
			return false, errNotArchived
		}
		return err == nil || code == "TableAlreadyExistsException" || code == "TableInUseException", err // a response may be lost
	}); err != nil {
		return err
	}
	if err := sdk.AwaitActive(ctx, b.client, *in.TargetTableName, 0); err != nil {
		return err
	}
	transfers, err := b.CheckTable(ctx, 0, *in.TargetTableName)
	if err == nil && transfers < b.preceding {
		return fmt.Errorf("it holds %d transfers, but %d were acknowledged before recovery was enabled", transfers, b.preceding)
	}
	return err
}
