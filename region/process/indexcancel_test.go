package process_test

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// exhaust charges an hour of work to a class of the background budget, whose type is internal.
func exhaust[Class ~int](charge func(Class, time.Duration, float64) time.Duration, class int) {
	charge(Class(class), time.Hour, 0)
}

// holdBackfills stops a node's index backfills after their first step, for some time.
func holdBackfills(n *processtest.Node, d time.Duration) {
	budget := n.Node().BackgroundBudget()
	budget.NoteBusy(d)
	for i, s := range budget.Stats() {
		if s.Class == "indexes" {
			exhaust(budget.Charge, i)
		}
	}
}

func TestDeleteIndexDuringItsBackfill(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"ap": 3, "eu": 1, "us": 1}, Partitions: 1}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		const items, index, held = 1100, "by-value", 15 * time.Second
		ap, eu := d.At("ap"), d.At("eu")
		readers := map[string]*processtest.Node{"regional": ap, "global": eu, "strong": eu}
		for table := range readers {
			ap.CreateTable(table)
		}
		ap.AddReplicas("global", "eu")
		ap.MakeStrong("strong", "eu", "us")
		nodes := []string{"ap-1", "ap-2", "ap-3", "eu-1", "us-1"}
		for i, from := range nodes {
			for _, to := range nodes[:i] {
				d.Net.SetDelay(from, to, time.Millisecond, 0) // the budget ignores steps that take no time
			}
		}

		for table, reader := range readers {
			update := func(u types.GlobalSecondaryIndexUpdate, keys ...types.AttributeDefinition) {
				in := &dynamodb.UpdateTableInput{TableName: &table, AttributeDefinitions: keys, GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{u}}
				if _, err := ap.Client.UpdateTable(t.Context(), in); err != nil {
					t.Fatalf("%s: %v", table, err)
				}
			}
			create := func(key string) {
				update(types.GlobalSecondaryIndexUpdate{Create: &types.CreateGlobalSecondaryIndexAction{
					IndexName: new(index), Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
					KeySchema: []types.KeySchemaElement{{AttributeName: &key, KeyType: types.KeyTypeHash}},
				}}, types.AttributeDefinition{AttributeName: &key, AttributeType: "S"})
			}
			ap.Put(table, numbered(items, "v")...)

			began := time.Now()
			for _, name := range nodes {
				holdBackfills(d.At(name), held)
			}
			create("pk")
			time.Sleep(2 * time.Second)
			if x := ap.Stored(table).Index(index); x == nil || !x.Building {
				t.Errorf("%s: the index is not being built: %+v", table, x)
			}
			update(types.GlobalSecondaryIndexUpdate{Delete: &types.DeleteGlobalSecondaryIndexAction{IndexName: new(index)}})
			if ap.AwaitActive(table); time.Since(began) >= held {
				t.Errorf("%s: the table waited for the backfill of the deleted index", table)
			}
			d.Await("the deletion", func() bool { return reader.Record(table).Index(index) == nil })

			create("value")
			d.Await("an index of the same name", func() bool {
				x := reader.Record(table).Index(index)
				return x != nil && !x.Building && x.Partition[0].Name == "value"
			})
			out, err := reader.Client.Scan(t.Context(), &dynamodb.ScanInput{TableName: &table, IndexName: new(index), Select: types.SelectCount})
			if err != nil || out.Count != items {
				t.Errorf("%s: the new index has %+v, %v; want %d items", table, out, err, items)
			}
		}
	})
}
