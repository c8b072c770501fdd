package backup

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// The table of the kill tests. No format can store it in fewer than tableBytes.
const (
	tableItems, itemBytes = 3000, 2000
	tableBytes            = tableItems * itemBytes
)

func TestKillDuringBackupAndRestore(t *testing.T) {
	t.Parallel()
	r, store := startGatedRegion(t)
	c, items := newClient(t, r), randomItems(tableItems, itemBytes)
	c.create("orders", items)

	var arn *string
	killEachNode(t, r, "backup", &store.uploads, archiveBucket, func() {
		arn = c.startBackup("orders")
		c.change("orders")
	})
	c.awaitBackup(arn)

	killEachNode(t, r, "restore", &store.fetches, archiveBucket, func() { c.startRestore(arn, "restored") })
	c.expect("restored", items)
}

func TestKillDuringExportAndImport(t *testing.T) {
	t.Parallel()
	const format = types.ExportFormatDynamodbJson
	r, store := startGatedRegion(t)
	c, items := newClient(t, r), randomItems(tableItems, itemBytes)
	c.create("orders", items)
	c.enablePITR("orders")

	var arn *string
	killEachNode(t, r, "export", &store.uploads, exportBucket, func() {
		quietSecond()
		arn = c.startExport("orders", format)
		quietSecond()
		c.change("orders")
	})
	prefix := c.awaitExport(arn, len(items))

	killEachNode(t, r, "import", &store.fetches, exportBucket, func() { arn = c.startImport(prefix, format, "imported") })
	c.awaitImport(arn, len(items))
	c.expect("imported", items)
}

// change overwrites, adds and deletes items, none of which an earlier backup or export may show.
func (c client) change(table string) {
	c.t.Helper()
	changes := randomItems(50, 10)
	changes["new"] = randomItem("new", 10)
	c.put(table, changes)
	key := item{sdk.PK: &types.AttributeValueMemberS{Value: "customer-99"}}
	_, err := c.DeleteItem(c.t.Context(), &dynamodb.DeleteItemInput{TableName: &table, Key: key})
	must.Succeed(c.t, err)
}

func startGatedRegion(t *testing.T) (*local.Region, *s3Server) {
	store := newS3Server(t)
	r := harness.New(t, local.Options{}).Regions[0]
	for _, n := range r.Nodes {
		n.Args = append(n.Args, store.flags(n.ID)...)
	}
	startNodes(t, r.Nodes...)
	return r, store
}

func startNodes(t *testing.T, nodes ...*local.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must.Succeed(t, local.Restart(ctx, nodes...))
}

// killEachNode starts a job and kills one node after the other, first those in the middle of a
// transfer. Before each kill the gate passes a quarter of the table, so the job advances but cannot
// end. It must then end without the last node.
func killEachNode(t *testing.T, r *local.Region, kind string, g *gate, bucket string, start func()) {
	t.Helper()
	g.allow(bucket, 0)
	start()
	var restarted *local.Node
	for left := slices.Clone(r.Nodes); len(left) > 0; {
		g.allow(bucket, tableBytes/4)
		var stalled []string
		await(t, "the "+kind+" to stall", func(ctx context.Context) (bool, error) {
			j, err := findJob(ctx, left[0], kind)
			if err == nil && j.State.Terminal() {
				err = &local.GiveUp{Reason: fmt.Sprintf("it ended too early: %+v", j)}
			}
			stalled = g.stalledCallers()
			return err == nil && j.State == job.Running && len(stalled) > 0, err
		})
		i := max(0, slices.IndexFunc(left, func(n *local.Node) bool { return slices.Contains(stalled, n.ID) }))
		victim := left[i]
		left = slices.Delete(left, i, i+1)
		must.Succeed(t, local.Kill(victim))
		t.Logf("killed %s during the %s, with transfers of %v under way", victim.ID, kind, stalled)
		if len(left) == 0 {
			g.open()
			awaitSuccess(t, restarted, kind)
		}
		startNodes(t, victim)
		restarted = victim
	}
}

func awaitSuccess(t *testing.T, n *local.Node, kind string) {
	t.Helper()
	await(t, "the "+kind+" to succeed", func(ctx context.Context) (bool, error) {
		j, err := findJob(ctx, n, kind)
		switch {
		case err != nil || j.State == job.Succeeded:
			return err == nil, err
		case j.State.Terminal():
			return false, &local.GiveUp{Reason: fmt.Sprintf("%+v", j)}
		}
		return false, fmt.Errorf("%+v", j)
	})
}

// findJob returns the newest job of a kind.
func findJob(ctx context.Context, n *local.Node, kind string) (job.Job, error) {
	jobs, err := operations.Get[[]job.Job]("/jobs").Send(ctx, n.Operations)
	if err != nil {
		return job.Job{}, err
	}
	i := slices.IndexFunc(jobs, func(j job.Job) bool { return j.Kind == kind })
	if i < 0 {
		return job.Job{}, fmt.Errorf("there is no %s among %+v", kind, jobs)
	}
	return jobs[i], nil
}
