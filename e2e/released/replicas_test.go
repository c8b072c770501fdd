package released

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/admin"
)

// backfilledItems take several batches, and expire in an hour.
const backfilledItems = 300

// replicatesBesideOldRegion tests global tables while the first region is upgraded and the second is not.
func (u *upgrade) replicatesBesideOldRegion() {
	upgraded, old := u.Regions[0], u.Regions[1]
	var both errgroup.Group
	both.Go(func() error { return backfillUnderWrites(u.ctx, "from-new", upgraded, old) })
	both.Go(func() error { return backfillUnderWrites(u.ctx, "from-old", old, upgraded) })
	must.Succeed(u.t, both.Wait())
	u.expiresAndListsConflicts("from-new")
	u.cancelsCreation(upgraded, old)
	for _, table := range []string{"from-new", "from-old"} {
		_, err := sdk.Converge(u.ctx, u.Regions[:2], table)
		must.Succeed(u.t, err)
		items, err := sdk.Scan(u.ctx, sdk.Client(old), table)
		must.Succeed(u.t, err)
		for i := range backfilledItems {
			if _, ok := items[sdk.Text(&types.AttributeValueMemberS{Value: fmt.Sprint("item-", i)})]; !ok {
				u.t.Fatalf("%s lacks item %d, which has not expired", table, i)
			}
		}
	}
}

func expiring(key string, in time.Duration) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{
		sdk.PK:    &types.AttributeValueMemberS{Value: key},
		"expires": &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Add(in).Unix())},
		"filler":  &types.AttributeValueMemberS{Value: strings.Repeat(key, 500)},
	}
}

// backfillUnderWrites gives a table with TTL a replica, while clients write to it.
func backfillUnderWrites(ctx context.Context, table string, from, to *local.Region) error {
	c := sdk.Client(from)
	if err := errors.Join(sdk.CreateTable(ctx, c, table), enableTTL(ctx, c, table)); err != nil {
		return err
	}
	var pending []types.WriteRequest
	for i := range backfilledItems {
		pending = append(pending, types.WriteRequest{PutRequest: &types.PutRequest{Item: expiring(fmt.Sprint("item-", i), time.Hour)}})
	}
	for len(pending) > 0 {
		n := min(25, len(pending))
		out, err := c.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{table: pending[:n]}})
		if err != nil {
			return err
		}
		pending = append(pending[n:], out.UnprocessedItems[table]...)
	}
	w := sdk.StartCounters(ctx, c, table, from.Name, 1)
	err := errors.Join(w.Progress(ctx, 1), sdk.AddReplicas(ctx, []*local.Region{from, to}, table), w.Progress(ctx, 5))
	w.Stop()
	if err != nil || w.Failed() > 0 {
		return errors.Join(err, fmt.Errorf("the backfill of %s: %v", table, w))
	}
	return harness.Until(ctx, "the writes to "+table, func(ctx context.Context) (bool, error) {
		err := w.Check(ctx, sdk.Client(to))
		return err == nil, err
	})
}

// expiresAndListsConflicts separates the regions, so that each must expire its own item and their writes conflict.
func (u *upgrade) expiresAndListsConflicts(table string) {
	t, ctx, regions := u.t, u.ctx, u.Regions[:2]
	u.WAN.Cut(u.Regions[1].Name)
	for _, r := range regions {
		contested := expiring("contested", time.Hour)
		contested["by"] = &types.AttributeValueMemberS{Value: r.Name}
		for _, it := range []map[string]types.AttributeValue{contested, expiring(r.Name, -time.Minute)} {
			_, err := sdk.Client(r).PutItem(ctx, &dynamodb.PutItemInput{TableName: &table, Item: it})
			must.Succeed(t, err)
		}
	}
	for _, r := range regions {
		client, key := sdk.Client(r), map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: r.Name}}
		must.Succeed(t, harness.Until(ctx, "an item to expire in "+r.Name, func(ctx context.Context) (bool, error) {
			out, err := client.GetItem(ctx, &dynamodb.GetItemInput{TableName: &table, Key: key, ConsistentRead: aws.Bool(true)})
			return err == nil && out.Item == nil, err
		}))
	}
	u.WAN.Heal(u.Regions[1].Name)
	for _, tool := range regions {
		for _, asked := range regions {
			eventually(ctx, t, fmt.Sprintf("the conflict, listed in %s by the binary of %s", asked.Name, tool.Name), func() error {
				return listsConflict(ctx, tool.Nodes[0].Binary, asked.Nodes[0], table)
			})
		}
	}
}

// listsConflict expects exactly one conflict, and no warning of a region that does not answer.
func listsConflict(ctx context.Context, binary string, n *local.Node, table string) error {
	var warnings strings.Builder
	cmd := exec.CommandContext(ctx, binary, "conflicts", table, "--json", "--endpoint", "http://"+n.Operations)
	cmd.Stderr = &warnings
	out, err := cmd.Output()
	var c admin.Conflict
	err = errors.Join(err, json.Unmarshal(out, &c))
	if err != nil || !bytes.Contains(c.Key, []byte("contested")) || c.Won.Region == c.Lost.Region || strings.Contains(warnings.String(), "are missing") {
		return fmt.Errorf("%v: %s%s", err, out, &warnings)
	}
	return nil
}

// cancelsCreation deletes a replica whose backfill is paused.
func (u *upgrade) cancelsCreation(from, to *local.Region) {
	const table = "canceled"
	t, ctx, c := u.t, u.ctx, sdk.Client(from)
	update := func(change types.ReplicationGroupUpdate) error {
		_, err := c.UpdateTable(ctx, &dynamodb.UpdateTableInput{TableName: aws.String(table), ReplicaUpdates: []types.ReplicationGroupUpdate{change}})
		return err
	}
	operate := func(action string) error {
		_, err := operations.Call(ctx, http.MethodPost, from.Nodes[0].Operations, fmt.Sprintf("/replication/%s/%s/%s", table, to.Name, action))
		return err
	}
	awaitReplica := func(exists bool) {
		client := sdk.Client(to)
		must.Succeed(t, local.Until(ctx, fmt.Sprintf("the canceled replica to exist: %t", exists), func(ctx context.Context) (bool, error) {
			_, err := client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
			return exists && err == nil || !exists && sdk.Code(err) == "ResourceNotFoundException", err
		}))
	}
	must.Succeed(t, sdk.CreateTable(ctx, c, table))
	must.Succeed(t, put(ctx, c, table, "kept"))
	u.WAN.Delay(100 * time.Millisecond) // so that the pause comes before the backfill
	must.Succeed(t, update(types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &to.Name}}))
	eventually(ctx, t, "the pause", func() error { return operate("pause") })
	u.WAN.Delay(0)
	awaitReplica(true)
	eventually(ctx, t, "the cancellation", func() error {
		return update(types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &to.Name}})
	})
	// If the backfill was faster than the pause, the replica must drain. Otherwise there is nothing to resume.
	_ = operate("resume")
	must.Succeed(t, sdk.AwaitActive(ctx, c, table, 0))
	awaitReplica(false)
	if items, err := sdk.Scan(ctx, c, table); err != nil || len(items) != 1 {
		t.Errorf("after the cancellation the table has %v, %v", items, err)
	}
}
