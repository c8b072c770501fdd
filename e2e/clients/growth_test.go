package clients

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// A region grows from three nodes to six as docs/operate/scaling.md says, while a global table with a GSI, a
// stream and PITR splits from one partition into sixteen under load.
func TestGrowth(t *testing.T) {
	harness.SoakOnly(t)
	libraries(t, "kcl", "javac")
	g := startGrowth(t)
	ctx, nodes := g.ctx, g.Regions[0].Nodes
	consumer := startKCL(t, nodes[0].Endpoint(), g.createTable())

	remote := &writer{node: g.Regions[1].Nodes[0], insertOnly: true}
	writers := []*writer{remote, {node: nodes[0]}, {node: nodes[1]}, {node: nodes[2]}}
	must(t, g.during(ctx, writers, func(context.Context) error { return nil }))
	before := g.quietPoint("before")
	// KCL must meet the splits as they happen, and not only find their result.
	_, err := consumer.await(ctx, 1)
	must(t, err)
	g.logf("KCL is reading")

	must(t, g.during(ctx, writers, func(ctx context.Context) error {
		if err := local.Restart(ctx, nodes[3:]...); err != nil {
			return err
		}
		joined := []*writer{{node: nodes[3]}, {node: nodes[4]}, {node: nodes[5]}}
		return g.during(ctx, joined, g.splitAndSpread)
	}))
	after := g.quietPoint("after")
	// These writes must be missing from both restores.
	must(t, g.during(ctx, writers, func(context.Context) error { return nil }))

	g.startRestore(before)
	g.startRestore(after)
	g.awaitConvergence()
	g.expectItems(growingTable, growingIndex, g.snapshot())
	for _, p := range []restorePoint{before, after} {
		must(t, pollSlowly(ctx, "the restore of "+p.table, func() error { return g.checkActive(p.table) }))
		g.expectItems(p.table, "", p.items)
		g.expectItems(p.table, growingIndex, p.items)
	}
	g.logf("both restores are exact")
	consumer.expect(t, ctx, g.changes)
}

// growth is a region of six nodes, of which three run at first, and a region of one.
type growth struct {
	*local.Deployment
	*ledger
	t      *testing.T
	ctx    context.Context
	client *dynamodb.Client
	began  time.Time
}

func startGrowth(t *testing.T) *growth {
	// Splits by load would make the number of partitions depend on the machine.
	d := harness.New(t, local.Options{
		Regions: 2, Nodes: 1, NodesIn: map[string]int{"us-east-1": 6}, Args: []string{"--partitions", "1", "--load-splits=false"},
	})
	nodes, store := d.Regions[0].Nodes, "file://"+harness.Dir(t)
	for i, n := range nodes {
		n.Args = append(n.Args, "--expect", "3", "--zone", fmt.Sprint("zone-", i%3+1), "--object-store", store)
	}
	g := &growth{Deployment: d, ledger: newLedger(), t: t, ctx: within(t, 12*time.Minute), client: defaultClient(nodes[0]), began: time.Now()}
	must(t, local.Restart(g.ctx, slices.Concat(nodes[:3], d.Regions[1].Nodes)...))
	return g
}

func (g *growth) logf(format string, args ...any) {
	g.t.Helper()
	g.t.Logf("%v: %s", time.Since(g.began).Round(100*time.Millisecond), fmt.Sprintf(format, args...))
}

// createTable returns the ARN of the table's stream.
func (g *growth) createTable() string {
	t, ctx := g.t, g.ctx
	created, err := g.client.CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName: aws.String(growingTable), BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions:   attributes("id", "weekday"),
		KeySchema:              []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
		GlobalSecondaryIndexes: []types.GlobalSecondaryIndex{index(growingIndex, "weekday")},
		StreamSpecification:    &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages},
	})
	must(t, err)
	must(t, sdk.AwaitActive(ctx, g.client, growingTable, 0))
	must(t, sdk.AddReplicas(ctx, g.Regions, growingTable))
	must(t, pollSlowly(ctx, "PITR to be enabled", func() error {
		_, err := g.client.UpdateContinuousBackups(ctx, &dynamodb.UpdateContinuousBackupsInput{
			TableName:                        aws.String(growingTable),
			PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
		})
		return err
	}))
	return *created.TableDescription.LatestStreamArn
}

// splitAndSpread splits the table and waits until the balancer has given each node a share.
func (g *growth) splitAndSpread(ctx context.Context) error {
	nodes := g.Regions[0].Nodes
	if err := harness.Split(ctx, nodes[0], growingTable, 16); err != nil {
		return err
	}
	g.logf("the table has 16 partitions")
	defer g.logf("the partitions have spread")
	return pollSlowly(ctx, "the partitions to spread", func() error {
		list, err := harness.Partitions(ctx, nodes[0], growingTable)
		if err != nil {
			return err
		}
		peers := map[string]int{}
		for _, p := range list.Partitions {
			for _, id := range p.Nodes {
				peers[string(id)]++
			}
		}
		// An even share is eight, but the balancer counts the peers of other tables too.
		if slices.ContainsFunc(nodes, func(n *local.Node) bool { return peers[n.ID] < 3 }) {
			return fmt.Errorf("peers by node: %v", peers)
		}
		return nil
	})
}

// restorePoint is a time without writes, the items at that time, and the table to restore them to.
type restorePoint struct {
	table string
	at    time.Time
	items map[string]string
}

// quietPoint returns a whole second well after the last write and before the next. No writer may run.
func (g *growth) quietPoint(table string) restorePoint {
	const margin = 300 * time.Millisecond
	g.awaitConvergence()
	at := time.Now().Add(margin + time.Second).Truncate(time.Second)
	time.Sleep(time.Until(at.Add(margin)))
	return restorePoint{table: table, at: at, items: g.snapshot()}
}

func (g *growth) startRestore(p restorePoint) {
	must(g.t, pollSlowly(g.ctx, "the archive to reach "+p.at.String(), func() error {
		out, err := g.client.DescribeContinuousBackups(g.ctx, &dynamodb.DescribeContinuousBackupsInput{TableName: aws.String(growingTable)})
		if err != nil {
			return err
		}
		latest := aws.ToTime(out.ContinuousBackupsDescription.PointInTimeRecoveryDescription.LatestRestorableDateTime)
		if latest.Before(p.at) {
			return fmt.Errorf("it is at %v", latest)
		}
		return nil
	}))
	_, err := g.client.RestoreTableToPointInTime(g.ctx, &dynamodb.RestoreTableToPointInTimeInput{
		SourceTableName: aws.String(growingTable), RestoreDateTime: &p.at, TargetTableName: &p.table,
	})
	must(g.t, err)
}

func (g *growth) checkActive(table string) error {
	out, err := g.client.DescribeTable(g.ctx, &dynamodb.DescribeTableInput{TableName: &table})
	if err == nil && out.Table.TableStatus != types.TableStatusActive {
		return fmt.Errorf("it is %s", out.Table.TableStatus)
	}
	return err
}

// awaitConvergence waits until both regions have exactly the ledger's items.
func (g *growth) awaitConvergence() {
	g.t.Helper()
	for _, r := range g.Regions {
		c := defaultClient(r.Nodes[0])
		must(g.t, pollSlowly(g.ctx, "all writes in "+r.Name, func() error { return checkItems(g.ctx, c, growingTable, "", g.snapshot()) }))
	}
}

// expectItems checks a table, or waits for an index, whose reads are eventually consistent.
func (g *growth) expectItems(table, index string, want map[string]string) {
	g.t.Helper()
	check := func() error { return checkItems(g.ctx, g.client, table, index, want) }
	if index == "" {
		must(g.t, check())
		return
	}
	must(g.t, pollSlowly(g.ctx, "the index of "+table, check))
}

// checkItems compares a scan of a table or one of its indexes with the items that it should have.
func checkItems(ctx context.Context, c *dynamodb.Client, table, index string, want map[string]string) error {
	in := &dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(index == ""), Limit: aws.Int32(200)}
	if index != "" {
		in.IndexName = &index
	}
	got := map[string]string{}
	for pages := dynamodb.NewScanPaginator(c, in); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return &local.GiveUp{Reason: err.Error()} // the SDK must see no error
		}
		for _, it := range page.Items {
			got[it["id"].(*types.AttributeValueMemberS).Value] += itemText(it) // a repeated item differs
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("%s %s (-written +found):\n%.4000s", table, index, diff)
	}
	return nil
}
