package released

import (
	"context"
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// awaitItemCounts waits until the ItemCount of a table, and of each secondary index, is what a Scan finds.
func awaitItemCounts(ctx context.Context, t *testing.T, r *local.Region, table string) {
	t.Helper()
	client := sdk.Client(r)
	eventually(ctx, t, "the item counts of "+table+" in "+r.Name, func() error {
		out, err := client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &table})
		if err != nil {
			return err
		}
		reported := map[string]*int64{"": out.Table.ItemCount}
		for _, x := range out.Table.LocalSecondaryIndexes {
			reported[*x.IndexName] = x.ItemCount
		}
		for _, x := range out.Table.GlobalSecondaryIndexes {
			reported[*x.IndexName] = x.ItemCount
		}
		for name, count := range reported {
			found, err := countItems(ctx, client, table, name)
			if err != nil {
				return err
			}
			if got := aws.ToInt64(count); got != found {
				return fmt.Errorf("table %s, index %q: ItemCount is %d, but a Scan finds %d items", table, name, got, found)
			}
		}
		return nil
	})
}

// countItems counts the items of an index, or of the table if indexName is "".
func countItems(ctx context.Context, client *dynamodb.Client, table, indexName string) (int64, error) {
	in := &dynamodb.ScanInput{TableName: &table, Select: types.SelectCount}
	if indexName != "" {
		in.IndexName = &indexName
	}
	var count int64
	for pages := dynamodb.NewScanPaginator(client, in); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return 0, err
		}
		count += int64(page.Count)
	}
	return count, nil
}
