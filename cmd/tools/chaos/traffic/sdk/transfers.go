package sdk

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// NewTransfers creates a strong table with transactions, and returns the application for it.
func NewTransfers(ctx context.Context, regions []*local.Region, table string) (*traffic.Transfers, error) {
	all, err := endpointsOf(ctx, regions)
	if err != nil {
		return nil, err
	}
	if err := StrongTable(ctx, regions, table); err != nil {
		return nil, err
	}
	out, err := Client(regions[0]).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &table})
	if err != nil {
		return nil, err
	}
	err = local.Until(ctx, table+" to be tagged", func(ctx context.Context) (bool, error) {
		_, err := all.call(ctx, 0, "TagResource", fmt.Sprintf(`{"ResourceArn": %q, "Tags": %s}`, aws.ToString(out.Table.TableArn), traffic.StrongExtensionsTags), nil)
		return err == nil, err
	})
	return &traffic.Transfers{Table: table, Regions: all.regions(), Call: all.call, Key: func(name string) (string, string) {
		return fmt.Sprintf(`%q: {"S": %q}`, PK, name), fmt.Sprintf("%s = '%s'", PK, name)
	}}, err
}
