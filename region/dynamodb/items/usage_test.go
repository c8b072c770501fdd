package items_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const createUsed = `{"TableName":"used","BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[
	{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"S"},{"AttributeName":"g","AttributeType":"S"},
	{"AttributeName":"h","AttributeType":"S"},{"AttributeName":"l","AttributeType":"S"}],
	"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}],
	"GlobalSecondaryIndexes":[
	{"IndexName":"all","KeySchema":[{"AttributeName":"g","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}],"Projection":{"ProjectionType":"ALL"}},
	{"IndexName":"some","KeySchema":[{"AttributeName":"h","KeyType":"HASH"}],"Projection":{"ProjectionType":"INCLUDE","NonKeyAttributes":["v"]}}],
	"LocalSecondaryIndexes":[
	{"IndexName":"local","KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"l","KeyType":"RANGE"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}]}`

// lastRequest is an observer that keeps the latest request.
type lastRequest struct {
	keys bool
	usage.Request
}

func (o *lastRequest) WantsKeys(*catalog.Table) bool { return o.keys }

func (o *lastRequest) Observe(r *usage.Request) {
	o.Request = *r
	o.Accesses = slices.Clone(r.Accesses)
}

func (o *lastRequest) String() string {
	outcome := [...]string{"ok", "throttled", "condition", "user", "system"}[o.Outcome]
	var accesses []string
	for _, a := range o.Accesses {
		accesses = append(accesses, describeAccess(a))
	}
	slices.Sort(accesses)
	return strings.TrimSpace(o.Verb+" "+outcome) + ": " + strings.Join(accesses, ", ")
}

func describeAccess(a usage.Access) string {
	s := a.Table.Name
	if a.Index != nil {
		s = a.Index.Name
	}
	s += fmt.Sprint(map[bool]string{false: " r", true: " w"}[a.Write], a.Units)
	if a.Key.Partition != nil {
		s += strings.ReplaceAll(fmt.Sprintf(" %s/%s", a.Key.Partition, a.Key.Sort), "\x00\x01", "")
	}
	for _, detail := range []struct {
		set  bool
		text string
	}{
		{a.ItemBytes > 0, fmt.Sprint(a.ItemBytes, "B")},
		{a.Page.Query, fmt.Sprintf("query %d of %d", a.Page.Returned, a.Page.Scanned)},
		{a.Page.Scan, fmt.Sprintf("scan %d of %d", a.Page.Returned, a.Page.Scanned)},
		{a.Page.LocalIndex != nil, "local"},
		{a.ConditionFailed, "failed"},
		{a.TransactionConflict, "conflict"},
		{a.Exceeded != usage.NoLimit, "exceeded"},
		{a.Rejected, "rejected"},
	} {
		if detail.set {
			s += " " + detail.text
		}
	}
	return s
}

func newObservedRegion(t *testing.T, o usage.Observer, limiter *throttle.Limiter) (*apitest.Store, http.Handler) {
	store := apitest.New(t)
	items := items.New(store, validate.Home{})
	items.Observers, items.Throttle = usage.Observers{o}, limiter
	items.CachedTable = func(name string) *catalog.Table {
		table, _ := store.Table(name)
		return table
	}
	all := targets(store)
	maps.Copy(all, items.Operations().Targets())
	h := awsjson.NewHandler(awsjson.Options{Targets: all, Region: apitest.Region})
	if status, response := apitest.Call(t, h, "CreateTable", createUsed); status != http.StatusOK {
		t.Fatal(response)
	}
	return store, h
}

// expand replaces the abbreviations in a request. The item with BIG has about 5,000 bytes.
var expand = strings.NewReplacer("TABLE", `"TableName":"used"`, "BIG", stringOf(5000),
	"KEY1", `"pk":{"S":"a"},"sk":{"S":"1"}`, "KEY2", `"pk":{"S":"a"},"sk":{"S":"2"}`, "KEY3", `"pk":{"S":"b"},"sk":{"S":"3"}`).Replace

func TestEveryOperationReportsItsUsage(t *testing.T) {
	const transaction = `TransactWriteItems {"ClientRequestToken":"t","TransactItems":[{"Put":{TABLE,"Item":{KEY3,"g":{"S":"z"}}}},
		{"ConditionCheck":{TABLE,"Key":{KEY1},"ConditionExpression":"attribute_exists(pk)"}}]}`
	seen := &lastRequest{keys: true}
	_, h := newObservedRegion(t, seen, nil)
	for _, c := range [][2]string{
		{`PutItem {TABLE,"Item":{KEY1,"g":{"S":"x"},"l":{"S":"l"},"w":BIG}}`, "ok: all w5 x/1, used w6 a/1 5011B"},
		{`UpdateItem {TABLE,"Key":{KEY1},"UpdateExpression":"SET g = :y","ExpressionAttributeValues":{":y":{"S":"y"}}}`,
			"ok: all w5 x/1, all w5 y/1, used w5 a/1 5011B"},
		{`PutItem {TABLE,"Item":{KEY1},"ConditionExpression":"attribute_not_exists(pk)"}`, "condition: used w5 a/1 5011B failed"},
		{`DeleteItem {TABLE,"Key":{KEY2},"ConditionExpression":"attribute_exists(pk)"}`, "condition: used w1 a/2 failed"},
		{`UpdateItem {TABLE,"Key":{KEY1},"UpdateExpression":"SET n = absent"}`, "user: used w0 a/1"},
		{`GetItem {TABLE}`, "user: "},
		{`GetItem {TABLE,"Key":{KEY1}}`, "ok: used r1 a/1 5011B"},
		{`BatchWriteItem {"RequestItems":{"used":[{"PutRequest":{"Item":{KEY2,"h":{"S":"h"}}}},{"DeleteRequest":{"Key":{KEY3}}}]}}`,
			"ok: some w1 h/, used w1 a/2 8B, used w1 b/3"},
		{`BatchGetItem {"RequestItems":{"used":{"Keys":[{KEY1},{KEY3}],"ConsistentRead":true}}}`, "ok: used r1 b/3, used r2 a/1 5011B"},
		{`Query {TABLE,"KeyConditionExpression":"pk = :a AND sk < :z","FilterExpression":"attribute_exists(g)",
			"ExpressionAttributeValues":{":a":{"S":"a"},":z":{"S":"z"}}}`, "ok: used r1 a/ query 1 of 2"},
		{`Query {TABLE,"IndexName":"all","KeyConditionExpression":"g = :y AND sk > :z","ExpressionAttributeValues":{":y":{"S":"y"},":z":{"S":"0"}}}`,
			"ok: all r1 y/ query 1 of 1"},
		{`Query {TABLE,"IndexName":"local","KeyConditionExpression":"pk = :a","ExpressionAttributeValues":{":a":{"S":"a"}}}`,
			"ok: used r0.5 a/ query 1 of 1 local"},
		{`Scan {TABLE,"ExclusiveStartKey":{KEY1}}`, "ok: used r0.5 scan 1 of 1"},
		{`TransactGetItems {"TransactItems":[{"Get":{TABLE,"Key":{KEY1}}},{"Get":{TABLE,"Key":{KEY3}}}]}`, "ok: used r2 b/3, used r4 a/1 5011B"},
		{transaction, "ok: all w1 z/3, used w10 a/1 5011B, used w2 b/3 8B"},
		{transaction, "ok: used r2 b/3 8B, used r4 a/1 5011B"},
		{`TransactWriteItems {"TransactItems":[{"Delete":{TABLE,"Key":{KEY1}}},{"Put":{TABLE,"Item":{KEY2},"ConditionExpression":"attribute_not_exists(pk)"}}]}`,
			"condition: used w10 a/1 5011B, used w2 a/2 8B failed"},
		{`ExecuteStatement {"Statement":"SELECT * FROM used WHERE pk IN ['a', 'b']"}`, "PartiQLSelect ok: used r0.5 b/ query 1 of 1, used r1 a/ query 2 of 2"},
		{`ExecuteStatement {"Statement":"SELECT * FROM used WHERE h = 'h'"}`, "PartiQLSelect ok: used r1 scan 1 of 3"},
		{`ExecuteStatement {"Statement":"INSERT INTO used VALUE {'pk':'a','sk':'2'}"}`, "PartiQLInsert condition: used w1 a/2 8B failed"},
		{`BatchExecuteStatement {"Statements":[{"Statement":"UPDATE used SET n = 'n' WHERE pk = 'a' AND sk = '2'"},
			{"Statement":"UPDATE used SET n = 'n' WHERE pk = 'c' AND sk = '2'"}]}`, "PartiQLUpdate ok: used w1 a/2 10B, used w1 c/2 failed"},
		{`BatchExecuteStatement {"Statements":[{"Statement":"SELECT * FROM used WHERE pk = 'a' AND sk = '1'"}]}`, "PartiQLSelect ok: used r1 a/1 5011B"},
		{`ExecuteTransaction {"TransactStatements":[{"Statement":"SELECT * FROM used WHERE pk = 'a' AND sk = '1'"}]}`, "PartiQLSelect ok: used r4 a/1 5011B"},
		{`ExecuteTransaction {"TransactStatements":[{"Statement":"DELETE FROM used WHERE pk = 'a' AND sk = '1'"}]}`,
			"PartiQLDelete ok: all w5 y/1, used w11 a/1 5011B"},
	} {
		operation, body, _ := strings.Cut(c[0], " ")
		_, response := apitest.Call(t, h, operation, expand(body))
		if seen.String() != c[1] || seen.Operation != operation || seen.End.IsZero() {
			t.Errorf("%s\nreported %s %q\n    want %q\nanswer %.200s", c[0], seen.Operation, seen, c[1], response)
		}
	}
}

func TestFailuresAreReportedWithTheirTable(t *testing.T) {
	seen := new(lastRequest)
	store, h := newObservedRegion(t, seen, nil)
	store.Fail = func(*catalog.Table, *command.Command) error { return machine.Conflict() }
	store.FailGet = func(context.Context, *catalog.Table, []byte) error {
		return storage.Errorf(storage.Unavailable, "no leader")
	}
	for _, c := range [][3]string{
		{"PutItem", `{TABLE,"Item":{KEY1}}`, "user: used w0 conflict"},
		{"GetItem", `{TABLE,"Key":{KEY1}}`, "system: used r0"},
		{"BatchGetItem", `{"RequestItems":{"used":{"Keys":[{KEY1},{KEY2}]}}}`, "system: used r0, used r0"},
	} {
		if apitest.Call(t, h, c[0], expand(c[1])); seen.String() != c[2] {
			t.Errorf("%s reported %q, want %q", c[0], seen, c[2])
		}
	}
}

// discard is an observer that allocates nothing itself.
type discard struct{}

func (discard) WantsKeys(*catalog.Table) bool { return false }
func (discard) Observe(*usage.Request)        {}

// BenchmarkObservedGetItem is BenchmarkGetItem's path with and without an observer.
func BenchmarkObservedGetItem(b *testing.B) {
	store := apitest.New(b)
	create := targets(store)[awsjson.TargetPrefix+"CreateTable"]
	if _, err := create(b.Context(), &awsjson.Request{Body: []byte(createHash)}, nil); err != nil {
		b.Fatal(err)
	}
	for name, observers := range map[string]usage.Observers{"none": nil, "one": {discard{}}} {
		b.Run(name, func(b *testing.B) {
			items := items.New(store, validate.Home{})
			items.Observers, items.Throttle = observers, throttle.New(nil, time.Now)
			get := items.Operations().Targets()[awsjson.TargetPrefix+"GetItem"]
			request := &awsjson.Request{Body: []byte(`{"TableName":"hash","Key":{"pk":{"S":"a"}}}`)}
			dst := make([]byte, 0, 64)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := get(b.Context(), request, dst); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestThrottlingIsReported(t *testing.T) {
	const (
		put    = `PutItem {TABLE,"Item":{KEY2,"g":{"S":"x"}}}`
		get    = `GetItem {TABLE,"Key":{KEY1}}`
		repeat = `TransactWriteItems {"ClientRequestToken":"t","TransactItems":[{"Put":{TABLE,"Item":{KEY3}}}]}`
	)
	synctest.Test(t, func(t *testing.T) {
		buckets := quota.New(quota.Options{})
		defer buckets.Close()
		seen := &lastRequest{keys: true}
		store, h := newObservedRegion(t, seen, throttle.New(buckets, time.Now))
		table, _ := store.Table("used")
		table.MaxReadUnits, table.Index("all").MaxWriteUnits = 1, 1
		for _, c := range [][3]string{
			{"enforce", repeat, "ok: used w2 b/3 6B"},
			{"enforce", `ExecuteStatement {"Statement":"SELECT * FROM used WHERE pk IN ['x', 'y', 'z']"}`, ""},
			{"enforce", get, "throttled: used r0 a/1 exceeded rejected"},
			{"observe", get, "ok: used r0.5 a/1 exceeded"},
			{"off", get, "ok: used r0.5 a/1"},
			{"enforce", `BatchExecuteStatement {"Statements":[{"Statement":"SELECT * FROM used WHERE pk = 'a' AND sk = '1'"}]}`,
				"PartiQLSelect throttled: used r0 a/1 exceeded rejected"},
			{"enforce", repeat, "ok: used r2 b/3 6B"},
			{"enforce", `BatchWriteItem {"RequestItems":{"used":[{"PutRequest":{"Item":{KEY1,"g":{"S":"x"}}}},{"DeleteRequest":{"Key":{KEY3}}}]}}`,
				"ok: all w0 exceeded rejected, all w1 x/1, used w1 a/1 8B"},
			{"enforce", put, "throttled: all w0 x/2 exceeded rejected"},
			{"enforce", repeat, "ok: used r2 b/3 6B"},
			{"enforce", strings.Replace(repeat, `"t"`, `"new"`, 1), "throttled: all w0 exceeded rejected"},
			{"observe", put, "ok: all w0 x/2 exceeded, all w1 x/2, used w1 a/2 8B"},
		} {
			table.Throttling = catalog.ThrottlingMode(c[0])
			operation, body, _ := strings.Cut(c[1], " ")
			_, response := apitest.Call(t, h, operation, expand(body))
			if c[2] == "" { // two of the three keys fit, and the page ends there
				if len(seen.Accesses) != 3 || !seen.Accesses[2].Rejected || !strings.Contains(response, "NextToken") {
					t.Errorf("%s\nreported %q\nanswer %s", c[1], seen, response)
				}
			} else if seen.String() != c[2] {
				t.Errorf("%s: %s\nreported %q\n    want %q", c[0], c[1], seen, c[2])
			}
		}
	})
}

// The state machine and ConsumedCapacity compute index units independently.
func TestReportedWriteUnitsMatchConsumedCapacity(t *testing.T) {
	seen := new(lastRequest)
	_, h := newObservedRegion(t, seen, nil)
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		operation, body := randomWrite(random)
		status, response := apitest.Call(t, h, operation, expand(`{TABLE,"ReturnConsumedCapacity":"INDEXES",`+body+`}`))
		type capacity struct{ CapacityUnits float64 }
		var out struct {
			ConsumedCapacity struct {
				Table                                         capacity
				LocalSecondaryIndexes, GlobalSecondaryIndexes map[string]capacity
			}
		}
		if err := json.Unmarshal([]byte(response), &out); err != nil || status != http.StatusOK {
			t.Fatal(response, err)
		}
		consumed := out.ConsumedCapacity
		want := map[string]float64{"": consumed.Table.CapacityUnits + consumed.LocalSecondaryIndexes["local"].CapacityUnits}
		for name, c := range consumed.GlobalSecondaryIndexes {
			want[name] = c.CapacityUnits
		}
		got := map[string]float64{}
		for _, a := range seen.Accesses {
			if a.Index == nil {
				got[""] += a.Units
			} else {
				got[a.Index.Name] += a.Units
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("%s %.300s (-ConsumedCapacity +reported):\n%s", operation, body, diff)
		}
	}
}

func randomWrite(random *rand.Rand) (operation, members string) {
	names := []string{"g", "h", "l", "v", "w"}
	value := func(name string) string {
		if name == "v" || name == "w" {
			return stringOf(1 + 900*random.IntN(4))
		}
		return stringOf(1 + random.IntN(2))
	}
	switch name := names[random.IntN(len(names))]; random.IntN(8) {
	case 0:
		return "DeleteItem", `"Key":{KEY1}`
	case 1:
		return "UpdateItem", `"Key":{KEY1},"UpdateExpression":"REMOVE ` + name + `"`
	case 2, 3:
		for _, name := range names {
			if random.IntN(4) > 0 {
				members += `,"` + name + `":` + value(name)
			}
		}
		return "PutItem", `"Item":{KEY1` + members + `}`
	default:
		return "UpdateItem", `"Key":{KEY1},"UpdateExpression":"SET ` + name + ` = :v","ExpressionAttributeValues":{":v":` + value(name) + `}`
	}
}

func TestInvalidRequestsNameTheirTables(t *testing.T) {
	seen := new(lastRequest)
	_, h := newObservedRegion(t, seen, nil)
	for request, want := range map[string]int{
		`GetItem {TABLE}`:                        1,
		`GetItem {"Key":7,TABLE}`:                1,
		`GetItem {TABLE,"Key":{"pk":{"N":"1"}}}`: 1,
		`GetItem {"TableName":"arn:aws:dynamodb:local:000000000000:table/used"}`:             1,
		`Query {TABLE,"KeyConditionExpression":"pk = = :a"}`:                                 1,
		`UpdateItem {TABLE,"Key":{KEY1},"UpdateExpression":"SET n = absent"}`:                1,
		`BatchWriteItem {"RequestItems":{"absent":[],"used":[]}}`:                            1,
		`TransactWriteItems {"TransactItems":[{"Put":{TABLE}},{"Delete":{TABLE}}]}`:          1,
		`ExecuteStatement {"Statement":"SELECT * FROM used LIMIT 1"}`:                        1,
		`ExecuteStatement {"Statement":"-- from other\nupdate \"used\" SET a = 'unclosed"}`:  1,
		`ExecuteTransaction {"TransactStatements":[{"Statement":"INSERT INTO used VALUE"}]}`: 1,

		`GetItem {TABLE,"Key":{KEY1}}`:                                                 0,
		`GetItem {"TableName":"absent"}`:                                               0,
		`PutItem {"Item":{"TableName":"used"}}`:                                        0,
		`DeleteItem {TABLE,"Key":{KEY2},"ConditionExpression":"attribute_exists(pk)"}`: 0,
		`ExecuteStatement {"Statement":"SELECT 'from used' FROM absent LIMIT 1"}`:      0,
	} {
		operation, body, _ := strings.Cut(expand(request), " ")
		*seen = lastRequest{}
		apitest.Call(t, h, operation, body)
		if seen.Operation != operation || len(seen.InvalidFor) != want {
			t.Errorf("%s is observed as %q, and invalid for %d tables; want %d", request, seen.Operation, len(seen.InvalidFor), want)
		}
	}
}
