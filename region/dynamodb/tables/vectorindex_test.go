package tables

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestUpdatesDuringABackfill(t *testing.T) {
	deleteVector := func(name string) []types.VectorIndexUpdate {
		return []types.VectorIndexUpdate{{Delete: &types.DeleteVectorIndexAction{IndexName: &name}}}
	}
	deleteGSI := []types.GlobalSecondaryIndexUpdate{{Delete: &types.DeleteGlobalSecondaryIndexAction{IndexName: new("gsi")}}}
	for name, c := range map[string]struct {
		building string
		in       dynamodb.UpdateTableInput
		want     storage.Kind
	}{
		"another vector index":    {"new", dynamodb.UpdateTableInput{VectorIndexUpdates: deleteVector("old")}, storage.LimitExceeded},
		"a GSI":                   {"new", dynamodb.UpdateTableInput{GlobalSecondaryIndexUpdates: deleteGSI}, storage.LimitExceeded},
		"during a GSI's backfill": {"gsi", dynamodb.UpdateTableInput{VectorIndexUpdates: deleteVector("old")}, storage.LimitExceeded},
		"during another update":   {"", dynamodb.UpdateTableInput{VectorIndexUpdates: deleteVector("old")}, storage.ResourceInUse},
		"a finished GSI":          {"", dynamodb.UpdateTableInput{GlobalSecondaryIndexUpdates: deleteGSI}, storage.ResourceInUse},
		"a GSI and a setting":     {"gsi", dynamodb.UpdateTableInput{GlobalSecondaryIndexUpdates: deleteGSI, BillingMode: "PROVISIONED"}, storage.ResourceInUse},
		"another setting":         {"new", dynamodb.UpdateTableInput{DeletionProtectionEnabled: new(true)}, storage.ResourceInUse},
		"the backfilling index":   {building: "new", in: dynamodb.UpdateTableInput{VectorIndexUpdates: deleteVector("new")}},
	} {
		table := &catalog.Table{Status: catalog.Updating, Table: schema.Table{BillingMode: schema.PayPerRequest}}
		table.AddIndex(schema.Index{Name: "gsi", Building: c.building == "gsi"})
		table.AddVectorIndex(schema.VectorIndex{Name: "old", Attribute: "v"})
		table.AddVectorIndex(schema.VectorIndex{Name: "new", Attribute: "v", Building: c.building == "new"})
		err := New(Options{}).changeTable(table, &c.in)
		if name == "the backfilling index" {
			if err != nil || table.VectorIndex("new") != nil || table.Epoch != 1 {
				t.Errorf("%s: got %v, the indexes %v and epoch %d", name, err, table.VectorIndexes, table.Epoch)
			}
		} else if err == nil || storage.KindOf(err) != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestTableIsActiveWhileOnlyAVectorIndexIsBuilt(t *testing.T) {
	a := New(Options{})
	table := &catalog.Table{Status: catalog.Updating, Epoch: 2, ConfiguredEpoch: 1, Table: schema.Table{BillingMode: schema.PayPerRequest}}
	table.AddVectorIndex(schema.VectorIndex{Name: "new", Attribute: "v", Building: true})
	expect := func(want types.TableStatus) {
		t.Helper()
		if d := a.describer.describe(table); d.TableStatus != want || d.VectorIndexes[0].IndexStatus != types.IndexStatusCreating {
			t.Errorf("the table is %s and its index %s, want %s and CREATING", d.TableStatus, d.VectorIndexes[0].IndexStatus, want)
		}
	}
	expect(types.TableStatusUpdating)
	table.ConfiguredEpoch = 2
	expect(types.TableStatusActive)
	second := &dynamodb.UpdateTableInput{VectorIndexUpdates: []types.VectorIndexUpdate{{Delete: &types.DeleteVectorIndexAction{IndexName: new("other")}}}}
	if err := a.changeTable(table, second); storage.KindOf(err) != storage.LimitExceeded {
		t.Errorf("a second index operation: %v", err)
	}
	stream := &types.StreamSpecification{StreamEnabled: new(true), StreamViewType: types.StreamViewTypeKeysOnly}
	if err := a.changeTable(table, &dynamodb.UpdateTableInput{StreamSpecification: stream}); err != nil {
		t.Fatal(err)
	}
	expect(types.TableStatusUpdating)
}

func TestSixthVectorIndexExceedsALimit(t *testing.T) {
	table := new(schema.Table)
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		table.AddVectorIndex(schema.VectorIndex{Name: name})
	}
	err := updateVectorIndex(table, types.VectorIndexUpdate{Create: &types.CreateVectorIndexAction{IndexName: new("f")}}, nil)
	if storage.KindOf(err) != storage.LimitExceeded {
		t.Error(err)
	}
}
