package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func byDefault(c *process.Config) { c.PartitionedIndexes = true }

// withWideIndex adds an index that projects everything and has multi-attribute keys.
func withWideIndex(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = stringAttributes("pk", "g", "s", "v")
	in.GlobalSecondaryIndexes = append(in.GlobalSecondaryIndexes, types.GlobalSecondaryIndex{
		IndexName: aws.String("wide"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
		KeySchema: []types.KeySchemaElement{keyElement("g", types.KeyTypeHash), keyElement("s", types.KeyTypeRange), keyElement("v", types.KeyTypeRange)},
	})
}

// answers returns every page of some index reads. Equal pages have equal pagination tokens, so a
// token from one place resumes in the other.
func (r indexRig) answers() (pages []string) {
	for _, index := range []string{"byG", "wide"} {
		for _, edit := range []func(*dynamodb.QueryInput){
			func(in *dynamodb.QueryInput) { in.Limit = aws.Int32(7) },
			func(in *dynamodb.QueryInput) { in.Limit, in.ScanIndexForward = aws.Int32(9), aws.Bool(false) },
			func(in *dynamodb.QueryInput) { in.Select = types.SelectCount },
			func(in *dynamodb.QueryInput) {
				in.KeyConditionExpression, in.FilterExpression = aws.String("g = :g AND s > :g"), aws.String("pk > :pk")
				in.ExpressionAttributeValues[":pk"], in.ProjectionExpression = text("fixed3"), aws.String("v")
			},
		} {
			in := queryOf(index, "1")
			edit(in)
			for p := dynamodb.NewQueryPaginator(r.Client, in); p.HasMorePages(); {
				out, err := p.NextPage(r.t.Context())
				must.Succeed(r.t, err)
				pages = append(pages, encode(out))
			}
		}
		for segment := range int32(3) {
			in := &dynamodb.ScanInput{TableName: aws.String(orders), IndexName: &index, Limit: aws.Int32(25), Segment: &segment, TotalSegments: aws.Int32(3)}
			for p := dynamodb.NewScanPaginator(r.Client, in); p.HasMorePages(); {
				out, err := p.NextPage(r.t.Context())
				must.Succeed(r.t, err)
				pages = append(pages, encode(out))
			}
		}
	}
	described, err := r.Client.DescribeTable(r.t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String(orders)})
	must.Succeed(r.t, err)
	listed, err := r.Client.ListTables(r.t.Context(), nil)
	must.Succeed(r.t, err)
	return append(pages, encode(described), encode(listed))
}

func TestClientsSeeTheSameIndexInBothPlaces(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: partitions}, func(t *testing.T, d *processtest.Deployment) {
		r := indexRig{d.At("eu"), t, d}
		r.CreateTable(orders, withIndexByG, withWideIndex)
		r.fill(60)
		large := order("large", 7, 0)
		large["other"] = text(strings.Repeat("x", 399<<10))
		r.Put(orders, large, processtest.Item{"pk": text("sparse")})
		want := r.answers()
		if got := r.Status(t.Context()); !slices.Equal(got.FanOutTables, []string{orders}) || got.PartitionedIndexes != nil {
			t.Errorf("status suggests %v and lists %v", got.FanOutTables, got.PartitionedIndexes)
		}
		if err := r.tag("yes"); err == nil || !strings.Contains(err.Error(), "expected on or off") {
			t.Errorf("an invalid tag: %v", err)
		}

		must.Succeed(r.t, r.tag("on"))
		r.awaitPartitioned()
		if !slices.Equal(r.answers(), want) {
			t.Error("the partitioned indexes answer differently")
		}
		if got := r.verify(); got.Items != 62 || got.Entries != 2*61 || got.Missing+got.Stale+got.LeftOver > 0 {
			t.Errorf("verify: %+v", got)
		}
		if got := r.Status(t.Context()); got.FanOutTables != nil || len(got.PartitionedIndexes) != 2 || got.PartitionedIndexes[1].Index != "wide" {
			t.Errorf("status suggests %v and lists %v", got.FanOutTables, got.PartitionedIndexes)
		}

		must.Succeed(r.t, r.tag("off"))
		d.Await("the hidden tables to go", func() bool { return len(r.Node.Node().Catalog().State().IndexTables) == 0 })
		if !slices.Equal(r.answers(), want) {
			t.Error("the co-located indexes answer differently after their return")
		}
	})
}

func TestIndexFollowsEveryKindOfChange(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: partitions, Configure: byDefault}, func(t *testing.T, d *processtest.Deployment) {
		r, ctx := indexRig{d.At("eu"), t, d}, t.Context()
		r.CreateTable(orders, withIndexByG)
		r.fill(30)
		_, err := r.Client.UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName: aws.String(orders), AttributeDefinitions: stringAttributes("v"),
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
				IndexName: aws.String("byV"), KeySchema: []types.KeySchemaElement{keyElement("v", types.KeyTypeHash)},
				Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
			}}},
		})
		must.Succeed(r.t, err)
		r.awaitPartitioned()

		expired := order("expired", 5, 0)
		expired["ttl"] = &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Unix())}
		var writes []types.TransactWriteItem
		for _, it := range []processtest.Item{expired, order("fixed1", 8, 1), order("fixed2", 9, 2), order("new", 9, 3)} {
			writes = append(writes, types.TransactWriteItem{Put: &types.Put{TableName: aws.String(orders), Item: it}})
		}
		_, err = r.Client.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: writes})
		must.Succeed(r.t, err)
		r.awaitMatch()
		_, err = r.Client.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
			TableName: aws.String(orders), TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("ttl"), Enabled: aws.Bool(true)},
		})
		must.Succeed(r.t, err)
		d.Await("the item to expire", func() bool { return len(r.Scan(orders)) == 31 })
		r.awaitMatch()
		_, err = r.Client.UpdateItem(ctx, &dynamodb.UpdateItemInput{
			TableName: aws.String(orders), Key: processtest.Item{"pk": text("new")}, UpdateExpression: aws.String("SET g = :n"),
			ExpressionAttributeValues: processtest.Item{":n": expired["ttl"]},
		})
		if err == nil || !strings.Contains(err.Error(), "Type mismatch for Index Key") {
			t.Errorf("an index key of the wrong type: %v", err)
		}

		_, err = r.Client.UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName:                   aws.String(orders),
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Delete: &types.DeleteGlobalSecondaryIndexAction{IndexName: aws.String("byV")}}},
		})
		must.Succeed(r.t, err)
		d.Await("one hidden table to go", func() bool { return len(r.Record(orders).IndexTables) == 1 })
		r.AwaitActive(orders)
		groups := r.hidden().Partitions
		_, err = r.Client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: aws.String(orders)})
		must.Succeed(r.t, err)
		d.Await("the other to go with its table", func() bool {
			_, hosted := r.Node.Node().Host().Group(groups[0].Group)
			return !hosted && len(r.Node.Node().Catalog().State().IndexTables) == 0
		})
	})
}

func TestJournalLeavesOutWritesThatKeepTheIndex(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: partitions, Configure: byDefault}, func(t *testing.T, d *processtest.Deployment) {
		r := indexRig{d.At("eu"), t, d}
		r.CreateTable(orders, withIndexByG)
		r.fill(30)
		r.awaitPartitioned()
		recorded := func() (records uint64) {
			for _, p := range r.Record(orders).Partitions {
				records += must.Get(r.Node.Node().GroupClient(p.Group).Journal(t.Context())).End.Seq
			}
			return records
		}
		before, it := recorded(), order("fixed1", 1, 1)
		it["other"] = text("changed")
		if r.Put(orders, it); recorded() != before {
			t.Error("a change outside the projection was recorded")
		}
		it["v"] = text("changed")
		if r.Put(orders, it); recorded() != before+1 {
			t.Error("a change of the projection was not recorded")
		}
		r.awaitMatch()
	})
}

func TestMigrationSurvivesRestartsInEachPhase(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: partitions, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		r := indexRig{d.At("eu"), t, d}
		r.CreateTable(orders, withIndexByG)
		r.fill(30)
		stop := r.traffic(30, 100*time.Millisecond, true)
		defer stop()
		restartIn := func(phases ...catalog.IndexPhase) {
			for _, phase := range phases {
				r.awaitPhase(phase)
				d.Stop("eu")
				d.Start("eu")
			}
		}
		must.Succeed(r.t, r.tag("on"))
		restartIn(catalog.IndexCreating, catalog.IndexBackfilling, catalog.IndexVerifying, catalog.IndexSwitching, catalog.IndexActive)
		r.awaitPartitioned()
		first := r.hidden().ID
		must.Succeed(r.t, r.tag("off"))
		if r.awaitPhase(catalog.IndexReverting); r.hidden().ID != first || r.hidden().IndexOf.Damage != "" {
			t.Errorf("the restarts damaged the index: %+v", r.hidden().IndexOf)
		}
		restartIn(catalog.IndexReverting, catalog.IndexDeleting)
		r.awaitPhase("")
		stop()
		r.awaitMatch()
	})
}

func TestIndexPassesThroughSplitsAndFailover(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: partitions}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		r := indexRig{d.At("eu"), t, d}
		r.CreateTable(orders, withIndexByG)
		r.fill(30)
		stop := r.traffic(30, 50*time.Millisecond, false)
		defer stop()
		must.Succeed(r.t, r.tag("on"))
		r.awaitPhase(catalog.IndexSwitching)
		must.Succeed(r.t, r.tag("off")) // halfway
		r.awaitPhase("")
		must.Succeed(r.t, r.tag("on"))
		r.awaitPhase(catalog.IndexBackfilling)
		first := r.hidden().ID
		r.SplitAt(orders, []byte{0x10})
		r.awaitPartitioned()
		r.Split(catalog.IndexTableName(orders, "byG"))
		r.SplitAt(orders, []byte{0x08})
		r.SplitAt(orders, []byte{0x80})
		stop()

		stop = r.traffic(30, 3*time.Millisecond, false)
		defer stop()
		time.Sleep(100 * time.Millisecond) // so that changes are on their way
		if got := r.verify(); got.Missing+got.Stale+got.LeftOver > 0 {
			t.Errorf("verify under writes: %+v", got)
		}
		stop()

		stop = r.traffic(30, 100*time.Millisecond, true)
		defer stop()
		d.Stop("eu-2")
		time.Sleep(5 * time.Second)
		stop()
		r.awaitMatch()
		if hidden := r.hidden(); hidden.ID != first || len(hidden.Partitions) != 4 || hidden.IndexOf.Phase != catalog.IndexActive {
			t.Errorf("the index was rebuilt: %+v, %d partitions", hidden.IndexOf, len(hidden.Partitions))
		}
	})
}

func TestDamagedIndexIsRebuilt(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: partitions, Durable: true, Configure: byDefault}, func(t *testing.T, d *processtest.Deployment) {
		r, ctx := indexRig{d.At("eu"), t, d}, t.Context()
		r.CreateTable(orders, withIndexByG)
		r.fill(30)
		execute := func(id cluster.GroupID, c command.Command) {
			if res, err := r.Node.Node().GroupClient(id).Execute(ctx, &c); err != nil || !res.Applied {
				t.Fatalf("%+v, %v", res, err)
			}
		}
		for name, damage := range map[string]func(hidden *catalog.Table, source cluster.GroupID, req command.JournalRequest){
			"a gap": func(_ *catalog.Table, source cluster.GroupID, req command.JournalRequest) {
				s, err := r.Node.Node().GroupClient(source).Journal(ctx)
				must.Succeed(r.t, err)
				req.Op, req.Gap, req.Revision = command.JournalDrop, command.GapDiskSpace, s.Consumers[0].Revision
				execute(source, command.Command{Kind: command.Journal, Journal: &req})
			},
			"an idle partition that has lost its consumer": func(_ *catalog.Table, source cluster.GroupID, req command.JournalRequest) {
				req.Op = command.JournalRemove
				execute(source, command.Command{Kind: command.Journal, Journal: &req})
				d.Stop("eu")
				d.Start("eu")
			},
			"wrong entries": func(hidden *catalog.Table, _ cluster.GroupID, _ command.JournalRequest) {
				page, err := r.Node.Node().Router().Page(ctx, hidden, machine.PageRequest{WithTombstones: true}, true)
				must.Succeed(r.t, err)
				a, b := page.Stored[0], page.Stored[1]
				execute(hidden.Find(a.Key).Group, command.Command{Kind: command.Put, Key: a.Key, Item: b.Item})
				if got := r.verify(); got.Stale != 1 || got.Rebuilding != 1 || got.Missing+got.LeftOver > 0 {
					t.Errorf("verify: %+v", got)
				}
			},
			"a missing entry": func(hidden *catalog.Table, _ cluster.GroupID, _ command.JournalRequest) {
				page, err := r.Node.Node().Router().Page(ctx, hidden, machine.PageRequest{WithTombstones: true}, true)
				must.Succeed(r.t, err)
				execute(hidden.Find(page.Last).Group, command.Command{Kind: command.Delete, Key: page.Last})
				if got := r.verify(); got.Missing != 1 || got.Rebuilding != 1 || got.Stale+got.LeftOver > 0 {
					t.Errorf("verify: %+v", got)
				}
			},
		} {
			r.awaitPartitioned()
			damaged := r.hidden()
			damage(damaged, r.Record(orders).Partitions[0].Group, command.JournalRequest{Region: "eu", Name: command.IndexConsumerPrefix + damaged.ID})
			d.Await("a rebuild after "+name, func() bool { return r.hidden() != nil && r.hidden().ID != damaged.ID })
			r.awaitMatch()
		}
	})
}

func TestEachRegionHasItsOwnIndexAndStrongTablesNone(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: partitions, Configure: byDefault}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		eu, us := indexRig{d.At("eu"), t, d}, indexRig{d.At("us"), t, d}
		eu.CreateTable(orders, withIndexByG)
		eu.AddReplicas(orders, "us")
		us.awaitPartitioned()
		eu.fill(30)
		d.Await("replication", func() bool { return len(us.Scan(orders)) == 30 })
		us.awaitMatch()

		ap := d.At("ap")
		ap.CreateTable("strong", withIndexByG)
		d.Await("a partitioned index", func() bool { return ap.Record("strong").IndexPartitioned(1) })
		ap.MakeStrong("strong", "eu", "us")
		ap.Put("strong", order("a", 1, 1))
		query := queryOf("byG", "1")
		query.TableName = aws.String("strong")
		d.Await("the strong table's index", func() bool {
			out, err := ap.Client.Query(t.Context(), query)
			return err == nil && out.Count == 1
		})
		if left := ap.Node().Catalog().State().IndexTables; len(left) > 0 {
			t.Errorf("%d hidden tables are left", len(left))
		}
	})
}
