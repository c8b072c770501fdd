package tables_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestDefineRestoreWhileIndexesChange(t *testing.T) {
	key := func(name string) schema.KeyAttribute { return schema.KeyAttribute{Name: name, Kind: item.S} }
	source := &schema.Table{Name: "orders", Partition: key("pk"), Attributes: []schema.KeyAttribute{key("pk")}, BillingMode: schema.PayPerRequest}
	source.AddIndex(schema.Index{Name: "deleted", Partition: []schema.KeyAttribute{key("old")}, Projection: schema.ProjectAll})
	source.AddIndex(schema.Index{Name: "building", Partition: []schema.KeyAttribute{key("new")}, Projection: schema.ProjectAll, Building: true})
	source.DropIndex("deleted")

	got, err := tables.New(tables.Options{}).DefineRestore("copy", source, &tables.RestoreOverrides{})
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Indexes) != 1 || got.Indexes[0].Name != "building" || got.Indexes[0].Building || len(got.Attributes) != 2 {
		t.Errorf("got %+v", got)
	}
	if !source.Indexes[0].Building {
		t.Error("the source was changed")
	}
}

// Earlier releases stored duplicate and empty NonKeyAttributes.
func TestRestoreOfLegacyProjection(t *testing.T) {
	key := func(name string) []schema.KeyAttribute { return []schema.KeyAttribute{{Name: name, Kind: item.S}} }
	source := &schema.Table{Name: "orders", Partition: key("pk")[0], Attributes: key("pk"), BillingMode: schema.PayPerRequest}
	stored := []string{"z", "", "a", "z"}
	source.AddIndex(schema.Index{Name: "legacy", Partition: key("g"), Projection: "INCLUDE", NonKey: slices.Clone(stored), WarmReadUnits: 20_000})
	c := tables.New(tables.Options{})

	x := c.DescribeSchema(source).GlobalSecondaryIndexes[0]
	if !slices.Equal(x.Projection.NonKeyAttributes, []string{"a", "z"}) {
		t.Errorf("described as %q", x.Projection.NonKeyAttributes)
	}
	if !slices.Equal(source.Indexes[0].NonKey, stored) || source.Attributes[0].Name != "pk" {
		t.Errorf("describing changed the table: %+v", source)
	}
	described := []types.GlobalSecondaryIndex{{IndexName: x.IndexName, KeySchema: x.KeySchema, Projection: x.Projection}}
	for _, o := range []*tables.RestoreOverrides{{}, {GlobalIndexes: described}} {
		if err := c.CheckOverrides(o); err != nil {
			t.Fatal(err)
		}
		if got, err := c.DefineRestore("copy", source, o); err != nil || len(got.Indexes) != 1 || got.Indexes[0].WarmReadUnits != 0 {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}

func TestIndexOverrideIsCheckedLikeANewIndex(t *testing.T) {
	key := func(name string) []schema.KeyAttribute { return []schema.KeyAttribute{{Name: name, Kind: item.S}} }
	source := &schema.Table{Name: "orders", Partition: key("pk")[0], Attributes: key("pk"), BillingMode: schema.PayPerRequest}
	source.AddIndex(schema.Index{Name: "ages", Partition: key("g"), Projection: "INCLUDE", NonKey: []string{"a"}})
	c := tables.New(tables.Options{})
	restore := func(warmReads int64, projected ...string) (*schema.Table, error) {
		o := &tables.RestoreOverrides{GlobalIndexes: []types.GlobalSecondaryIndex{{
			IndexName: new("ages"), KeySchema: []types.KeySchemaElement{{AttributeName: new("g"), KeyType: types.KeyTypeHash}},
			Projection:     &types.Projection{ProjectionType: types.ProjectionTypeInclude, NonKeyAttributes: projected},
			WarmThroughput: &types.WarmThroughput{ReadUnitsPerSecond: &warmReads},
		}}}
		if err := c.CheckOverrides(o); err != nil {
			return nil, err
		}
		return c.DefineRestore("copy", source, o)
	}
	if got, err := restore(20_000, "a"); err != nil || got.Indexes[0].WarmReadUnits != 20_000 {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := restore(1, "a"); err == nil || !strings.Contains(err.Error(), "lower than initial throughput") {
		t.Errorf("low warm throughput: %v", err)
	}
	if _, err := restore(20_000, "a", "a"); err == nil || !strings.Contains(err.Error(), "Duplicate element in NonKeyAttributes: a") {
		t.Errorf("duplicate attribute: %v", err)
	}
}

// Unlike the target of a restore, that of an import answers like any table that is being created.
func TestTableWhileImporting(t *testing.T) {
	store := apitest.New(t)
	tables := tables.New(tables.Options{Region: apitest.Region, Tables: store})
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.Operations().Targets()})
	const create = `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]}`
	apitest.Call(t, handler, "CreateTable", create)
	_, err := store.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
		t.Status, t.Loading = catalog.Creating, &catalog.Loading{Job: "import-1"}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ operation, body, want string }{
		{"DescribeTable", `{"TableName":"orders"}`, `"TableStatus":"CREATING"`},
		{"CreateTable", create, "Table already exists: orders"},
		{"DeleteTable", `{"TableName":"orders"}`, "ResourceInUseException"},
		{"UpdateTable", `{"TableName":"orders","DeletionProtectionEnabled":true}`, "ResourceInUseException"},
		{"UpdateTimeToLive", `{"TableName":"orders","TimeToLiveSpecification":{"Enabled":true,"AttributeName":"at"}}`, "ResourceInUseException"},
	} {
		if _, got := apitest.Call(t, handler, c.operation, c.body); !strings.Contains(got, c.want) || strings.Contains(got, "RestoreSummary") {
			t.Errorf("%s: got %s, want %s", c.operation, got, c.want)
		}
	}
	if err := tables.CheckRestoreTarget(t.Context(), "orders"); err == nil || awsjson.ExceptionOf(err).Name != "TableInUseException" {
		t.Errorf("a restore to its name: %v", err)
	}
}
