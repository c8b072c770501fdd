package released

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/operations"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

func tableARN(r *harness.Region, table string) *string {
	return new("arn:aws:dynamodb:" + r.Name + ":000000000000:table/" + table)
}

func (u *upgrade) tag(r *harness.Region, table, key, value string) error {
	_, err := sdk.Client(r).TagResource(u.ctx, &dynamodb.TagResourceInput{ResourceArn: tableARN(r, table), Tags: []types.Tag{{Key: &key, Value: &value}}})
	return err
}

// refusesMerge expects an error that SDKs do not retry and that names an outdated region.
func (u *upgrade) refusesMerge(table string, outdated *harness.Region) {
	u.t.Helper()
	err := u.tag(u.Regions[0], table, catalog.ConflictResolutionTag, catalog.ResolveByAttribute)
	if sdk.Code(err) != "ValidationException" || !strings.Contains(err.Error(), "cluster version 10") || !strings.Contains(err.Error(), "region "+outdated.Name) {
		u.t.Errorf("enabling attribute-level merge beside %s: %v", outdated.Name, err)
	}
}

// checkMergeTag checks whether a region lists attribute resolution among a table's tags.
func (u *upgrade) checkMergeTag(r *harness.Region, table string, want bool) error {
	out, err := sdk.Client(r).ListTagsOfResource(u.ctx, &dynamodb.ListTagsOfResourceInput{ResourceArn: tableARN(r, table)})
	if err != nil {
		return err
	}
	has := false
	for _, tag := range out.Tags {
		has = has || *tag.Key == catalog.ConflictResolutionTag && *tag.Value == catalog.ResolveByAttribute
	}
	if has != want {
		return fmt.Errorf("%s in %s has attribute resolution: %t", table, r.Name, has)
	}
	return nil
}

// upgradeMergeRules upgrades two regions of a table with a counter. It keeps the old rules until both
// are at the new cluster version.
func upgradeMergeRules(t *testing.T, old release) {
	u := startRelease(t, old, harness.Options{Regions: 2, Nodes: 1})
	us, eu := u.Regions[0], u.Regions[1]
	must.Succeed(t, u.tag(us, "shared", catalog.CountersTag, "n"))
	must.Succeed(t, u.tag(us, "shared", catalog.ConflictResolutionTag, catalog.ResolveByAttribute))
	eventually(u.ctx, t, "the tags", func() error { return u.checkMergeTag(eu, "shared", true) })
	total := 0
	// race reports whether an update outlives a concurrent deletion.
	race := func(deleter, updater *harness.Region) bool {
		key := fmt.Sprint("item-", total)
		u.increment(deleter, key)
		u.awaitCounter(key, 1)
		u.replication("pause")
		_, err := sdk.Client(deleter).DeleteItem(u.ctx, &dynamodb.DeleteItemInput{TableName: new("shared"), Key: simpleKey(key)})
		must.Succeed(t, err)
		u.increment(us, "total")
		u.increment(eu, "total")
		time.Sleep(50 * time.Millisecond) // the update must get the later version
		u.increment(updater, key)
		u.replication("resume")
		total += 2
		u.awaitCounter("total", total)
		_, err = sdk.Converge(u.ctx, u.Regions, "shared")
		must.Succeed(t, err)
		n, err := u.counter(us, key)
		must.Succeed(t, err)
		return n != ""
	}
	u.replace(u.current, us.Nodes...)
	u.awaitStatus(us.Nodes[0], fmt.Sprintf("Cluster version %d\n", command.NewestLevel))
	if !race(us, eu) || !race(eu, us) {
		t.Error("the new rules apply beside the old release")
	}
	u.replace(u.current, eu.Nodes...)
	u.expectUpgrade(eu, "finalize", command.NewestLevel, false)
	eventually(u.ctx, t, "the new rules", func() error {
		if race(us, eu) {
			return errors.New("an update has outlived a deletion")
		}
		return nil
	})

	// A restored disk adds to the counter before it hears from the other region.
	node, copied := eu.Nodes[0], harness.Dir(t)
	must.Succeed(t, node.Process().Terminate(u.ctx))
	must.Succeed(t, exec.Command("cp", "-a", node.Dir+"/.", copied).Run())
	must.Succeed(t, node.Restart(u.ctx))
	u.increment(eu, "total")
	u.awaitCounter("total", total+1)
	must.Succeed(t, node.Process().Terminate(u.ctx))
	must.Succeed(t, errors.Join(os.RemoveAll(node.Dir), exec.Command("cp", "-a", copied, node.Dir).Run()))
	u.WAN.Cut(eu.Name)
	must.Succeed(t, node.Restart(u.ctx))
	u.increment(eu, "total")
	u.WAN.Heal(eu.Name)
	u.increment(us, "total")
	u.awaitCounter("total", total+3)
}

func simpleKey(key string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}}
}

// replication pauses or resumes the shared table between the first two regions.
func (u *upgrade) replication(action string) {
	_, err := operations.Ask(u.ctx, http.MethodPost, u.Nodes()[0].Operations, "/replication/shared/"+u.Regions[1].Name+"/"+action)
	must.Succeed(u.t, err)
}

func (u *upgrade) increment(r *harness.Region, key string) {
	u.t.Helper()
	_, err := sdk.Client(r).UpdateItem(u.ctx, &dynamodb.UpdateItemInput{
		TableName: new("shared"), Key: simpleKey(key), UpdateExpression: new("ADD n :one"),
		ExpressionAttributeValues: map[string]types.AttributeValue{":one": &types.AttributeValueMemberN{Value: "1"}},
	})
	must.Succeed(u.t, err)
}

// counter returns an item's counter, or "" if it has none.
func (u *upgrade) counter(r *harness.Region, key string) (string, error) {
	out, err := sdk.Client(r).GetItem(u.ctx, &dynamodb.GetItemInput{TableName: new("shared"), Key: simpleKey(key), ConsistentRead: new(true)})
	if err != nil {
		return "", err
	}
	if n, ok := out.Item["n"].(*types.AttributeValueMemberN); ok {
		return n.Value, nil
	}
	return "", nil
}

func (u *upgrade) awaitCounter(key string, want int) {
	u.t.Helper()
	for _, r := range u.Regions {
		eventually(u.ctx, u.t, key+" in "+r.Name, func() error {
			if got, err := u.counter(r, key); got != fmt.Sprint(want) {
				return fmt.Errorf("got %q (%v), want %d", got, err, want)
			}
			return nil
		})
	}
}
