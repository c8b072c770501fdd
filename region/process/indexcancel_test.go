package process_test

import (
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestDeleteIndexDuringItsBackfill(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		const items, index = 1100, "by-value"
		ap, eu := d.At("ap"), d.At("eu")
		readers := map[string]*processtest.Node{"regional": ap, "global": eu, "strong": eu}
		for table := range readers {
			ap.CreateTable(table)
		}
		ap.AddReplicas("global", "eu")
		ap.MakeStrong("strong", "eu", "us")
		ap.Node().BackgroundBudget().NoteBusy(time.Hour) // for short steps

		for table, reader := range readers {
			update := func(u types.GlobalSecondaryIndexUpdate, keys ...types.AttributeDefinition) {
				in := &dynamodb.UpdateTableInput{TableName: &table, AttributeDefinitions: keys, GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{u}}
				if _, err := ap.Client.UpdateTable(t.Context(), in); err != nil {
					t.Errorf("%s: %v", table, err)
				}
			}
			create := func(key string) {
				update(types.GlobalSecondaryIndexUpdate{Create: &types.CreateGlobalSecondaryIndexAction{
					IndexName: new(index), Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
					KeySchema: []types.KeySchemaElement{{AttributeName: &key, KeyType: types.KeyTypeHash}},
				}}, types.AttributeDefinition{AttributeName: &key, AttributeType: "S"})
			}
			ap.Put(table, numbered(items, "v")...)

			var creating sync.WaitGroup // a region of one node delays its response until a short backfill ends
			creating.Go(func() { create("pk") })
			for ap.Stored(table).Index(index) == nil && !t.Failed() {
				time.Sleep(100 * time.Microsecond)
			}
			if x := ap.Stored(table).Index(index); x == nil || !x.Building {
				t.Errorf("%s: the index is not being built: %+v", table, x)
			}
			update(types.GlobalSecondaryIndexUpdate{Delete: &types.DeleteGlobalSecondaryIndexAction{IndexName: new(index)}})
			creating.Wait()
			ap.AwaitActive(table)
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
