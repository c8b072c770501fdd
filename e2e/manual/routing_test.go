package manual

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// checkDemoRouting checks that a table change sent to the demo's global endpoint changes
// only the table of the region that it is signed for. port is the demo's --port.
func checkDemoRouting(t *testing.T, port int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := func(region string, offset int) *dynamodb.Client {
		return sdk.NodeClient(&local.Node{Region: region, API: fmt.Sprintf("127.0.0.1:%d", port+offset)})
	}
	const routing = 3
	us, eu := client("us-east-1", 0), client("eu-west-1", 1)
	table := "routed"
	for _, c := range []*dynamodb.Client{us, eu} {
		if err := sdk.CreateTable(ctx, c, table); err != nil {
			t.Fatal(err)
		}
	}
	change := &dynamodb.UpdateTableInput{TableName: &table, DeletionProtectionEnabled: aws.Bool(true)}
	if _, err := client("eu-west-1", routing).UpdateTable(ctx, change); err != nil {
		t.Fatal(err)
	}
	expect := func(name string, c *dynamodb.Client, protected bool) {
		t.Helper()
		err := local.Until(ctx, fmt.Sprintf("deletion protection to be %t in %s", protected, name), func(ctx context.Context) (bool, error) {
			out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &table})
			return err == nil && aws.ToBool(out.Table.DeletionProtectionEnabled) == protected, err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	expect("eu-west-1", eu, true)
	expect("us-east-1", us, false)
	expect("us-east-1 through the global endpoint", client("us-east-1", routing), false)
	// Each new connection goes to the next node, in every region, including the one that the tour restarted.
	for range 9 {
		expect("eu-west-1 through the global endpoint", client("eu-west-1", routing), true)
	}
}
