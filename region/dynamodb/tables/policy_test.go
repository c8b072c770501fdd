package tables_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestPolicyRevisions(t *testing.T) {
	store, now := apitest.New(t), time.UnixMilli(1000)
	c := tables.New(tables.Options{Region: apitest.Region, Tables: store, Now: func() time.Time { return now }})
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: c.Operations().Targets()})
	if status, response := apitest.Call(t, handler, "CreateTable", `{"TableName":"orders",`+rest); status != http.StatusOK {
		t.Fatal(response)
	}
	// Earlier releases stored a policy as it was sent.
	const (
		old       = `{"Statement": {"Effect": "Deny", "Principal": {"AWS": "000000000000"}, "Action": ["dynamodb:Scan"], "Resource": "*"}}`
		everybody = `{"Sid": "A", "Effect": "Allow", "Principal": "*", "Action": "dynamodb:Scan", "Resource": "*"}`
		normal    = `{"Version":"2008-10-17","Statement":[{"Effect":"Deny","Principal":{"AWS":"arn:aws:iam::000000000000:root"},"Action":"dynamodb:Scan","Resource":"*"}]}`
	)
	if _, err := store.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
		t.Policies = map[string]schema.Policy{"": {Text: old, Millis: 7}}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ operation, policy, want string }{
		{"Get", "", `{"Policy":` + strconv.Quote(old) + `,"RevisionId":"7"}`},
		{"Put", normal, `{"RevisionId":"7"}`},
		{"Put", strings.Replace(old, "Deny", "deny", 1), `{"RevisionId":"7"}`},
		{"Get", "", `{"Policy":` + strconv.Quote(normal) + `,"RevisionId":"7"}`},
		{"Put", strings.Replace(old, "Scan", "Query", 1), `{"RevisionId":"6000"}`},
		{"Delete", "", `{"RevisionId":"6000"}`},
		{"Delete", "", `{"RevisionId":"7000"}`},
		{"Delete", "", `{"RevisionId":"7000"}`},
		// DynamoDB refuses an Allow to everybody and a repeated Sid, but earlier releases accepted them.
		{"Put", `{"Statement": [` + everybody + `,` + everybody + `]}`, `{"RevisionId":"10000"}`},
	} {
		now = now.Add(time.Second)
		body := `{"ResourceArn":"` + c.TableARN("orders") + `","Policy":` + strconv.Quote(step.policy) + `}`
		if _, got := apitest.Call(t, handler, step.operation+"ResourcePolicy", body); got != step.want {
			t.Errorf("%s %s: got %s, want %s", step.operation, step.policy, got, step.want)
		}
	}
}

func TestDenyByIssueTimeNeedsClusterVersion13(t *testing.T) {
	const required = command.VersionSessionKeys
	version := required - 1
	c := tables.New(tables.Options{Region: apitest.Region, Tables: apitest.New(t), RequireUpgrade: func(level command.ClusterVersion, feature string) error {
		if level > version {
			return awsjson.Validationf("%s requires version %d", feature, level)
		}
		return nil
	}})
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: c.Operations().Targets()})
	if status, response := apitest.Call(t, handler, "CreateTable", `{"TableName":"orders",`+rest); status != http.StatusOK {
		t.Fatal(response)
	}
	text := strconv.Quote(`{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:BulkPutItems", "Resource": "*",
		"Condition": {"Null": {"aws:TokenIssueTime": false}}}}`)
	for _, version = range []command.ClusterVersion{required - 1, required} {
		for operation, body := range map[string]string{
			"PutResourcePolicy": `{"ResourceArn":"` + c.TableARN("orders") + `","Policy":` + text + `}`,
			"CreateTable":       `{"TableName":"invoices","ResourcePolicy":` + text + `,` + rest,
		} {
			status, response := apitest.Call(t, handler, operation, body)
			if held := version < required; held != strings.Contains(response, "requires version "+strconv.Itoa(int(required))) || held == (status == http.StatusOK) {
				t.Errorf("%s at version %d: %s", operation, version, response)
			}
		}
	}
}
