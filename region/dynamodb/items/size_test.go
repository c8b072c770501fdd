package items_test

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const createWithIndex = `{"TableName":"indexed","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
	"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"},{"AttributeName":"r","AttributeType":"S"}],
	"GlobalSecondaryIndexes":[{"IndexName":"byG","Projection":{"ProjectionType":"KEYS_ONLY"},
	"KeySchema":[{"AttributeName":"g","KeyType":"HASH"},{"AttributeName":"r","KeyType":"RANGE"}]}]}`

func stringOf(size int) string { return `{"S":"` + strings.Repeat("x", size) + `"}` }

// denseOf is the JSON of itemtest.Dense.
func denseOf(size int) string {
	return `{"L":[{"SS":[""]}` + strings.Repeat(`,{"SS":[""]}`, size-4) + `]}`
}

// numbered joins n copies of a text with commas. Each has its number in place of @.
func numbered(n int, text string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(text, "@", fmt.Sprintf("%02d", i))
	}
	return strings.Join(all, ",")
}

// sized is a request with the status and a part of its response.
type sized struct {
	operation, body string
	status          int
	want            string
}

func (c sized) check(t *testing.T, h http.Handler) {
	t.Helper()
	if status, got := apitest.Call(t, h, c.operation, c.body); status != c.status || !strings.Contains(got, c.want) {
		t.Errorf("%s %.120s: %d %.300s; want %d %.100s", c.operation, c.body, status, got, c.status, c.want)
	}
}

func newIndexedRegion(t *testing.T) (*apitest.Store, http.Handler) {
	store, h := newRegion(t)
	sized{"CreateTable", createWithIndex, 200, ""}.check(t, h)
	return store, h
}

func TestOversizedWritesAreNotProposed(t *testing.T) {
	store, h := newIndexedRegion(t)
	store.Fail = func(*catalog.Table, *command.Command) error { return storage.Errorf(storage.Internal, "proposed") }
	const payload, indexKey = "Transaction payload size cannot exceed 4MB. Payload Size: ", "Size limit exceeded for Index Key"
	large, key := stringOf(400_000), `"TableName":"indexed","Key":{"pk":{"S":"@"}}`
	setKey := `{` + key + `,"UpdateExpression":"SET r = :v","ExpressionAttributeValues":{":v":` + stringOf(1025) + `}}`
	for _, c := range []sized{
		{"TransactWriteItems", `{"TransactItems":[` + numbered(40, `{"Put":{"TableName":"hash","Item":{"pk":{"S":"@"},"v":`+large+`}}}`) + `]}`, 400, payload + "16000200"},
		{"TransactWriteItems", `{"TransactItems":[` + numbered(11, `{"ConditionCheck":{`+key+`,"ConditionExpression":"v = :v","ExpressionAttributeValues":{":v":`+large+`}}}`) + `]}`, 400, payload},
		{"ExecuteTransaction", `{"TransactStatements":[` + numbered(11, `{"Statement":"UPDATE indexed SET v = ? WHERE pk = '@'","Parameters":[`+large+`]}`) + `]}`, 400, payload},
		{"UpdateItem", setKey, 400, indexKey},
		{"TransactWriteItems", `{"TransactItems":[{"Update":` + setKey + `}]}`, 400, indexKey},
		{"UpdateItem", `{` + key + `,"AttributeUpdates":{"g":{"Value":` + stringOf(2049) + `}}}`, 400, indexKey},
		{"ExecuteStatement", `{"Statement":"UPDATE indexed SET g = ? WHERE pk = 'a'","Parameters":[` + stringOf(2049) + `]}`, 400, indexKey},
		{"BatchWriteItem", `{"RequestItems":{"indexed":[{"PutRequest":{"Item":{"pk":{"S":"a"},"g":` + stringOf(2049) + `}}}]}}`, 400, indexKey},
	} {
		c.check(t, h)
	}
}

func TestDensestItemIsAccepted(t *testing.T) {
	_, h := newRegion(t)
	value := denseOf(limits.MaxItemSize - len("pkav"))
	sized{"PutItem", `{"TableName":"hash","Item":{"pk":{"S":"a"},"v":` + value + `}}`, 200, ""}.check(t, h)
	sized{"GetItem", `{"TableName":"hash","Key":{"pk":{"S":"a"}}}`, 200, value}.check(t, h)
	sized{"PutItem", `{"TableName":"hash","Item":{"pk":{"S":"ab"},"v":` + value + `}}`, 400, "Item size has exceeded"}.check(t, h)
}

func TestBatchGetOfDenseItemsIsCutShort(t *testing.T) {
	_, h := newRegion(t)
	for i := range 5 {
		sized{"PutItem", fmt.Sprintf(`{"TableName":"hash","Item":{"pk":{"S":"%02d"},"v":%s}}`, i, denseOf(400_000)), 200, ""}.check(t, h)
	}
	sized{"BatchGetItem", `{"RequestItems":{"hash":{"Keys":[` + numbered(5, `{"pk":{"S":"@"}}`) + `]}}}`, 200, `"UnprocessedKeys":{"hash"`}.check(t, h)
}

// The transaction is at the limits of both the body and the payload.
func TestLongestTransactionFitsACommand(t *testing.T) {
	store, h := newRegion(t)
	store.Fail = func(_ *catalog.Table, c *command.Command) error {
		return command.CheckLength(c.AppendFor(nil, command.NewestVersion))
	}
	const sets, size = 10_450, limits.MaxTransactSize / limits.MaxTransactItems
	put := `{"Put":{"TableName":"hash","Item":{"pk":{"S":"@` + strings.Repeat(`\u0000`, 2046) + `"},"l":` + denseOf(sets) +
		`,"s":` + stringOf(size-sets-2048-len("pkls")) + `}}}`
	sized{"TransactWriteItems", `{"TransactItems":[` + numbered(limits.MaxTransactItems, put) + `]}`, 200, ""}.check(t, h)
}

func TestCapacityOfATransactionWithLargeOldItems(t *testing.T) {
	_, h := newIndexedRegion(t)
	puts := numbered(12, `{"PutRequest":{"Item":{"pk":{"S":"@"},"n":{"N":"1"},"v":`+stringOf(400_000)+`}}}`)
	sized{"BatchWriteItem", `{"RequestItems":{"indexed":[` + puts + `]}}`, 200, ""}.check(t, h)
	updates := numbered(12, `{"Update":{"TableName":"indexed","Key":{"pk":{"S":"@"}},"UpdateExpression":"SET v = n"}}`)
	sized{"TransactWriteItems", `{"ReturnConsumedCapacity":"TOTAL","TransactItems":[` + updates + `]}`, 200, "CapacityUnits"}.check(t, h)
}

func TestReadsWithOversizedKeys(t *testing.T) {
	_, h := newIndexedRegion(t)
	sized{"PutItem", `{"TableName":"indexed","Item":{"pk":{"S":"a"},"g":{"S":"x"},"r":{"S":"x"}}}`, 200, ""}.check(t, h)
	long, from := stringOf(100_000), `{"TableName":"indexed","IndexName":"byG",`
	query := func(condition, values string) string {
		return from + `"KeyConditionExpression":"` + condition + `","ExpressionAttributeValues":{` + values + `}`
	}
	start, values := `"ExclusiveStartKey":{"pk":{"S":"a"},"g":{"S":"x"},"r":`+long+`}}`, `":g":{"S":"x"},":r":`+long
	for _, c := range []sized{
		{"Query", query("g = :g", `":g":`+stringOf(2048)) + `}`, 200, `"Count":0`},
		{"Query", query("g = :g", `":g":`+stringOf(2049)) + `}`, 400, "Size of hashkey"},
		{"Query", query("g = :g AND r < :r", values) + `,"ScanIndexForward":false}`, 400, "size of all range keys"},
		{"Query", query("g = :g AND begins_with(r, :r)", values) + `}`, 400, "size of all range keys"},
		{"ExecuteStatement", `{"Statement":"SELECT * FROM indexed.byG WHERE g = 'x' AND r < ?","Parameters":[` + long + `]}`, 200, `"pk":{"S":"a"}`},
		{"ExecuteStatement", `{"Statement":"SELECT * FROM indexed.byG WHERE g = 'x' AND begins_with(r, ?)","Parameters":[` + long + `]}`, 200, `"Items":[]`},
		{"Query", query("g = :g", `":g":{"S":"x"}`) + `,` + start, 400, "starting key is invalid"},
		{"Scan", from + start, 400, "starting key is invalid"},
		{"Scan", `{"TableName":"indexed","ExclusiveStartKey":{"pk":` + long + `}}`, 400, "starting key is invalid"},
		{"ExecuteStatement", `{"Statement":"SELECT * FROM indexed.byG WHERE g = ?","Parameters":[` + long + `]}`, 400, "Size of hashkey"},
	} {
		c.check(t, h)
	}
}

func TestRequestMemoryIsProportional(t *testing.T) {
	_, h := newIndexedRegion(t)
	key, empties := `"TableName":"hash","Key":{"pk":{"S":"a"}}`, `[{}`+strings.Repeat(",{}", 300_000)+`]`
	names := `"ExpressionAttributeNames":{"#n":"` + strings.Repeat("n", limits.MaxNameSize) + `"}`
	values := `"ExpressionAttributeValues":{":v":` + stringOf(400_000) + `}`
	repeats := func(n int) string {
		return `{` + key + `,"ConditionExpression":"#n<>:v` + strings.Repeat(" OR #n<>:v", n) + `",` + names + `,` + values + `}`
	}
	for _, c := range []sized{
		{"DeleteItem", repeats(140), 200, ""},
		{"TransactWriteItems", `{"ClientRequestToken":"a","TransactItems":[{"Delete":` + repeats(140) + `}]}`, 200, ""},
		{"TransactWriteItems", `{"ClientRequestToken":"b","TransactItems":[{"Delete":` + repeats(25) + `}]}`, 200, ""},
		{"Scan", `{"TableName":"indexed","IndexName":"byG","ProjectionExpression":"` + numbered(500, "#n.a@") + `",` + names + `}`, 400, "does not project"},
		{"ExecuteStatement", `{"Statement":"SELECT * FROM indexed.byG WHERE g IN [` + numbered(50, "'@'") + `] AND r < ?","Parameters":[` + stringOf(1<<20) + `]}`, 200, ""},
		{"ExecuteStatement", `{"Statement":"DELETE FROM indexed WHERE pk = 'a' AND ` + strings.Repeat("NOT ", 2000) + `a = 1"}`, 400, "ValidationException"},
		{"TransactWriteItems", `{"TransactItems":` + empties + `}`, 400, "less than or equal to 100"},
		{"TransactGetItems", `{"TransactItems":` + empties + `}`, 400, "less than or equal to 100"},
		{"ExecuteTransaction", `{"TransactStatements":` + empties + `}`, 400, "less than or equal to 100"},
		{"BatchExecuteStatement", `{"Statements":` + empties + `}`, 400, "less than or equal to 25"},
		{"BatchWriteItem", `{"RequestItems":{"hash":` + empties + `}}`, 400, "less than or equal to 25"},
		{"BatchGetItem", `{"RequestItems":{"hash":{"Keys":` + empties + `}}}`, 400, "less than or equal to 100"},
		{"GetItem", `{` + key + `,"AttributesToGet":[""` + strings.Repeat(`,""`, 2<<20) + `]}`, 400, "list and map elements"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		c.check(t, h)
		runtime.ReadMemStats(&after)
		if n := int(after.TotalAlloc - before.TotalAlloc); n > 4<<20+25*len(c.body) {
			t.Errorf("%s %.80s: %d bytes allocated for a request of %d", c.operation, c.body, n, len(c.body))
		}
	}
}

// Authorization parses statements before the operation runs.
func TestStatementLengthIsCheckedBeforeParsing(t *testing.T) {
	needs := items.New(apitest.New(t), validate.Home{}).Operations().Needs()
	statement := `{"Statement":"SELECT * FROM t` + strings.Repeat(" ", limits.MaxStatementSize) + `"}`
	for operation, body := range map[string]string{
		"ExecuteStatement":      statement,
		"BatchExecuteStatement": `{"Statements":[` + statement + `]}`,
		"ExecuteTransaction":    `{"TransactStatements":[` + statement + `]}`,
	} {
		if _, err := needs[awsjson.TargetPrefix+operation]([]byte(body)); err == nil || !strings.Contains(err.Error(), "less than or equal to 8192") {
			t.Errorf("%s: %.100v", operation, err)
		}
	}
}
