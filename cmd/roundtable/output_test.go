package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	deployment "github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func runCommand(t *testing.T, args string) (stdout, stderr string, err error) {
	var out, progress strings.Builder
	cmd := root(nil)
	cmd.SetOut(&out)
	cmd.SetErr(&progress)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err = execute(ctx, cmd, strings.Fields("roundtable "+args))
	return out.String(), progress.String(), err
}

// expectJSON runs a command with --json. Its standard output must be nothing but JSON, and in compact form
// contain each of want.
func expectJSON(t *testing.T, args string, status int, want ...string) {
	t.Helper()
	out, progress, err := runCommand(t, args+" --json")
	if (err == nil) != (status == 0) || err != nil && exitStatus(err) != status {
		t.Errorf("%s: got %v, want status %d\n%s", args, err, status, progress)
	}
	var compact bytes.Buffer
	for documents := json.NewDecoder(strings.NewReader(out)); documents.More(); {
		var document json.RawMessage
		if documents.Decode(&document) != nil || json.Compact(&compact, document) != nil {
			t.Errorf("%s printed more than JSON:\n%s", args, out)
			return
		}
	}
	for _, part := range want {
		if !strings.Contains(compact.String(), part) {
			t.Errorf("%s printed %s, want %s", args, &compact, part)
		}
	}
	if len(want) == 0 && out != "" {
		t.Errorf("%s printed %s, want nothing", args, out)
	}
}

func TestJSONWithoutANode(t *testing.T) {
	dir := t.TempDir()
	expectJSON(t, "version", 0, `"version":"`+strings.Fields(version())[0]+`"`)
	expectJSON(t, "cert --region eu --valid-for 2d --dir "+dir, 0, fmt.Sprintf(
		`[{"certificate":"%s/eu.pem","droppedHosts":[],"hosts":["localhost","127.0.0.1"],"key":"%s/eu-key.pem","newCA":true,"region":"eu"}]`, dir, dir))
	expectJSON(t, "lab --list", 0, `{"name":"cart","title":"`)
	expectJSON(t, "lab --show cart", 0, `{"name":"cart","text":"`, "steps:")

	old := seal.Key{1}
	f := newBackupFolder(t, old, "eu")
	f.setKeys(seal.Key{2}, old)
	expectJSON(t, "backup keys rewrap --config "+f.config, 0, `{"rewrapped":1}`)
	expectJSON(t, "backup keys retire "+old.ID()+" --config "+f.config, 0, `{"region":"eu","retired":"`+old.ID()+`"}`)
}

// These commands need a warehouse, a running job or lost regions, so the node is a fake.
func TestJSONOfFakeNode(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"name":"orders-eu","region":"eu","started":true}`)
	}))
	defer node.Close()
	for args, want := range map[string]string{
		"integration create a --table t --to w":      `:"orders-eu"`,
		"integration update a --refresh-interval 1h": `:"orders-eu"`,
		"integration enable a":                       `:"orders-eu"`,
		"integration delete a --drop-table":          `{"deleted":"a","dropTable":true,"force":false}`,
		"kafka create a --table t --to k --topic c":  `:"orders-eu"`,
		"kafka skip a --all":                         `:"orders-eu"`,
		"kafka delete a":                             `:"orders-eu"`,
		"jobs cancel a":                              `{"canceled":"a"}`,
		"recover --lost-regions us,ap":               `"started":true`,
	} {
		expectJSON(t, args+" --endpoint "+node.URL, 0, want)
	}
}

func TestJSONOfNodeChanges(t *testing.T) {
	_, nodes := startTestRegion(t, 2)
	id := nodes[1].ID
	t.Setenv("ROUNDTABLE_ENDPOINT", nodes[0].Operations)
	expectJSON(t, "node drain --fewer-peers "+id, 0, `{"action":"drain","confirmed":true,"node":"`+id+`"}`)
	expectJSON(t, "node keep "+id, 0, `{"action":"keep","confirmed":true,"node":"`+id+`"}`)
	expectJSON(t, "node drain absent", 1)
}

func TestJSONOfRealNodes(t *testing.T) {
	for name, value := range map[string]string{asProgram: "1", "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "a", "AWS_EC2_METADATA_DISABLED": "true"} {
		t.Setenv(name, value)
	}
	d, err := deployment.New(deployment.Options{Binary: os.Args[0], Folder: t.TempDir(), Regions: 2, Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if err := d.Start(ctx); err != nil {
		t.Fatal(err)
	}
	n, other := d.Nodes()[0], d.Nodes()[1]
	call := func(operation, body string) string {
		t.Helper()
		api := dynamo.Endpoint{URL: n.Endpoint(), Region: n.Region, Client: http.DefaultClient}
		api.Credentials.AccessKeyID, api.Credentials.SecretAccessKey = "a", "a"
		status, response, err := api.Call(ctx, "DynamoDB_20120810."+operation, body)
		if err != nil || status != http.StatusOK {
			t.Fatalf("%s: %v %s", operation, err, response)
		}
		return string(response)
	}
	expectMigrationJSON(t, n, call)

	t.Setenv("ROUNDTABLE_ENDPOINT", n.Operations)
	expectJSON(t, "health", 0, `{"ready":true}`)
	expectJSON(t, "index verify orders", 0, `{"items":2,"entries":2,"missing":0,`)
	expectJSON(t, "table split copied", 0, `{"splits":[{"group":`, `"table":"copied"`)
	expectJSON(t, "table split copied --partitions 2", 0, `"splits":[]`)
	expectJSON(t, "purge orders --stream --conflicts --older-than 1d --yes", 0, `{"purged":{"conflicts":0,"stream":0},"table":"orders"}`)
	arn := "arn:aws:dynamodb:" + n.Region + ":000000000000:table/orders"
	call("PutResourcePolicy", fmt.Sprintf(`{"ResourceArn":%q,"Policy":%q}`, arn,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"000000000000"},"Action":"dynamodb:GetItem","Resource":"`+arn+`"}]}`))
	expectJSON(t, "policy remove orders --yes", 0, `"removed":true`, `"table":"orders"`)
	expectJSON(t, "policy inherited-tags orders", 0, `{"tags":[]}`)

	expectJSON(t, "region link "+other.Region+" --bandwidth 10MB", 0, `"linked":"`+other.Region+`"`, ":10000000")
	call("UpdateTable", `{"TableName":"orders","ReplicaUpdates":[{"Create":{"RegionName":"`+other.Region+`"}}]}`)
	if err := loop.Poll(ctx, 50*time.Millisecond, func() (bool, error) {
		table := call("DescribeTable", `{"TableName":"orders"}`)
		return !strings.Contains(table, `"CREATING"`) && !strings.Contains(table, `"UPDATING"`), nil
	}); err != nil {
		t.Fatal(err)
	}
	expectJSON(t, "replication verify orders", 0, `"done":true`, `"results":[{"region":"`+other.Region+`"`)
	expectJSON(t, "replication reset-versions orders", 0, `{"renewed":0,"scanned":2,"table":"orders","yielded":{}}`)
	expectJSON(t, fmt.Sprintf("tour --endpoint %s=%s,%s=%s", n.Region, n.API, other.Region, other.API), 0, `{"title":"all regions hold the same items","ok":true,`, `"ok":true}`)
	expectJSON(t, "replication pause orders "+other.Region, 0, `{"action":"pause","region":"`+other.Region+`","table":"orders"}`)
	expectJSON(t, "replication verify orders", 1, `"trouble":"`)
	expectJSON(t, "region unlink --force "+other.Region, 0, `{"unlinked":"`+other.Region+`"}`)

	if err := n.Process().Terminate(ctx); err != nil {
		t.Fatal(err)
	}
	expectJSON(t, "health", 1, `{"ready":false,"reason":"`)
	expectJSON(t, "recover --yes --data-dir "+n.Dir, 0, `"node":"`+n.ID+`"`, `"items":2,"missing":false,"table":"orders"`)
}

// expectMigrationJSON leaves the tables orders, with two items and an index, and copied.
func expectMigrationJSON(t *testing.T, n *deployment.Node, call func(operation, body string) string) {
	dir, api := t.TempDir(), " --endpoint "+n.API
	input, output, checkpoint := filepath.Join(dir, "in.csv"), filepath.Join(dir, "out.json"), filepath.Join(dir, "checkpoint")
	if err := os.WriteFile(input, []byte("pk,color\na,red\nb,red\nb,blue\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_REGION", n.Region)
	call("CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
		"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"color","AttributeType":"S"}],
		"GlobalSecondaryIndexes":[{"IndexName":"by-color","KeySchema":[{"AttributeName":"color","KeyType":"HASH"}],"Projection":{"ProjectionType":"ALL"}}],
		"StreamSpecification":{"StreamEnabled":true,"StreamViewType":"NEW_AND_OLD_IMAGES"}}`)
	for !strings.Contains(call("DescribeTable", `{"TableName":"orders"}`), `"TableStatus":"ACTIVE"`) { // call fails at the test's deadline
		time.Sleep(20 * time.Millisecond)
	}
	expectJSON(t, "import orders "+input+api, 1)
	expectJSON(t, "import orders --keep-last "+input+api, 0, `{"duplicates":1,"items":2,"table":"orders"}`)
	expectJSON(t, "export orders "+output+api, 0, `{"file":"`+output+`","items":2,"table":"orders"}`)
	expectJSON(t, "export orders -"+api, 0, `{"S":"blue"}`)
	expectJSON(t, "export orders - --format ion"+api, 1)
	expectJSON(t, "advise orders --since 1d1h --sample 0"+api, 0, `"orders"`)

	pair := "orders --target-table copied --source " + n.API + api
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		expectJSON(t, "copy --follow --checkpoint "+checkpoint+" "+pair, 0, `{"changes":0,"items":2,"skipped":0,"table":"copied"}`)
	}()
	expectJSON(t, "cutover --ready "+checkpoint, 0, `"ready":true`)
	expectJSON(t, "cutover --verify all --settle 0 --timeout 1m "+checkpoint, 0, `{"complete":true,"reversible":true,"skipped":0,"verified":"all"}`)
	<-copied
	call("DeleteItem", `{"TableName":"copied","Key":{"pk":{"S":"a"}}}`)
	expectJSON(t, "compare --recheck 0 "+pair, 1, `"Key":{"pk":{"S":"a"}}}{"summary":`, `"missing":1,"sourceItems":2,"targetItems":1`)

	// The operations port is refused as a flag. As the variable it leaves the default in place.
	if _, _, err := runCommand(t, "export orders - --endpoint "+n.Operations); !strings.Contains(fmt.Sprint(err), "is an operations port") {
		t.Errorf("export from the operations port: %v", err)
	}
	defer func(old string) { defaultAPI = old }(defaultAPI)
	defaultAPI = n.Endpoint()
	t.Setenv("ROUNDTABLE_ENDPOINT", n.Operations)
	expectJSON(t, "export orders -", 0, `{"S":"blue"}`)
	expectJSON(t, "advise orders --sample 0", 0, `"orders"`)
}
