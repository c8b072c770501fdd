package lost

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// recovered returns two regions. The second is recovered from a disk that has the first ten of twenty items, and is
// not running yet.
func recovered(t *testing.T) (p *place, here, there *local.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	p = &place{t: t, ctx: ctx}
	here, there = p.regions()
	p.stop(there)
	putBack := p.copies(there)
	p.start(there)
	p.put(1, "second", 10)
	p.same(20)
	p.stop(there)
	putBack()
	recovery := harness.Run(t, "recover", "recover", "--data-dir", there.Dir, "--yes")
	if err := recovery.Wait(ctx); err != nil {
		t.Fatalf("%v:\n%s", err, recovery.Output())
	}
	return p, here, there
}

// TestOthersFillWhatWasRecovered checks that the items which the disk lacks are backfilled from the other region
// before the table is served.
func TestOthersFillWhatWasRecovered(t *testing.T) {
	t.Parallel()
	p, _, there := recovered(t)
	p.start(there)
	must.Succeed(t, sdk.AwaitActive(p.ctx, p.client(1), table, 1))
	p.holds(20, there)
	p.put(1, "third", 10)
	p.same(30)
}

// TestRecoveredAlone: the other region is lost, too. The table is served once that one's
// replica is deleted, with what the disk has.
func TestRecoveredAlone(t *testing.T) {
	t.Parallel()
	p, here, there := recovered(t)
	must.Succeed(t, here.Process().Kill())
	at := slices.Index(there.Args, "--remotes")
	there.Args = slices.Delete(slices.Clone(there.Args), at, at+2)
	p.start(there)
	c := p.client(1)
	out, err := c.DescribeTable(p.ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
	must.Succeed(t, err)
	if out.Table.TableStatus != types.TableStatusCreating {
		t.Errorf("the table is %s before anybody has filled it", out.Table.TableStatus)
	}
	_, err = c.UpdateTable(p.ctx, &dynamodb.UpdateTableInput{
		TableName: aws.String(table),
		ReplicaUpdates: []types.ReplicationGroupUpdate{{
			Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String(here.Region)},
		}},
	})
	must.Succeed(t, err)
	must.Succeed(t, sdk.AwaitActive(p.ctx, c, table, 0))
	p.put(1, "third", 10)
	p.holds(20, there)
}
