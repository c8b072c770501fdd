package main

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/loop"
	deployment "github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
)

// startWithSecrets starts a node in which every secret, key and value has the word "planted".
func startWithSecrets(t *testing.T, dir string) *deployment.Node {
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "unknown tenant "+r.Header.Get("Tenant"), http.StatusUnauthorized)
	}))
	t.Cleanup(collector.Close)
	host, keys := collector.Listener.Addr().String(), filepath.Join(dir, "keys")
	for name, value := range map[string]string{
		asProgram: "1", "AWS_EC2_METADATA_DISABLED": "true", "AWS_ACCESS_KEY_ID": "plantedid", "AWS_SECRET_ACCESS_KEY": "planted-secret",
		"OTEL_EXPORTER_OTLP_ENDPOINT": collector.URL + "/planted", "OTEL_EXPORTER_OTLP_HEADERS": "tenant=planted-header", "OTEL_BSP_SCHEDULE_DELAY": "10",
		"OTEL_RESOURCE_ATTRIBUTES": "owner=planted", "PGPASSWORD": "planted-pg", "OTHER": "planted", "ROUNDTABLE_GOSSIP_KEY": "planted-gossip16",
	} {
		t.Setenv(name, value)
	}
	must.Succeed(t, os.WriteFile(keys, []byte("[app]\naws_access_key_id=plantedapp\naws_secret_access_key=planted-app\n"), 0o600))
	d := must.Get(deployment.New(deployment.Options{Binary: os.Args[0], Folder: dir, Nodes: 1, Credentials: keys, Args: []string{
		"--log-level=debug", "--slow-request-threshold=1ns", "--audit-log=" + filepath.Join(dir, "audit"),
		"--encryption-key-command=echo " + hex.EncodeToString(bytes.Repeat([]byte("planted\xff"), 4)),
		"--function=f=http://" + host + "/planted", "--warehouse=w=postgres://planted@" + host + "/db", "--lambda-endpoint=http://" + host + "/planted",
	}}))
	t.Cleanup(func() { _ = d.Close() })
	must.Succeed(t, d.Start(t.Context()))
	n := d.Nodes()[0]
	client := dynamodb.New(dynamodb.Options{
		Region: n.Region, BaseEndpoint: aws.String(n.Endpoint()), Credentials: credentials.NewStaticCredentialsProvider("plantedapp", "planted-app", ""),
	})
	table, pk := aws.String("orders"), aws.String("pk")
	must.Get(client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: table, BillingMode: types.BillingModePayPerRequest, KeySchema: []types.KeySchemaElement{{AttributeName: pk, KeyType: types.KeyTypeHash}},
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: pk, AttributeType: types.ScalarAttributeTypeS}},
	}))
	item := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "planted-key"}, "planted": &types.AttributeValueMemberS{Value: "planted"}}
	start := time.Now()
	must.Succeed(t, loop.Poll(t.Context(), 100*time.Millisecond, func() (bool, error) {
		_, err := client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: table, Item: item})
		if time.Since(start) > time.Minute {
			return false, fmt.Errorf("the put returns %v, or the log lacks the collector's answer:\n%s", err, n.Process().Tail(20))
		}
		return err == nil && strings.Contains(n.Process().Output(), "planted-header"), nil
	}))
	return n
}

func TestBugReportHasNoSecretsOrItems(t *testing.T) {
	dir := t.TempDir()
	n, file := startWithSecrets(t, dir), filepath.Join(dir, "report.zip")
	command := "bug-report " + file + " --endpoint " + n.Operations + " --cpu-duration="
	for _, invalid := range []string{"31s", "-1s"} {
		if _, _, err := runCommand(t, command+invalid); !strings.Contains(fmt.Sprint(err), "from 0 to 30s") {
			t.Errorf("%s: %v", invalid, err)
		}
	}
	expectJSON(t, command+"50ms", 0, `"missing":[]`)
	archive, files := must.Get(zip.OpenReader(file)), map[string]string{}
	defer archive.Close()
	for _, f := range archive.File {
		data := must.Get(fs.ReadFile(archive, f.Name))
		if path.Ext(f.Name) == ".pprof" {
			data = must.Get(io.ReadAll(must.Get(gzip.NewReader(bytes.NewReader(data)))))
		}
		files[path.Base(f.Name)] = string(data)
		for line := range strings.Lines(string(data)) {
			if strings.Contains(line, "planted") || strings.Contains(line, hex.EncodeToString([]byte("planted"))) {
				t.Errorf("%s has %.500q", f.Name, line)
			}
		}
	}
	remote := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.Operations+"/bug-report", nil))
	remote.Host = "node.test" // not a local caller
	refusal := must.Get(http.DefaultClient.Do(remote))
	defer refusal.Body.Close()
	files["refusal"] = refusal.Status + string(must.Get(io.ReadAll(refusal.Body)))
	must.Succeed(t, n.Process().Terminate(t.Context()))
	files["audit"] = string(must.Get(os.ReadFile(filepath.Join(dir, "audit"))))
	for name, texts := range map[string][]string{
		"settings.json": {`"log-level": "debug"`, `"max-skew": "500ms"`, `"gossip-key": "[redacted]"`, `"lambda-endpoint": "http://127.0.0.1:`, "PGPASSWORD"},
		"log.txt":       {"msg=starting", "401 Unauthorized", `msg="slow request" operation=CreateTable`},
		"status.json":   {`"orders"`}, "events.json": {"became the leader"}, "metrics.txt": {`operation="PutItem"`},
		"goroutines.txt": {"engine flusher"}, "heap.pprof": {"inuse_space"}, "cpu.pprof": {"nanoseconds"},
		"refusal": {"403", "roundtable:CreateBugReport"}, "audit": {"POST /bug-report?cpu=50ms"},
	} {
		for _, text := range texts {
			if !strings.Contains(files[name], text) {
				t.Errorf("%s lacks %s:\n%.3000s", name, text, files[name])
			}
		}
	}
}

// The value of a secret setting is removed from every file, so a region's name must not count as one.
func TestOnlySecretSettingsAreHidden(t *testing.T) {
	flags := serveCommand(nil).Flags()
	flags.VisitAll(func(f *pflag.Flag) { f.Changed = true })
	var c process.Config
	reportSettings(&c, flags)
	const want = "[encryption-key-command function gossip-key gossip-secondary-key identity-store kafka-cluster warehouse]"
	if got := fmt.Sprint(slices.Sorted(maps.Keys(c.SecretSettings))); got != want {
		t.Errorf("secret settings: %s, want %s; add the others to reportedText, or to their destination's Flags.Reported", got, want)
	}
}

func TestBugReportWritesAWholeNewFileOrNone(t *testing.T) {
	var whole bytes.Buffer
	archive := zip.NewWriter(&whole)
	must.Get(io.WriteString(must.Get(archive.Create("manifest.json")), `{"missing":[{"node":"b","file":"cpu.pprof","reason":"busy"}]}`))
	must.Succeed(t, archive.Close())
	for _, c := range []struct {
		status                                  int
		before, meanwhile, response, want, left string
	}{
		{status: 200, response: whole.String(), want: "Missing b/cpu.pprof: busy", left: whole.String()},
		{status: 200, response: whole.String(), before: "mine", want: "exists", left: "mine"},
		{status: 200, response: whole.String(), meanwhile: "mine", want: "exists", left: "mine"},
		{status: 200, response: whole.String()[:100], want: "not a complete archive"},
		{status: 404, want: "ask an upgraded node"},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "report.zip")
		create := func(text string) {
			if text != "" {
				_ = os.WriteFile(file, []byte(text), 0o600) // checked below
			}
		}
		create(c.before)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				create(c.meanwhile)
				w.WriteHeader(c.status)
				_, _ = io.WriteString(w, c.response)
			}
		}))
		out, _, err := runCommand(t, "bug-report "+file+" --endpoint "+node.URL)
		node.Close()
		left, _ := os.ReadFile(file)
		entries := must.Get(os.ReadDir(dir))
		if !strings.Contains(fmt.Sprint(out, err), c.want) || (err == nil) != (c.left == whole.String()) || string(left) != c.left || len(entries) != min(len(left), 1) {
			t.Errorf("want %q, got %q, %v, and the files %v", c.want, out, err, entries)
		}
	}
}
