package released

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// storeContents is what a7c88cf7-store holds. testdata/README.md describes the fields.
type storeContents struct {
	contents
	Backups         map[string]recordedBackup
	Earlier, Export struct {
		Time, Prefix string
		Items        []map[string]any
	}
}

// loadStore unpacks a7c88cf7-store, and returns the options of one node that uses its object store.
func loadStore(t *testing.T) (want storeContents, dir string, o local.Options) {
	dir = load(t, "a7c88cf7-store", &want)
	return want, dir, local.Options{
		Nodes: 1, Args: []string{"--object-store", "file://" + filepath.Join(dir, "objects"), "--object-store-buckets", "exports"},
	}
}

// The node that wrote an object store opens its tables, restores its backups and imports its export.
func TestStoreOpens(t *testing.T) {
	t.Parallel()
	want, dir, o := loadStore(t)
	r := serve(t, dir, o)[0]
	ctx, c := deadline(t), sdk.Client(r)
	want.await(ctx, t, r)

	for table := range want.Items {
		backup := want.Backups[table]
		call := describeCall{"DynamoDB_20120810.DescribeBackup", fmt.Sprintf(`{"BackupArn":%q}`, backup.ARN), ""}
		eventually(ctx, t, "the backup of "+table, func() error { return call.check(ctx, r, backup.Description) })
		restore(ctx, t, c, backup.ARN, table+"-backup")
		awaitTable(ctx, t, c, table+"-backup", backup.Items, want.indexes(table))
	}

	eventually(ctx, t, "the latest state of orders", func() error {
		_, err := c.RestoreTableToPointInTime(ctx, &dynamodb.RestoreTableToPointInTimeInput{
			SourceTableName: aws.String("orders"), TargetTableName: aws.String("latest"), UseLatestRestorableTime: aws.Bool(true),
		})
		return err
	})
	awaitTable(ctx, t, c, "latest", want.Items["orders"], want.indexes("orders"))

	_, err := c.ImportTable(ctx, &dynamodb.ImportTableInput{
		S3BucketSource: &types.S3BucketSource{S3Bucket: aws.String("exports"), S3KeyPrefix: aws.String(want.Export.Prefix + "/data/")},
		InputFormat:    types.InputFormatDynamodbJson, InputCompressionType: types.InputCompressionTypeGzip,
		TableCreationParameters: &types.TableCreationParameters{
			TableName: aws.String("imported"), BillingMode: types.BillingModePayPerRequest,
			AttributeDefinitions: []types.AttributeDefinition{
				{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS},
				{AttributeName: aws.String("sk"), AttributeType: types.ScalarAttributeTypeN},
			},
			KeySchema: []types.KeySchemaElement{
				{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash},
				{AttributeName: aws.String("sk"), KeyType: types.KeyTypeRange},
			},
		},
	})
	must.Succeed(t, err)
	awaitTable(ctx, t, c, "imported", want.Export.Items, nil)

	want.writeIndexed(ctx, t, r)
}

// An empty node restores the tables of an object store.
func TestStoreRestores(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"latest", "earlier"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want, _, o := loadStore(t)
			want.Deleted = nil
			r := harness.Start(t, o).Regions[0]
			args := []string{"backup", "restore", "--source-region", "us-east-1", "--endpoint", "http://" + r.Nodes[0].Operations}
			if name == "latest" {
				want.Items["ledger"] = want.Backups["ledger"].Items
			} else {
				want.Items = map[string][]map[string]any{"orders": want.Earlier.Items}
				args = append(args, "--table", "orders", "--time", want.Earlier.Time)
			}
			ctx, p := deadline(t), harness.Run(t, "backup restore", args...)
			if err := p.Wait(ctx); err != nil {
				t.Fatalf("%v:\n%s", err, p.Output())
			}
			eventually(ctx, t, "the restored items", func() error { return want.checkItems(ctx, sdk.Client(r)) })
			want.writeIndexed(ctx, t, r)
		})
	}
}

// awaitTable waits until a new table is ACTIVE, and it and its indexes have exactly these items.
func awaitTable(ctx context.Context, t *testing.T, c *dynamodb.Client, table string, list []map[string]any, indexes []index) {
	t.Helper()
	must.Succeed(t, sdk.AwaitActive(ctx, c, table, 0))
	want := itemsOf(list)
	got, err := scanAll(ctx, c, &dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)})
	must.Succeed(t, err)
	must.Succeed(t, compare(table, want, got))
	eventually(ctx, t, "the indexes of "+table, func() error { return checkIndexes(ctx, c, table, want, indexes) })
}
