package items_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

// TestNonPortableRequests covers requests that DynamoDB refuses and Roundtable carries out.
// docs/reference/compatibility.md lists them.
func TestNonPortableRequests(t *testing.T) {
	_, handler := newRegion(t)
	const (
		both   = `"Items":[{"sk":{"N":"1"}},{"sk":{"N":"2"}}]`
		first  = `"Items":[{"sk":{"N":"1"}}]`
		second = `"Items":[{"sk":{"N":"2"}}]`
		byKey  = `{"Statement":"SELECT sk FROM ext WHERE pk = 'a' AND sk = 1 AND v = 5"},
			{"Statement":"SELECT sk FROM ext WHERE pk = 'a' AND sk = 2 AND v = 5"}`
		local = `"TableName":"ext","IndexName":"local","ProjectionExpression":"sk","FilterExpression":"v = :v"`
	)
	for _, c := range []struct{ name, operation, body, want string }{
		{"table", "CreateTable", `{"TableName":"ext","BillingMode":"PAY_PER_REQUEST",
			"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"N"},{"AttributeName":"l","AttributeType":"N"}],
			"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}],
			"LocalSecondaryIndexes":[{"IndexName":"local","Projection":{"ProjectionType":"KEYS_ONLY"},
				"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"l","KeyType":"RANGE"}]}]}`, ""},
		{"first item", "ExecuteStatement", `{"Statement":"INSERT INTO ext VALUE {'pk': 'a', 'sk': 1, 'l': 1, 'v': 5}"}`, ""},

		{"parameters in collections", "ExecuteStatement", `{"Statement":"INSERT INTO ext VALUE {'pk': 'a', 'sk': 2, 'l': 2, 'v': 'text', 'm': {'desc': [?, <<?>>]}}",
			"Parameters":[{"N":"7"},{"S":"x"}]}`, ""},
		{"reserved word in a column", "ExecuteStatement", `{"Statement":"SELECT m.desc FROM ext WHERE pk = 'a' AND sk = 2"}`,
			`"Items":[{"desc":{"L":[{"N":"7"},{"SS":["x"]}]}}]`},
		{"reserved word in SET", "ExecuteStatement", `{"Statement":"UPDATE ext SET m.table = m.desc[0] WHERE pk = 'a' AND sk = 2"}`, ""},
		{"reserved word in WHERE", "ExecuteStatement", `{"Statement":"SELECT sk FROM ext WHERE m.table = 7"}`, second},

		{"IS DECIMAL", "ExecuteStatement", `{"Statement":"SELECT sk FROM ext WHERE pk = 'a' AND v IS DECIMAL"}`, first},
		{"IS NOT NUMERIC", "ExecuteStatement", `{"Statement":"SELECT sk FROM ext WHERE pk = 'a' AND v IS NOT NUMERIC"}`, second},

		{"repeated key", "ExecuteStatement", `{"Statement":"SELECT sk FROM ext WHERE pk IN ['a', 'a']"}`, both},
		{"same key with two filters", "ExecuteStatement", `{"Statement":"SELECT sk FROM ext WHERE pk = 'a' AND v = 5 OR pk = 'a' AND l > 0"}`, both},

		{"filter in a transaction", "ExecuteTransaction", `{"TransactStatements":[` + byKey + `]}`, `"Responses":[{"Item":{"sk":{"N":"1"}}},{}]`},
		{"filter in a batch", "BatchExecuteStatement", `{"Statements":[` + byKey + `]}`,
			`"Responses":[{"TableName":"ext","Item":{"sk":{"N":"1"}}},{"TableName":"ext"}]`},

		{"unprojected filter in a local index Query", "Query", `{` + local + `,"KeyConditionExpression":"pk = :a",
			"ExpressionAttributeValues":{":a":{"S":"a"},":v":{"N":"5"}}}`, first},
		// DynamoDB accepts this one, and matches nothing.
		{"unprojected filter in a local index Scan", "Scan", `{` + local + `,"ExpressionAttributeValues":{":v":{"N":"5"}}}`, first},
	} {
		if status, body := apitest.Call(t, handler, c.operation, c.body); status != http.StatusOK || !strings.Contains(body, c.want) {
			t.Fatalf("%s: %d %s, want %s", c.name, status, body, c.want)
		}
	}
}
