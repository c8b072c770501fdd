package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/format"
)

// migration runs export, import and copy against one node.
type migration struct {
	*testing.T
	url, dir string
}

func newMigration(t *testing.T) migration {
	m := migration{t, development(t, "--in-memory"), t.TempDir()}
	migrationKeys(t)
	return m
}

func migrationKeys(t *testing.T) {
	keys := migration{T: t, dir: t.TempDir()}.file("credentials", "[old]\naws_access_key_id=OLD\naws_secret_access_key=x\n")
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "NEW", "AWS_SECRET_ACCESS_KEY": "x", "AWS_REGION": "us-east-1", "AWS_PROFILE": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": keys, "AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
}

func (m migration) file(name, content string) string {
	path := filepath.Join(m.dir, name)
	must(m.T, os.MkdirAll(filepath.Dir(path), 0o700))
	must(m.T, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (m migration) start(args ...string) *local.Process {
	return harness.Run(m.T, args[0], slices.Concat(args[:1], []string{"--endpoint-url", m.url}, args[1:])...)
}

func (m migration) run(succeeds bool, want string, args ...string) string {
	m.Helper()
	p := m.start(args...)
	_ = p.Wait(within(m.T, time.Minute))
	if p.Succeeded() != succeeds || !strings.Contains(p.Output(), want) {
		m.Fatalf("%v: want success %t and %q, got:\n%.2000s", args, succeeds, want, p.Output())
	}
	return p.Output()
}

func (m migration) items(table string) []string {
	lines := strings.Split(m.run(true, "exported", "export", table, "-"), "\n")
	slices.Sort(lines)
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, "{") })
}

func (m migration) call(operation, request string) (int, string) {
	e := dynamo.Endpoint{URL: m.url, Region: "us-east-1", Credentials: aws.Credentials{AccessKeyID: "x", SecretAccessKey: "x"}, Client: http.DefaultClient}
	status, body, err := e.Call(m.Context(), awsjson.TargetPrefix+operation, request)
	if err != nil {
		return http.StatusBadGateway, err.Error()
	}
	return status, string(body)
}

func (m migration) expect(operation, request string, wants ...string) string {
	m.Helper()
	_, response := m.call(operation, request)
	for _, want := range wants {
		if !strings.Contains(response, want) {
			m.Fatalf("%s lacks %s: %s", operation, want, response)
		}
	}
	return response
}

// proxy expects an access key, and forwards the requests for which intercept returns no exception.
func (m migration) proxy(key string, intercept func(r *http.Request, operation string) (exception string)) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), awsjson.TargetPrefix)
		if !strings.Contains(r.Header.Get("Authorization"), "="+key+"/") {
			m.Errorf("%s is not signed by %s", operation, key)
		}
		if exception := intercept(r, operation); exception != "" {
			http.Error(w, `{"__type":"x#`+exception+`"}`, http.StatusBadRequest)
			return
		}
		if operation == "Scan" {
			request = append([]byte(`{"Limit":10,`), request[1:]...)
		}
		status, response := m.call(operation, string(request))
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	m.Cleanup(s.Close)
	return s.URL
}

const indexedSchema = `{"BillingMode":"PAY_PER_REQUEST","Tags":[{"Key":"team","Value":"shop"}],
"StreamSpecification":{"StreamEnabled":true,"StreamViewType":"NEW_IMAGE"},
"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"},{"AttributeName":"n","AttributeType":"N"},{"AttributeName":"v","AttributeType":"S"}],
"KeySchema":[{"AttributeName":"id","KeyType":"HASH"},{"AttributeName":"n","KeyType":"RANGE"}],
"GlobalSecondaryIndexes":[{"IndexName":"global","KeySchema":[{"AttributeName":"v","KeyType":"HASH"}],"Projection":{"ProjectionType":"ALL"}}],
"LocalSecondaryIndexes":[{"IndexName":"local","KeySchema":[{"AttributeName":"id","KeyType":"HASH"},{"AttributeName":"v","KeyType":"RANGE"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}]}`

func (m migration) importOrders() {
	csv := "id,n,v\n"
	for i := range 600 {
		csv += fmt.Sprintf("k%d,1,v%d\n", i%300, i)
	}
	m.run(true, "line 302 repeats a key", "import", "orders", m.file("orders.csv", csv), "--keep-last", "--schema", m.file("schema.json", indexedSchema))
	m.expect("GetItem", `{"TableName":"orders","Key":{"id":{"S":"k7"},"n":{"N":"1"}},"ConsistentRead":true}`, "v307")
}

func TestMigrateFiles(t *testing.T) {
	m := newMigration(t)
	m.importOrders()
	schema, file := m.file("described.json", m.expect("DescribeTable", `{"TableName":"orders"}`)), filepath.Join(m.dir, "out.ion.zst")

	var scans atomic.Int64
	failing := m.proxy("NEW", func(*http.Request, string) string {
		if scans.Add(1) > 10 {
			return "AccessDeniedException"
		}
		return ""
	})
	m.run(false, "AccessDenied", "export", "orders", file, "--endpoint-url", failing)
	if left, _ := filepath.Glob(filepath.Join(m.dir, "*out*")); left != nil {
		t.Fatalf("a failed export left %v", left)
	}
	m.run(true, "300 items", "export", "orders", file)
	m.run(false, "--force", "export", "orders", file)
	m.run(true, "300 items", "export", "orders", file, "--force")

	badIndexKey := m.file("bad.json", "\n"+`{"Item":{"id":{"S":"a"},"n":{"N":"1"},"v":{"N":"1"}}}`)
	m.run(false, "bad.json: line 2", "import", "again", file, badIndexKey, "--schema", schema)
	m.run(false, "does not exist", "import", "again", file)
	m.run(true, "300 items", "import", "again", file, "--schema", schema)
	m.run(false, "--merge", "import", "again", file)
	m.run(false, "exists with the key", "import", "again", file, "--merge", "--partition-key", "v")
	if got := m.items("again"); len(got) != 300 || !slices.Equal(got, m.items("orders")) {
		t.Error("the imported items differ")
	}
}

func TestMigrateDownloadedExport(t *testing.T) {
	m := newMigration(t)
	it, err := awsjson.EncodeItem([]byte(`{"id":{"S":"a"}}`))
	must(t, err)
	var data bytes.Buffer
	w, err := format.NewWriter(&data, format.JSON, format.Gzip)
	must(t, err)
	must(t, w.Write(it))
	must(t, w.Close())
	const dir, name = "AWSDynamoDB/01-a/", "data/x.json.gz"
	args := []string{"import", "orders", m.dir, "--partition-key", "id"}
	m.file(dir+format.FilesName, string(format.EncodeFiles([]format.DataFile{w.DataFile("prefix/" + dir + name)})))
	m.run(false, format.SummaryName, args...)
	m.file(dir+format.SummaryName, string(format.Summary{OutputFormat: format.JSON, ItemCount: 1}.Encode()))
	m.run(false, name, args...)
	m.file(dir+name, "")
	m.run(false, "the manifest says 1", args...)
	m.file(dir+name, `{"Item":{"id":{"S":"b"}}}`)
	m.run(false, "MD5", args...)
	m.file(dir+name, data.String())
	m.run(true, "imported 1 item", args...)
	m.run(true, "not other files such as "+m.file("added.csv", "id\nb\n"), append(args, "--merge")...)
}

func TestMigrateCopyResumesAfterKill(t *testing.T) {
	from, to := newMigration(t), newMigration(t)
	from.importOrders()
	from.expect("UpdateTimeToLive", `{"TableName":"orders","TimeToLiveSpecification":{"AttributeName":"expires","Enabled":true}}`, "expires")
	var reads, writes atomic.Int64
	var noTagging atomic.Bool
	source := from.proxy("OLD", func(_ *http.Request, operation string) string {
		if operation == "ListTagsOfResource" && noTagging.Load() {
			return "UnknownOperationException"
		} else if reads.Add(1)%5 == 0 {
			return "ProvisionedThroughputExceededException"
		}
		return ""
	})
	stuck := make(chan struct{})
	target := to.proxy("NEW", func(r *http.Request, operation string) string {
		if operation == "BatchWriteItem" && writes.Add(1) == 15 {
			close(stuck)
			<-r.Context().Done()
			return "Lost"
		}
		return ""
	})
	args := []string{"copy", "orders", "--source", source, "--source-profile", "old", "--endpoint-url", target, "--checkpoint", filepath.Join(to.dir, "state"), "--parallel", "3"}
	p := to.start(args...)
	select {
	case <-stuck:
		must(t, p.Kill())
	case <-p.Done():
		t.Fatal(p.Output())
	}
	to.run(false, "belongs to the copy", append(args, "--target-table", "other")...)
	to.run(true, "copied 300 items", append(args, "--parallel", "2")...)
	if !slices.Equal(to.items("orders"), from.items("orders")) || writes.Load() > 30+3+3 { // full, last and repeated pages
		t.Errorf("the items differ, or %d batches are too many", writes.Load())
	}
	var described struct{ Table struct{ TableArn string } }
	must(t, json.Unmarshal([]byte(to.expect("DescribeTable", `{"TableName":"orders"}`, `"global"`, `"local"`, "NEW_IMAGE", "PAY_PER_REQUEST")), &described))
	to.expect("ListTagsOfResource", `{"ResourceArn":"`+described.Table.TableArn+`"}`, "shop")
	to.expect("DescribeTimeToLive", `{"TableName":"orders"}`, "expires")
	to.run(false, "already exists", args...)
	noTagging.Store(true)
	to.run(true, "without the source's tags", append(args, "--merge")...)
}

func TestMigrateReportsWhatItSkips(t *testing.T) {
	m := newMigration(t)
	m.importOrders()
	m.file("in/.hidden.csv", "")
	in := filepath.Dir(m.file("in/a.csv", "Title\nid,n\na,1\nb,1\n"))
	if out := m.run(true, "a.csv: skipped line 1 above", "import", "plain", in, "--partition-key", "id", "--sort-key", "n:N"); !strings.Contains(out, ".hidden.csv") {
		t.Errorf("the hidden file is not reported: %s", out)
	}
	const key = `"id":{"S":"misfit"},"n":{"N":"1"}`
	m.expect("PutItem", `{"TableName":"plain","Item":{`+key+`,"v":{"N":"1"}}}`, "{}")
	args := []string{"copy", "plain", "--source", m.url, "--target-table", "orders", "--merge", "--checkpoint", filepath.Join(m.dir, "state"), "--parallel", "1"}
	m.run(false, "{"+key+"}", args...)
	list := filepath.Join(m.dir, "skipped")
	m.run(true, list+"\ncopied 2 items", append(args, "--skip-rejected", list)...)
	text, err := os.ReadFile(list)
	if must(t, err); !strings.HasPrefix(string(text), `{"Key":{`+key+`},"Reason":"ValidationException`) || len(m.items("orders")) != 302 {
		t.Errorf("items are missing, or the list is wrong: %s", text)
	}
}
