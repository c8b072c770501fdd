package items_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const account = "000000000000"

var iniKey = &policy.Principal{ARN: "arn:aws:iam::" + account + ":user/app", User: "app", Unlimited: true}

// guarded serves the tables "open" and "locked", and counts how often the guard parses a request.
type guarded struct {
	store   *apitest.Store
	targets awsjson.Targets
	parsed  int
}

// newGuarded gives the table "locked" a Deny with these elements. The operations look tables up in wrap's result.
func newGuarded(t testing.TB, deny string, wrap func(*apitest.Store) items.Store) *guarded {
	g := &guarded{store: apitest.New(t)}
	for _, name := range []string{"open", "locked"} {
		body := strings.Replace(createHash, `"hash"`, `"`+name+`"`, 1)
		must.Get(targets(g.store)[awsjson.TargetPrefix+"CreateTable"](t.Context(), &awsjson.Request{Body: []byte(body)}, nil))
	}
	if deny != "" {
		lock(g.store, deny)
	}
	operations := items.New(wrap(g.store), validate.Home{Region: apitest.Region, Account: account}).Operations()
	guard := &access.Guard{Region: apitest.Region, Account: account, Needs: access.Needs{}, TableChecks: operations.TableChecks(), Tables: g.store, Now: time.Now}
	for target, needs := range operations.Needs() {
		guard.Needs[target] = func(body []byte) ([]access.Need, error) { g.parsed++; return needs(body) }
	}
	g.targets = must.Get(guard.Operations(operations.Targets()))
	return g
}

func unwrapped(s *apitest.Store) items.Store { return s }

func lock(s *apitest.Store, deny string) {
	must.Get(s.UpdateTable(context.Background(), "locked", func(t *catalog.Table) error {
		t.Policies = map[string]schema.Policy{"": {Text: `{"Statement": {"Effect": "Deny", "Principal": "*", "Resource": "*", ` + deny + `}}`}}
		return nil
	}))
}

func (g *guarded) call(caller *policy.Principal, operation, body string) (string, error) {
	r := &awsjson.Request{Target: awsjson.TargetPrefix + operation, Operation: operation, Body: []byte(body), Caller: caller}
	out, err := g.targets[r.Target](context.Background(), r, nil)
	return string(out), err
}

func isDenial(err error) bool {
	return err != nil && awsjson.ExceptionOf(err).Name == "AccessDeniedException"
}

func TestDenyOnOneTableRefusesTheWholeRequestOfAnINIKey(t *testing.T) {
	const item = `{"pk":{"S":"a"}}`
	const inserts = `[{"Statement":"INSERT INTO \"open\" VALUE {'pk':'a'}"},{"Statement":"INSERT INTO \"locked\" VALUE {'pk':'a'}"}]`
	for operation, body := range map[string]string{
		"PutItem":               `{"TableName":"locked","Item":` + item + `}`,
		"BatchWriteItem":        `{"RequestItems":{"open":[{"PutRequest":{"Item":` + item + `}}],"locked":[{"PutRequest":{"Item":` + item + `}}]}}`,
		"TransactWriteItems":    `{"TransactItems":[{"Put":{"TableName":"open","Item":` + item + `}},{"Put":{"TableName":"locked","Item":` + item + `}}]}`,
		"BatchExecuteStatement": `{"Statements":` + inserts + `}`,
		"ExecuteTransaction":    `{"TransactStatements":` + inserts + `}`,
	} {
		g := newGuarded(t, `"Action": "*"`, unwrapped)
		if _, err := g.call(iniKey, operation, body); !isDenial(err) {
			t.Errorf("%s: %v", operation, err)
		}
		for _, table := range []string{"open", "locked"} {
			if out := must.Get(g.call(nil, "Scan", `{"TableName":"`+table+`"}`)); strings.Contains(out, "pk") {
				t.Errorf("%s has written to %s", operation, table)
			}
		}
		lock(g.store, `"Action": "dynamodb:DeleteItem"`)
		g.parsed = 0
		if _, err := g.call(iniKey, operation, body); err != nil || g.parsed != 1 {
			t.Errorf("%s, which the policy does not mention: %v, parsed %d times", operation, err, g.parsed)
		}
	}
}

// lateStore learns of a policy only when an operation looks its table up, like a node whose catalog is behind.
type lateStore struct{ *apitest.Store }

func (s lateStore) Lookup(name string) (*catalog.Table, error) {
	lock(s.Store, `"Action": "*"`)
	return s.Store.Lookup(name)
}

func TestINIKeyObeysAPolicyThatArrivesDuringItsRequest(t *testing.T) {
	g := newGuarded(t, "", func(s *apitest.Store) items.Store { return lateStore{s} })
	if _, err := g.call(iniKey, "Scan", `{"TableName":"locked"}`); !isDenial(err) {
		t.Errorf("got %v", err)
	}
	g.parsed = 0
	if _, err := g.call(iniKey, "Scan", `{"TableName":"open"}`); err != nil || g.parsed != 0 {
		t.Errorf("a table without a policy: %v, parsed %d times", err, g.parsed)
	}
}

func TestINIKeyGetsNoCursorWithADeniedAttribute(t *testing.T) {
	g := newGuarded(t, `"Action": "dynamodb:Scan", "Condition": {"ForAnyValue:StringEquals": {"dynamodb:Attributes": "pk"}}`, unwrapped)
	must.Get(g.call(iniKey, "PutItem", `{"TableName":"locked","Item":{"pk":{"S":"a"}}}`))
	for limit, denied := range map[int]bool{1: true, 2: false} {
		_, err := g.call(iniKey, "Scan", fmt.Sprintf(`{"TableName":"locked","ProjectionExpression":"v","Limit":%d}`, limit))
		if isDenial(err) != denied {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

// BenchmarkINIKey compares a request without authorization with those of an INI key.
func BenchmarkINIKey(b *testing.B) {
	item := `{"pk":{"S":"user#1234567890"},"name":{"S":"` + strings.Repeat("n", 180) + `"},"n":{"N":"12345.678"},"flag":{"BOOL":true}}`
	for _, r := range []struct{ operation, members string }{{"GetItem", `"Key":{"pk":{"S":"user#1234567890"}}`}, {"PutItem", `"Item":` + item}} {
		for _, c := range []struct {
			name, table string
			caller      *policy.Principal
		}{{"unchecked", "open", nil}, {"no policy", "open", iniKey}, {"policy", "locked", iniKey}} {
			b.Run(r.operation+"/"+c.name, func(b *testing.B) {
				g := newGuarded(b, `"Action": "dynamodb:DeleteItem"`, unwrapped)
				must.Get(g.call(nil, "PutItem", `{"TableName":"`+c.table+`","Item":`+item+`}`))
				body := `{"TableName":"` + c.table + `",` + r.members + `}`
				b.ReportAllocs()
				for b.Loop() {
					must.Get(g.call(c.caller, r.operation, body))
				}
			})
		}
	}
}

// The operations get a body that cannot be parsed, so they succeed only with the guard's result.
func TestAuthorizedRequestIsParsedOnce(t *testing.T) {
	const put = `{"TableName":"open","Item":{"pk":{"S":"a"}}}`
	g := newGuarded(t, "", unwrapped)
	operations := items.New(g.store, validate.Home{Region: apitest.Region, Account: account}).Operations()
	withoutBody := awsjson.Targets{}
	for target, operation := range operations.Targets() {
		withoutBody[target] = func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			r.Body = []byte("{")
			return operation(ctx, r, dst)
		}
	}
	guard := &access.Guard{Region: apitest.Region, Account: account, Needs: operations.Needs(), Tables: g.store, Now: time.Now}
	g.targets = must.Get(guard.Operations(withoutBody))
	for operation, body := range map[string]string{
		"PutItem":            put,
		"GetItem":            `{"TableName":"open","Key":{"pk":{"S":"a"}}}`,
		"BatchWriteItem":     `{"RequestItems":{"open":[{"PutRequest":{"Item":{"pk":{"S":"a"}}}}]}}`,
		"TransactWriteItems": `{"TransactItems":[{"Put":` + put + `}]}`,
	} {
		if _, err := g.call(iniKey, operation, body); err != nil {
			t.Errorf("%s: %v", operation, err)
		}
		if _, err := g.call(nil, operation, body); err == nil {
			t.Errorf("%s has not read its body without a guard", operation)
		}
	}
}
