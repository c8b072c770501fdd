package process_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const (
	gamesARN   = "arn:aws:dynamodb:" + apitest.Region + ":000000000000:table/games"
	streamsAPI = "DynamoDBStreams_20120810."
	// hiddenValue is stored in the attribute "secret", hiddenKey in the index key "score".
	hiddenValue, hiddenKey = "classified-value", "classified-key"
	allowAll               = `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}`
)

// iamFixture is a server with the table of createGames. Each call brings its own identity policy.
type iamFixture struct {
	t      *testing.T
	url    string
	store  *apitest.Store
	caller atomic.Pointer[policy.Principal]
	// variables are pairs of a placeholder in request bodies and its value.
	variables []string
}

func newIAMFixture(t *testing.T) *iamFixture {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &iamFixture{t: t, url: "http://" + listener.Addr().String(), store: apitest.New(t)}
	s := startServer(t, process.ServerOptions{
		Options: admin.Options{Region: apitest.Region, Tables: f.store},
		API:     listener, Store: f.store,
		Authenticate: func(*http.Request, []byte) (*policy.Principal, error) { return f.caller.Load(), nil },
	})
	t.Cleanup(func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	const key = `"pk": {"S": "anna"}, "sk": {"N": "1"}`
	f.variables = []string{
		"$stream", createGames(t, userClient(t, f.url, "tester")), "$arn", gamesARN, "$table", `"TableName": "games"`,
		"$key", "{" + key + "}", "$where", "WHERE pk = 'anna' AND sk = 1",
		"$old", `"ReturnValuesOnConditionCheckFailure": "ALL_OLD"`, "$fails", `"ConditionExpression": "attribute_not_exists(pk)"`,
		"$query", `"KeyConditionExpression": "pk = :p", "ExpressionAttributeValues": {":p": {"S": "anna"}}`,
		"$item", fmt.Sprintf(`{%s, "secret": {"S": %q}, "score": {"S": %q}}`, key, hiddenValue, hiddenKey),
	}
	f.resetItem()
	f.capture("ShardId", f.must(streamsAPI+"DescribeStream", `{"StreamArn": "$stream"}`))
	f.capture("ShardIterator", f.must(streamsAPI+"GetShardIterator", `{"StreamArn": "$stream", "ShardId": "$ShardId", "ShardIteratorType": "TRIM_HORIZON"}`))
	return f
}

func (f *iamFixture) resetItem() { f.must("PutItem", `{$table, "Item": $item}`) }

func (f *iamFixture) capture(member, response string) {
	f.variables = append(f.variables, "$"+member, regexp.MustCompile(`"` + member + `":"([^"]+)"`).FindStringSubmatch(response)[1])
}

func (f *iamFixture) change(edit func(*catalog.Table)) {
	f.t.Helper()
	if _, err := f.store.UpdateTable(f.t.Context(), "games", func(t *catalog.Table) error { edit(t); return nil }); err != nil {
		f.t.Fatal(err)
	}
}

func (f *iamFixture) call(operation, body string, statements ...string) (exception, text, response string) {
	f.t.Helper()
	expand := strings.NewReplacer(f.variables...).Replace
	caller := &policy.Principal{ARN: "arn:aws:iam::000000000000:user/tester", User: "tester"}
	if len(statements) > 0 {
		d, err := policy.Parse([]byte(expand(policyOf(statements...))))
		if err != nil {
			f.t.Fatal(err)
		}
		caller.Policies = []*policy.Document{d}
	}
	f.caller.Store(caller)
	if !strings.Contains(operation, ".") {
		operation = awsjson.TargetPrefix + operation
	}
	return callAs(f.t, f.url, "tester", operation, expand(body))
}

func (f *iamFixture) must(operation, body string) string {
	f.t.Helper()
	exception, _, response := f.call(operation, body, allowAll)
	if exception != "" {
		f.t.Fatalf("%s %s: %s", operation, body, response)
	}
	return response
}

// expect checks that a request is denied with a message that contains why, or authorized if why is empty.
func (f *iamFixture) expect(why, operation, body string, statements ...string) {
	f.t.Helper()
	exception, text, response := f.call(operation, body, statements...)
	if (exception == "AccessDeniedException") != (why != "") || !strings.Contains(text, why) || exception == "SerializationException" {
		f.t.Errorf("%s %s\nunder %s\ngot %s, want denial %q", operation, body, statements, response, why)
	}
}

func policyOf(statements ...string) string {
	return `{"Version": "2012-10-17", "Statement": [` + strings.Join(statements, ",") + `]}`
}

// resourcePolicy is a JSON string with a policy that applies to every principal.
func resourcePolicy(effect, action string) string {
	text, _ := json.Marshal(policyOf(fmt.Sprintf(`{"Effect": %q, "Principal": "*", "Action": "dynamodb:%s", "Resource": "*"}`, effect, action)))
	return string(text)
}

func iamStatement(effect, action, resource string) string {
	return fmt.Sprintf(`{"Effect": %q, "Action": "dynamodb:%s", "Resource": %q}`, effect, action, resource)
}
