package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/iam/accounts"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// transferKind describes the operations on exports, imports or bulk puts. All requests have the same client token.
type transferKind struct {
	start, describe, list, member string
	// request returns a request of an account for a bucket and a prefix.
	request func(c processtest.Caller, bucket, prefix string) string
}

var transferKinds = []transferKind{
	{"ImportTable", "DescribeImport", "ListImports", "ImportArn", func(_ processtest.Caller, bucket, prefix string) string {
		return fmt.Sprintf(`{"ClientToken": "same", "InputFormat": "DYNAMODB_JSON", "S3BucketSource": {"S3Bucket": %q, "S3KeyPrefix": %q},
			"TableCreationParameters": {"TableName": "imported", "BillingMode": "PAY_PER_REQUEST",
			"AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}], "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}]}}`, bucket, prefix+"in/")
	}},
	{"StartBulkPutItems", "DescribeBulkOperation", "ListBulkOperations", "BulkOperationArn", func(_ processtest.Caller, bucket, prefix string) string {
		return bulkPutRequest(bucket, prefix+"in/", prefix+"reports")
	}},
	{"ExportTableToPointInTime", "DescribeExport", "ListExports", "ExportArn", func(c processtest.Caller, bucket, prefix string) string {
		return fmt.Sprintf(`{"ClientToken": "same", "TableArn": %q, "S3Bucket": %q, "S3Prefix": %q}`, arn.Table("eu", c.Account, "orders"), bucket, prefix+"out")
	}},
}

func bulkPutRequest(bucket, input, output string) string {
	return fmt.Sprintf(`{"ClientToken": "same", "TableName": "orders", "InputS3Configuration": {"S3Bucket": %q, "S3KeyPrefix": %q, "InputFormat": "DYNAMODB_JSON"},
		"OutputS3Configuration": {"S3Bucket": %[1]q, "S3KeyPrefix": %[3]q, "OutputType": ["ERROR"]}}`, bucket, input, output)
}

// qualifiedName matches the catalog's name of a member's table.
var qualifiedName = regexp.MustCompile(`\d{12}:(orders|imported)`)

func (f *importFixture) expectAs(c processtest.Caller, operation, body, want string) string {
	f.t.Helper()
	_, text := f.node.Call(c, operation, body)
	if !strings.Contains(text, want) || qualifiedName.MatchString(text) {
		f.t.Fatalf("%s %s in account %s: got %s, want %q and no qualified name", operation, body, c.Account, text, want)
	}
	return text
}

func (f *importFixture) grant(c processtest.Caller, name string) {
	f.t.Helper()
	if status, text := f.node.Operate(processtest.Operator, "POST /accounts/"+c.Account+"/grant?kind=bucket&name="+url.QueryEscape(name)); status != 200 {
		f.t.Fatal(text)
	}
}

func TestAccountsHaveTheirOwnTransfers(t *testing.T) {
	runImport(t, processtest.Options{Configure: processtest.WithAccounts(t)}, func(t *testing.T, f *importFixture) {
		callers := []processtest.Caller{f.node.CreateAccount("shop"), f.node.CreateAccount("bank"), processtest.Operator}
		for i, c := range callers {
			f.node.As(c).CreateTable("orders")
			f.expectAs(c, "UpdateContinuousBackups", `{"TableName": "orders", "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}}`, "ENABLED")
			f.put(c.Account+"/in/items", lines(0, i+1))
		}
		checkGrants(f, callers[0], callers[1])
		for _, kind := range transferKinds {
			checkTransfers(f, kind, callers)
		}
		for i, c := range callers {
			if n := f.node.As(c); len(n.Scan("orders")) != i+1 || len(n.Scan("imported")) != i+1 {
				t.Errorf("the tables of account %s lack its items, or have others", c.Account)
			}
			var written string
			for o, err := range objstore.All(t.Context(), f.Store, bucket+"/"+c.Account+"/") {
				body := must.Get(f.Store.Get(t.Context(), must.Get(o, err).Key, 0, -1))
				written += o.Key + " " + string(must.Get(io.ReadAll(body)))
				body.Close()
			}
			if !strings.Contains(written, "BulkOperation/"+c.Account+":") || !strings.Contains(written, arn.Table("eu", c.Account, "orders")+"/export/") || qualifiedName.MatchString(written) {
				t.Errorf("account %s has written %q", c.Account, written)
			}
		}
	})
}

func TestQuotasRefuseLoads(t *testing.T) {
	runImport(t, processtest.Options{Configure: processtest.WithAccounts(t)}, func(t *testing.T, f *importFixture) {
		shop := f.node.CreateAccount("shop")
		f.grant(shop, bucket)
		f.put("in/items", lines(0, 1))
		f.node.As(shop).CreateTable("orders")
		f.expectAs(shop, "PutItem", `{"TableName": "orders", "Item": {"pk": {"S": "first"}}}`, "{}")
		refused := func(quotas, want string, kind transferKind) {
			if status, text := f.node.Operate(processtest.Operator, "POST /accounts/shop/quotas?"+quotas); status != 200 {
				t.Fatal(text)
			}
			time.Sleep(8 * time.Second)
			text := f.expectAs(shop, kind.start, strings.Replace(kind.request(shop, bucket, ""), "same", kind.start+want[:1], 1), "")
			if id := regexp.MustCompile(`"` + kind.member + `":"[^"]*"`).FindString(text); id != "" {
				f.Await(kind.start+" to fail", func() bool {
					text = f.expectAs(shop, kind.describe, "{"+id+"}", "")
					return strings.Contains(text, `"FAILED"`)
				})
			}
			if !strings.Contains(text, "LimitExceeded") || !strings.Contains(text, want) {
				t.Errorf("%s with %s: %s", kind.start, quotas, text)
			}
		}
		refused("tables=1", "quota of tables", transferKinds[0])
		refused("tables=2&bytes=1", "stored bytes", transferKinds[0])
		refused("bytes=1", "stored bytes", transferKinds[1])
		if n := f.node.As(shop); n.Record("imported") != nil || len(n.Scan("orders")) != 1 {
			t.Error("a refused load has left a table or an item")
		}
	})
}

func TestGrantsApplyWithoutAuthentication(t *testing.T) {
	runImport(t, processtest.Options{Configure: func(c *process.Config) { c.IdentityStore = "shared" }}, func(t *testing.T, f *importFixture) {
		var a accounts.Description
		operate := func(path string) bool {
			r := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, f.node.OperationsURL+path, nil))
			r.Host = "localhost" // the fixture then proves that it is the node's user
			response := must.Get(f.HTTP.Do(r))
			defer response.Body.Close()
			return json.NewDecoder(response.Body).Decode(&a) == nil
		}
		f.Await("the account", func() bool { return operate("/accounts?name=shop") })
		shop := processtest.Caller{Account: a.ID, Key: a.AccessKeyID, Secret: a.SecretAccessKey}
		for _, kind := range transferKinds {
			f.expectAs(shop, kind.start, kind.request(shop, bucket, ""), "roundtable account grant")
		}
		operate("/accounts/shop/grant?kind=bucket&name=" + bucket)
		f.expectAs(shop, "ImportTable", transferKinds[0].request(shop, bucket, ""), arn.Table("eu", shop.Account, "imported"))
	})
}

// checkGrants leaves shop with a grant of its prefix, and bank with one of all buckets.
func checkGrants(f *importFixture, shop, bank processtest.Caller) {
	const refusal = "roundtable account grant"
	own := shop.Account + "/"
	f.grant(shop, bucket+"/"+own+"in/") // one key, and not a prefix
	for _, kind := range transferKinds {
		f.expectAs(shop, kind.start, kind.request(shop, bucket, own), refusal)
	}
	f.grant(shop, bucket+"/"+own+"*")
	f.grant(bank, bucket)
	for _, kind := range transferKinds {
		for _, prefix := range []string{"", shop.Account, bank.Account + "/", "_roundtable/"} {
			f.expectAs(shop, kind.start, kind.request(shop, bucket, prefix), refusal)
		}
		for _, prefix := range []string{own + "../" + bank.Account + "/", own + "x/../../", own + `..\`, own + "../" + own} {
			f.expectAs(shop, kind.start, kind.request(shop, bucket, prefix), "Exception")
		}
		f.expectAs(bank, kind.start, kind.request(bank, bucket+"2", ""), refusal)
		f.expectAs(bank, kind.start, kind.request(bank, bucket, "_roundtable/archive/"), "reserved for the backup archive")
	}
	f.expectAs(shop, "StartBulkPutItems", bulkPutRequest(bucket, own+"in/", bank.Account), refusal)
	f.expectAs(shop, "StartBulkPutItems", bulkPutRequest(bucket, bank.Account+"/in/", own), refusal)
	f.grant(bank, "*")
	for _, kind := range transferKinds {
		f.expectAs(bank, kind.start, kind.request(bank, "_roundtable", "archive/"), "ValidationException")
	}
}

func checkTransfers(f *importFixture, kind transferKind, callers []processtest.Caller) {
	naming := func(text string) string { return fmt.Sprintf(`{%q: %q}`, kind.member, text) }
	var arns []string
	for _, c := range callers {
		request := kind.request(c, bucket, c.Account+"/")
		var response map[string]map[string]any
		must.Succeed(f.t, json.Unmarshal([]byte(f.expectAs(c, kind.start, request, `"`+kind.member+`":"arn:aws:dynamodb:eu:`+c.Account)), &response))
		for _, description := range response {
			arns = append(arns, description[kind.member].(string))
		}
		own := arns[len(arns)-1]
		if kind.start != "ImportTable" { // a completed import is not repeated
			f.expectAs(c, kind.start, request, own)
		}
		f.Await(own, func() bool { return strings.Contains(f.expectAs(c, kind.describe, naming(own), own), `"COMPLETED"`) })
	}
	for i, c := range callers {
		if text := f.expectAs(c, kind.list, "{}", arns[i]); strings.Count(text, `"`+kind.member+`"`) != 1 {
			f.t.Errorf("account %s lists %s", c.Account, text)
		}
		for j, owner := range callers {
			if i == j {
				continue
			}
			guessed := naming(strings.Replace(arns[j], owner.Account, c.Account, 1))
			f.expectAs(c, kind.describe, naming(arns[j]), "AccessDenied")
			f.expectAs(c, kind.describe, guessed, "NotFound")
			if kind.start == "StartBulkPutItems" {
				f.expectAs(c, "CancelBulkOperation", guessed, "NotFound")
			} else if kind.start == "ExportTableToPointInTime" {
				f.expectAs(c, kind.start, kind.request(owner, bucket, c.Account+"/"), "AccessDenied")
			}
		}
	}
}
