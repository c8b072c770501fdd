package released

import (
	"context"
	"fmt"
	"maps"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func (u *upgrade) createBackup(c *dynamodb.Client, table string) (*dynamodb.CreateBackupOutput, error) {
	return c.CreateBackup(u.ctx, &dynamodb.CreateBackupInput{TableName: &table, BackupName: aws.String("upgrade")})
}

// backup is an on-demand backup and the items that it must have.
type backup struct {
	arn   string
	items map[string]string
}

// backUp backs up an idle table, and waits until the backup is available.
func (u *upgrade) backUp(c *dynamodb.Client, table string) backup {
	created, err := u.createBackup(c, table)
	must.Succeed(u.t, err)
	arn := created.BackupDetails.BackupArn
	eventually(u.ctx, u.t, "the backup of "+table, func() error {
		out, err := c.DescribeBackup(u.ctx, &dynamodb.DescribeBackupInput{BackupArn: arn})
		if err == nil && out.BackupDescription.BackupDetails.BackupStatus != types.BackupStatusAvailable {
			return fmt.Errorf("it is %s", out.BackupDescription.BackupDetails.BackupStatus)
		}
		return err
	})
	items, err := sdk.Scan(u.ctx, c, table)
	must.Succeed(u.t, err)
	return backup{*arn, items}
}

// restores restores a backup to a new table, and compares its items.
func (u *upgrade) restores(c *dynamodb.Client, b backup, target string) {
	restore(u.ctx, u.t, c, b.arn, target)
	got, err := sdk.Scan(u.ctx, c, target)
	must.Succeed(u.t, err)
	if len(b.items) == 0 || !maps.Equal(got, b.items) {
		u.t.Errorf("%s has %v, want %v", target, got, b.items)
	}
}

// restore restores a backup, and waits until the new table is ACTIVE.
func restore(ctx context.Context, t *testing.T, c *dynamodb.Client, arn, target string) {
	t.Helper()
	eventually(ctx, t, "the restore to "+target, func() error {
		_, err := c.RestoreTableFromBackup(ctx, &dynamodb.RestoreTableFromBackupInput{BackupArn: &arn, TargetTableName: &target})
		return err
	})
	must.Succeed(t, sdk.AwaitActive(ctx, c, target, 0))
}
