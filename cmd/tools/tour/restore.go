package tour

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

const orderCount = 25

// restoreDeletedTable deletes a table that has point-in-time recovery right after a write, and
// restores it from the system backup that the deletion leaves. It uses a table of its own.
func (t *Tour) restoreDeletedTable(ctx context.Context) (string, error) {
	orders := &Tour{options: t.options, clients: t.clients}
	orders.options.Table += "-orders"
	if err := orders.createOrders(ctx); err != nil {
		return "", err
	}
	before, err := orders.scan(ctx, 0)
	if err != nil {
		return "", err
	}
	if len(before) != orderCount {
		return "", fmt.Errorf("wrote %d items and read %d", orderCount, len(before))
	}
	if err := orders.deleteTable(ctx); err != nil {
		return "", err
	}
	begin := time.Now()
	if err := orders.restoreSystemBackup(ctx); err != nil {
		return "", err
	}
	took := time.Since(begin)
	after, err := orders.scan(ctx, 0)
	if err != nil {
		return "", err
	}
	if err := same(before, after, "the deleted table", "the restored table"); err != nil {
		return "", err
	}
	return fmt.Sprintf("DeleteTable, RestoreTableFromBackup, all %d items back after %s", len(after), round(took)), orders.deleteTable(ctx)
}

func (t *Tour) createOrders(ctx context.Context) error {
	if _, err := t.createTable(ctx); err != nil {
		return err
	}
	_, err := t.clients[0].UpdateContinuousBackups(ctx, &dynamodb.UpdateContinuousBackupsInput{
		TableName:                        &t.options.Table,
		PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	for i := 0; i < orderCount && err == nil; i++ {
		err = t.put(ctx, 0, fmt.Sprint("order-", i), fmt.Sprint("paid ", 10+i))
	}
	return err
}

func (t *Tour) deleteTable(ctx context.Context) error {
	if _, err := t.clients[0].DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: &t.options.Table}); err != nil {
		return err
	}
	return until(ctx, "the table to be deleted", func() (bool, error) {
		_, err := t.describe(ctx, 0)
		if isNotFound(err) {
			return true, nil
		}
		return false, err
	})
}

func (t *Tour) restoreSystemBackup(ctx context.Context) error {
	client, table := t.clients[0], &t.options.Table
	listed, err := client.ListBackups(ctx, &dynamodb.ListBackupsInput{TableName: table, BackupType: types.BackupTypeFilterSystem})
	if err != nil {
		return err
	}
	backups := listed.BackupSummaries
	if len(backups) == 0 {
		return fmt.Errorf("deleting %s left no system backup", *table)
	}
	_, err = client.RestoreTableFromBackup(ctx, &dynamodb.RestoreTableFromBackupInput{BackupArn: backups[len(backups)-1].BackupArn, TargetTableName: table})
	if err != nil {
		return err
	}
	return until(ctx, "the restored table to become ACTIVE", func() (bool, error) {
		d, err := t.describe(ctx, 0)
		return err == nil && d.TableStatus == types.TableStatusActive, err
	})
}
