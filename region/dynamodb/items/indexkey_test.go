package items_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

func TestEveryWritePathLimitsIndexKeys(t *testing.T) {
	_, handler := newRegion(t)
	if status, body := apitest.Call(t, handler, "CreateTable", `{"TableName":"indexed","BillingMode":"PAY_PER_REQUEST",
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"GlobalSecondaryIndexes":[{"IndexName":"gsi","KeySchema":[{"AttributeName":"g","KeyType":"HASH"}],"Projection":{"ProjectionType":"ALL"}}]}`,
	); status != http.StatusOK {
		t.Fatal(body)
	}
	const (
		it        = `"Item":{"pk":{"S":"a"},"g":{"S":"@"}}`
		put       = `{"TableName":"indexed",` + it + `}`
		key       = `"TableName":"indexed","Key":{"pk":{"S":"a"}}`
		update    = `{` + key + `,"UpdateExpression":"SET g = :g","ExpressionAttributeValues":{":g":{"S":"@"}}}`
		statement = `{"Statement":"UPDATE indexed SET g = '@' WHERE pk = 'a'"}`
		refusal   = "Size limit exceeded for Index Key g Actual Size: 2049 bytes Max Size: 2048 bytes IndexName: gsi"
	)
	for _, tc := range [][2]string{
		{"PutItem", put},
		{"UpdateItem", update},
		{"UpdateItem", `{` + key + `,"AttributeUpdates":{"g":{"Value":{"S":"@"}}}}`},
		{"BatchWriteItem", `{"RequestItems":{"indexed":[{"PutRequest":{` + it + `}}]}}`},
		{"TransactWriteItems", `{"TransactItems":[{"Put":` + put + `}]}`},
		{"TransactWriteItems", `{"TransactItems":[{"Update":` + update + `}]}`},
		{"ExecuteStatement", `{"Statement":"INSERT INTO indexed VALUE {'pk':'b','g':'@'}"}`},
		{"ExecuteStatement", statement},
		{"BatchExecuteStatement", `{"Statements":[` + statement + `]}`},
		{"ExecuteTransaction", `{"TransactStatements":[` + statement + `]}`},
	} {
		call := func(size int) (int, string) {
			return apitest.Call(t, handler, tc[0], strings.Replace(tc[1], "@", strings.Repeat("x", size), 1))
		}
		if _, body := call(2049); !strings.Contains(body, refusal) {
			t.Errorf("%v with 2,049 bytes: %s", tc, body)
		}
		if status, body := call(2048); status != http.StatusOK || strings.Contains(body, "Error") {
			t.Errorf("%v with 2,048 bytes: %s", tc, body)
		}
	}
}
