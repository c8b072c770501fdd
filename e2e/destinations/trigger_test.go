package destinations

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/destinations/servers"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
)

// The emulator answers a failed invocation with status 200, which must not count as a success.
func TestTriggerWithEmulator(t *testing.T) {
	t.Parallel()
	emulator := servers.Lambda(t)
	region := harness.Start(t, local.Options{Nodes: 1, Args: []string{"--lambda-endpoint", emulator.Endpoint, "--partitions", "1"}}).Regions[0]
	client := sdk.Client(region, func(o *dynamodb.Options) { o.RetryMaxAttempts = 20 })
	_, err := client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: aws.String("orders"), BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: "S"}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: "HASH"}},
		StreamSpecification:  &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: "NEW_IMAGE"},
	})
	must.Succeed(t, err)
	must.Succeed(t, sdk.AwaitActive(t.Context(), client, "orders", 0))
	put := func(key, fail string) {
		_, err := client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: map[string]types.AttributeValue{
			"pk": &types.AttributeValueMemberS{Value: key}, servers.FailAttribute: &types.AttributeValueMemberS{Value: fail},
		}})
		must.Succeed(t, err)
	}
	run := func(args ...string) (d trigger.Description) {
		out, err := roundtable(t, slices.Concat([]string{"trigger"}, args, []string{"--json", "--endpoint", region.Nodes[0].Operations})...)
		if err != nil || json.Unmarshal([]byte(out), &d) != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return d
	}

	put("early", "")
	id := run("create", "--table", "orders", "--function", servers.FunctionName, "--report-batch-item-failures").UUID
	// Each failure leaves the marked record and the one after it in the backlog.
	awaitFailure := func(handled string, lastError string) {
		t.Helper()
		await(t, "the function has handled "+handled, func(ctx context.Context) (bool, error) {
			d, err := operations.Get[trigger.Description]("/triggers/%s", id).Send(ctx, region.Nodes[0].Operations)
			if err != nil {
				return false, err
			}
			keys, err := handledKeys(emulator)
			if s := d.Status; err != nil || keys != handled || s == nil || s.BacklogRecords != 2 || !strings.Contains(s.LastError, lastError) {
				return false, fmt.Errorf("handled %q (%v), status %+v %s", keys, err, s, d.StatusError)
			}
			return true, nil
		})
	}
	awaitKeys := func(handled string) {
		t.Helper()
		await(t, "the function has handled "+handled, func(context.Context) (bool, error) {
			keys, err := handledKeys(emulator)
			return keys == handled, err
		})
	}
	put("a", "")
	put("b", "")
	awaitKeys("a b")

	put("broken", servers.FailInvocation)
	put("c", "")
	awaitFailure("a b", "the function failed")

	// The filter drops the broken record. The function then handles a part of the next batch.
	put("rejected", servers.FailItem)
	put("d", "")
	run("update", id, "--filter", `{"dynamodb":{"Keys":{"pk":{"S":[{"anything-but":"broken"}]}}}}`)
	awaitFailure("a b c", "batch item failures")

	run("update", id, "--filter", `{"dynamodb":{"NewImage":{"fail":{"S":[""]}}}}`)
	awaitKeys("a b c d")
	if d := run("delete", id); d.State != "Deleting" {
		t.Errorf("state after delete: %s", d.State)
	}
}

// handledKeys lists the keys that the function has handled, in the order of their first delivery.
func handledKeys(emulator *servers.LambdaServer) (string, error) {
	handled, err := emulator.Handled()
	var keys []string
	for _, h := range handled {
		if key := h.Record.Change.Keys["pk"].String(); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return strings.Join(keys, " "), err
}
