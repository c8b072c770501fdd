// Package integration tests table and item operations, secondary indexes, partition splits, throttling, auto scaling and
// Contributor Insights. Most tests run on whole deployments; those of the limiter and the auto scaling controller use fakes.
package integration

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

const (
	orders    = "orders"
	arnPrefix = "arn:aws:dynamodb:eu:000000000000:table/"
	ordersARN = arnPrefix + orders
)

// ordersARNAt returns the ARN of the table orders in a node's region.
func ordersARNAt(n *processtest.Node) *string {
	return aws.String("arn:aws:dynamodb:" + n.Region + ":000000000000:table/orders")
}

func throughput(reads, writes int64) *types.ProvisionedThroughput {
	return &types.ProvisionedThroughput{ReadCapacityUnits: &reads, WriteCapacityUnits: &writes}
}

// provisioned gives a new table the same number of read and write units.
func provisioned(units int64) func(*dynamodb.CreateTableInput) {
	return func(in *dynamodb.CreateTableInput) {
		in.BillingMode, in.ProvisionedThroughput = types.BillingModeProvisioned, throughput(units, units)
	}
}

// expectError requires an error that contains refusal, or none if that is empty.
func expectError(t *testing.T, err error, refusal string) {
	t.Helper()
	if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		t.Fatalf("got %v, want %q", err, refusal)
	}
}
