package items_test

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// laggingStore has an outdated record in its cache, and counts the requests for the newest one.
type laggingStore struct {
	*apitest.Store
	cached  *catalog.Table
	lookups int
}

func (s *laggingStore) ServingItems(string, string) *catalog.Table { return s.cached }

func (s *laggingStore) Lookup(name string) (*catalog.Table, error) {
	s.lookups++
	return s.Store.Lookup(name)
}

func TestOnlyReadsOfAnUnfinishedIndexRefreshTheCatalog(t *testing.T) {
	store, control := newRegion(t)
	for _, name := range []string{"built", "building", "unknown"} {
		if status, body := apitest.Call(t, control, "UpdateTable", `{"TableName":"hash","AttributeDefinitions":[{"AttributeName":"g","AttributeType":"S"}],
			"GlobalSecondaryIndexUpdates":[{"Create":{"IndexName":"`+name+`","KeySchema":[{"AttributeName":"g","KeyType":"HASH"}],"Projection":{"ProjectionType":"ALL"}}}]}`); status != 200 {
			t.Fatal(body)
		}
	}
	newest, _ := store.Table("hash")
	cached := *newest
	cached.Status, cached.Indexes = catalog.Updating, []schema.Index{*newest.Index("built"), *newest.Index("building")}
	cached.Indexes[1].Building = true
	cached.VectorIndexes = []schema.VectorIndex{{Name: "deleted", Building: true}, {Name: "vectors", Dimensions: 2}}
	lagging := &laggingStore{Store: store, cached: &cached}
	home := validate.Home{Region: apitest.Region, Account: "000000000000"}
	handler := awsjson.NewHandler(awsjson.Options{Targets: items.New(lagging, home).Operations().Targets(), Region: apitest.Region})

	for _, test := range []struct {
		operation, body, want string
		lookups               int
	}{
		{"PutItem", `{"TableName":"hash","Item":{"pk":{"S":"a"},"g":{"S":"found"}}}`, "{}", 0},
		{"Scan", `{"TableName":"hash"}`, `"found"`, 0},
		{"Scan", `{"TableName":"hash","IndexName":"built"}`, `"found"`, 0},
		{"Scan", `{"TableName":"hash","IndexName":"building"}`, `"found"`, 1},
		{"Scan", `{"TableName":"hash","IndexName":"unknown"}`, `"found"`, 1},
		{"ExecuteStatement", `{"Statement":"SELECT * FROM \"hash\""}`, `"found"`, 0},
		{"ExecuteStatement", `{"Statement":"SELECT * FROM \"hash\".building"}`, `"found"`, 1},
		{"SearchVectors", `{"TableName":"hash","IndexName":"vectors","TopK":1,"SearchVector":[{"N":"1"}]}`, "vectors has 2", 0},
		// A second lookup confirms that the index is absent.
		{"SearchVectors", `{"TableName":"hash","IndexName":"deleted","TopK":1,"SearchVector":[{"N":"1"}]}`, "does not have the specified index", 2},
	} {
		lagging.lookups = 0
		if _, body := apitest.Call(t, handler, test.operation, test.body); !strings.Contains(body, test.want) || lagging.lookups != test.lookups {
			t.Errorf("%s %s: %s after %d lookups, want %s after %d", test.operation, test.body, body, lagging.lookups, test.want, test.lookups)
		}
	}
}
