package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func tableARN(r *local.Region, table string) *string {
	return new("arn:aws:dynamodb:" + r.Name + ":000000000000:table/" + table)
}

func (u *upgrade) tag(r *local.Region, table, key, value string) error {
	_, err := sdk.Client(r).TagResource(u.ctx, &dynamodb.TagResourceInput{ResourceArn: tableARN(r, table), Tags: []types.Tag{{Key: &key, Value: &value}}})
	return err
}

func simpleKey(key string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}}
}

// mergedPosts is the table posts of the first two regions, which merges attributes and has the counter likes.
type mergedPosts struct {
	*local.Deployment
	t   *testing.T
	ctx context.Context
	key func(string) map[string]types.AttributeValue
}

// followCurrentRules waits until a deletion wins against a later concurrent update, in both directions. It
// then checks that concurrent increments add up.
func (p mergedPosts) followCurrentRules() {
	us, eu, races := p.Regions[0], p.Regions[1], 0
	for _, pair := range [][2]*local.Region{{us, eu}, {eu, us}} {
		eventually(p.ctx, p.t, "the current merge rules", func() error {
			races++
			if p.updateOutlivesDeletion(fmt.Sprint("race-", races), pair[0], pair[1]) {
				return errors.New("an update has outlived a deletion")
			}
			return nil
		})
	}
	p.WAN.Cut(eu.Name)
	p.increment(us, "total")
	p.increment(eu, "total")
	p.WAN.Heal(eu.Name)
	p.awaitCounter("total", 2)
}

func (p mergedPosts) updateOutlivesDeletion(key string, deleter, updater *local.Region) bool {
	p.increment(deleter, key)
	p.awaitCounter(key, 1)
	p.WAN.Cut(p.Regions[1].Name)
	_, err := sdk.Client(deleter).DeleteItem(p.ctx, &dynamodb.DeleteItemInput{TableName: new("posts"), Key: p.key(key)})
	must.Succeed(p.t, err)
	time.Sleep(50 * time.Millisecond) // the update must get the later version
	p.increment(updater, key)
	p.WAN.Heal(p.Regions[1].Name)
	_, err = sdk.Converge(p.ctx, p.Regions[:2], "posts")
	must.Succeed(p.t, err)
	n, err := p.counter(deleter, key)
	must.Succeed(p.t, err)
	return n != ""
}

// surviveRestoredDisk returns the second region's only node to an older copy of its disk. The node adds to a
// counter before it hears from the first region, and no increment may be lost.
func (p mergedPosts) surviveRestoredDisk() {
	t, ctx, us, eu := p.t, p.ctx, p.Regions[0], p.Regions[1]
	node, copied := eu.Nodes[0], harness.Dir(t)
	p.increment(eu, "restored")
	must.Succeed(t, node.Process().Terminate(ctx))
	must.Succeed(t, exec.Command("cp", "-a", node.Dir+"/.", copied).Run())
	must.Succeed(t, node.Restart(ctx))
	p.increment(eu, "restored")
	p.awaitCounter("restored", 2)
	must.Succeed(t, node.Process().Terminate(ctx))
	must.Succeed(t, errors.Join(os.RemoveAll(node.Dir), exec.Command("cp", "-a", copied, node.Dir).Run()))
	p.WAN.Cut(eu.Name)
	must.Succeed(t, node.Restart(ctx))
	p.increment(eu, "restored")
	p.WAN.Heal(eu.Name)
	p.increment(us, "restored")
	p.awaitCounter("restored", 4)
}

// increment waits for the answer, and repeats only a refusal, because another retry could count twice. An isolated region
// that has just started holds requests for as long as an ordinary client waits.
func (p mergedPosts) increment(r *local.Region, key string) {
	p.t.Helper()
	for {
		_, err := sdk.Client(r, sdk.Once, sdk.Impatient(time.Minute)).UpdateItem(p.ctx, &dynamodb.UpdateItemInput{
			TableName: new("posts"), Key: p.key(key), UpdateExpression: new("ADD likes :one"),
			ExpressionAttributeValues: map[string]types.AttributeValue{":one": &types.AttributeValueMemberN{Value: "1"}},
		})
		if err == nil || !strings.Contains(err.Error(), "This region has restarted") {
			must.Succeed(p.t, err)
			return
		}
	}
}

// counter returns an item's counter, or "" if it has none.
func (p mergedPosts) counter(r *local.Region, key string) (string, error) {
	out, err := sdk.Client(r).GetItem(p.ctx, &dynamodb.GetItemInput{TableName: new("posts"), Key: p.key(key), ConsistentRead: new(true)})
	if err != nil {
		return "", err
	}
	if n, ok := out.Item["likes"].(*types.AttributeValueMemberN); ok {
		return n.Value, nil
	}
	return "", nil
}

func (p mergedPosts) awaitCounter(key string, want int) {
	p.t.Helper()
	for _, r := range p.Regions[:2] {
		eventually(p.ctx, p.t, key+" in "+r.Name, func() error {
			if got, err := p.counter(r, key); got != fmt.Sprint(want) {
				return fmt.Errorf("got %q (%v), want %d", got, err, want)
			}
			return nil
		})
	}
}
