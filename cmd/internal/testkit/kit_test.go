package testkit

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

type fixture struct {
	*Kit
	t *testing.T
}

func start(t *testing.T, o Options) fixture {
	t.Helper()
	o.Fatal, o.Logger = func(err error) { t.Error(err) }, slog.New(slog.DiscardHandler)
	k, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
	return fixture{k, t}
}

// send calls a route such as "POST /dev/cut", and checks the status and a part of the body.
func (f fixture) send(route, body string, status int, want string) (state State) {
	f.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(f.t.Context(), method, f.endpoints.Endpoint+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	var refusal struct{ Message string }
	if json.Unmarshal(text, &refusal) != nil || json.Unmarshal(text, &state) != nil ||
		response.StatusCode != status || !strings.Contains(refusal.Message, want) {
		f.t.Errorf("%s %s: %d %s, want %d %q", route, body, response.StatusCode, text, status, want)
	}
	return state
}

func (f fixture) post(route, body string) State {
	f.t.Helper()
	return f.send("POST /dev/"+route, body, http.StatusOK, "")
}

// call calls the API on the main endpoint, and checks a part of the response.
func (f fixture) call(key, region, operation, body, want string) {
	f.t.Helper()
	e := dynamo.Endpoint{
		URL: f.endpoints.Endpoint, Region: region, Client: http.DefaultClient, Credentials: aws.Credentials{AccessKeyID: key, SecretAccessKey: "any"},
	}
	_, got, err := e.Call(f.t.Context(), "DynamoDB_20120810."+operation, body)
	if err != nil || !strings.Contains(string(got), want) {
		f.t.Errorf("%s as %s in %s: %s, %v; want %s", operation, key, region, got, err, want)
	}
}

func (f fixture) create(key, region string) {
	f.t.Helper()
	f.call(key, region, "CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST",
		"KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}`, `"ACTIVE"`)
}

func (f fixture) expectTable(key, region string, exists bool) {
	f.t.Helper()
	f.call(key, region, "ListTables", "{}", map[bool]string{true: `["orders"]`, false: "[]"}[exists])
}

func TestRoutes(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a", "b", "c"}})
	expectLinks := func(s State, want ...LinkState) {
		t.Helper()
		if !slices.Equal(s.Links, want) {
			t.Errorf("the links are %v, want %v", s.Links, want)
		}
	}
	ab, ac, bc := [2]string{"a", "b"}, [2]string{"a", "c"}, [2]string{"b", "c"}
	f.create("any", "b")
	f.expectTable("other", "b", true)
	f.expectTable("any", "a", false)
	f.call("any", "mars", "ListTables", "{}", "signed for an unknown region")
	f.call("any", "b", "UpdateTable", `{"TableName":"orders","ReplicaUpdates":[{"Create":{"RegionName":"c"}}]}`, "TableDescription")
	f.post("converge", "")

	f.post("delay", `{"regions":["b","a"],"delay":"200ms"}`)
	expectLinks(f.post("cut", `{"regions":["c"]}`), LinkState{ab, false, "200ms"}, LinkState{ac, true, "0s"}, LinkState{bc, true, "0s"})
	f.call("any", "c", "PutItem", `{"TableName":"orders","Item":{"id":{"S":"1"}}}`, "{}")
	f.send("POST /dev/converge", `{"timeout":"50ms"}`, http.StatusGatewayTimeout, "from c to b: the link is cut")
	expectLinks(f.post("heal", `{"regions":["b"]}`), LinkState{ab, false, "0s"}, LinkState{ac, true, "0s"}, LinkState{bc, false, "0s"})
	f.post("converge", "{}")
	f.call("any", "b", "GetItem", `{"TableName":"orders","Key":{"id":{"S":"1"}}}`, `"Item"`)

	f.post("advance-time", `{"by":"1h"}`)
	f.post("advance-time", `{"by":"30m"}`)
	if s := f.send("GET /dev", "", http.StatusOK, ""); s.TimeOffset != "1h30m0s" {
		t.Errorf("the offset is %s", s.TimeOffset)
	}
	s := f.post("reset", "")
	expectLinks(s, LinkState{ab, false, "0s"}, LinkState{ac, false, "0s"}, LinkState{bc, false, "0s"})
	if s.TimeOffset != "0s" || !reflect.DeepEqual(s.Endpoints, f.endpoints) {
		t.Errorf("after a reset: %+v", s)
	}
	f.expectTable("any", "b", false)
}

func TestConvergeWaitsForSettings(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a", "b"}})
	f.create("any", "a")
	f.call("any", "a", "UpdateTable", `{"TableName":"orders","ReplicaUpdates":[{"Create":{"RegionName":"b"}}]}`, "TableDescription")
	f.call("any", "a", "PutItem", `{"TableName":"orders","Item":{"id":{"S":"1"},"buyer":{"S":"x"}}}`, "{}")
	f.post("converge", "")
	f.post("delay", `{"delay":"50ms"}`)
	for _, c := range []struct{ change, body, read, query, want string }{
		{"UpdateTimeToLive", `"TimeToLiveSpecification":{"Enabled":true,"AttributeName":"expires"}`, "DescribeTimeToLive", "", `"ENABLED"`},
		{"UpdateTable", `"AttributeDefinitions":[{"AttributeName":"buyer","AttributeType":"S"}],"GlobalSecondaryIndexUpdates":[{"Create":
			{"IndexName":"buyers","KeySchema":[{"AttributeName":"buyer","KeyType":"HASH"}],"Projection":{"ProjectionType":"ALL"}}}]`,
			"Scan", `,"IndexName":"buyers"`, `"Count":1`},
		{"UpdateTable", `"BillingMode":"PROVISIONED","ProvisionedThroughput":{"ReadCapacityUnits":7,"WriteCapacityUnits":7},"GlobalSecondaryIndexUpdates":
			[{"Update":{"IndexName":"buyers","ProvisionedThroughput":{"ReadCapacityUnits":1,"WriteCapacityUnits":1}}}]`,
			"DescribeTable", "", `"WriteCapacityUnits":7`},
	} {
		f.call("any", "a", c.change, `{"TableName":"orders",`+c.body+"}", "")
		f.post("converge", "")
		f.call("any", "b", c.read, `{"TableName":"orders"`+c.query+"}", c.want)
	}
}

func TestBadInputChangesNothing(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a", "b"}})
	f.create("any", "a")
	before := f.post("advance-time", `{"by":"1250d"}`)
	for _, c := range []struct{ route, body, want string }{
		{"cut", "", "regions is required"},
		{"cut", `{"regions":[]}`, "name two regions"},
		{"cut", `{"regions":"a"}`, "regions must be a list"},
		{"cut", `{"regions":["a","mars"]}`, `unknown region "mars": the regions are a, b`},
		{"cut", `{"regions":["a","a"]}`, "listed twice"},
		{"cut", `{"regions":["a"],"delay":"1s"}`, `unknown field "delay"`},
		{"cut", `{"regions":["a"]} {}`, "must be a JSON object"},
		{"cut?regions=a", "", "unknown query parameter"},
		{"heal", `{"regions":["mars"]}`, "unknown region"},
		{"delay", `{"delay":null}`, "delay is required"},
		{"delay", `{"delay":200}`, "delay must be a duration"},
		{"delay", `{"delay":"-1s"}`, "from 0s to 2s"},
		{"delay", `{"delay":"1m"}`, "from 0s to 2s"},
		{"converge", `{"timeout":"0s"}`, "must be positive"},
		{"advance-time", `{"by":"1w"}`, "by must be a duration"},
		{"advance-time", `{"by":"0s"}`, "positive duration"},
		{"advance-time", `{"by":"-1h"}`, "positive duration"},
		{"advance-time", `{"by":"2000000h"}`, "4 years"},
		{"advance-time", `{"by":"30000h"}`, "reset first"},
		{"reset", `{"accessKeyID":"a"}`, "unknown field"},
		{"reset", `[]`, "must be a JSON object"},
		{"reset", strings.Repeat(" ", maxBody+1), "too large"},
	} {
		f.send("POST /dev/"+c.route, c.body, http.StatusBadRequest, c.want)
	}
	f.send("GET /dev/reset", "", http.StatusMethodNotAllowed, "takes POST")
	f.send("POST /dev", "", http.StatusMethodNotAllowed, "takes GET")
	f.send("POST /dev/missing", "", http.StatusNotFound, "advance-time")
	if after := f.State(""); after.TimeOffset != before.TimeOffset || !slices.Equal(after.Links, before.Links) {
		t.Errorf("the state was %+v and is %+v", before, after)
	}
	f.expectTable("any", "a", true)
}

// The control routes and the nodes' operator routes admit the same callers.
func TestCallers(t *testing.T) {
	t.Parallel()
	const here, elsewhere = "127.0.0.1:1", "192.0.2.1:1"
	strict, open := start(t, Options{Regions: []string{"a"}}), start(t, Options{Regions: []string{"a"}, RemoteOperators: true})
	for _, c := range []struct {
		name, from, host, origin string
		strict, open             bool
	}{
		{"local program", here, "localhost:8000", "", true, true},
		{"local console", here, "localhost:8000", "http://localhost:8000", true, true},
		{"program outside a container", elsewhere, "dynamodb:8000", "", false, true},
		{"console outside a container", elsewhere, "localhost:8000", "http://localhost:8000", false, true},
		{"page of another origin", here, "localhost:8000", "http://example.test", false, false},
		{"page after DNS rebinding", here, "example.test:8000", "http://example.test:8000", false, false},
	} {
		for method, path := range map[string]string{http.MethodPost: "/dev/heal", http.MethodGet: "/jobs"} {
			for f, admitted := range map[fixture]bool{strict: c.strict, open: c.open} {
				r, w := httptest.NewRequest(method, "http://"+c.host+path, nil), httptest.NewRecorder()
				if r.RemoteAddr = c.from; c.origin != "" {
					r.Header.Set("Origin", c.origin)
				}
				if f.serveMain(w, r); w.Code != map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[admitted] {
					t.Errorf("%s, %s, remote operators %t: %d %s", c.name, path, f.o.RemoteOperators, w.Code, w.Body)
				}
			}
		}
	}
}

func TestIsolatedKeysHaveTheirOwnRegions(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a", "b"}, IsolateKeys: true, maxNodes: 6})
	f.create("one", "a")
	f.expectTable("two", "a", false)
	f.create("two", "a")
	f.call("three", "a", "ListTables", "{}", "the limit is 6 nodes")

	f.send("POST /dev/cut", `{"regions":["a"]}`, http.StatusBadRequest, "accessKeyId is required")
	f.post("cut", `{"regions":["a"],"accessKeyId":"one"}`)
	f.post("advance-time", `{"by":"1h","accessKeyId":"one"}`)
	for key, changed := range map[string]bool{"one": true, "two": false} {
		if s := f.send("GET /dev?accessKeyId="+key, "", http.StatusOK, ""); s.Links[0].Cut != changed || (s.TimeOffset != "0s") != changed {
			t.Errorf("the state of %s is %+v", key, s)
		}
	}

	f.post("reset", `{"accessKeyId":"one"}`)
	f.expectTable("two", "a", true)
	f.expectTable("three", "a", false)
	f.post("reset", "")
	f.expectTable("two", "a", false)
}

func TestIsolatedKeysOnDisk(t *testing.T) {
	t.Parallel()
	const key = "../one"
	o := Options{DefaultRegion: "a", IsolateKeys: true, Dir: t.TempDir()}
	f := start(t, o)
	f.create(key, "b")
	f.create("two", "a")
	f.expectTable(key, "a", false)
	f.call(key, "..", "ListTables", "{}", "invalid region")
	f.send("POST /dev/advance-time", `{"by":"1h","accessKeyId":"two"}`, http.StatusBadRequest, "needs --in-memory")
	f.send("POST /dev/cut", `{"regions":["a"],"accessKeyId":"two"}`, http.StatusBadRequest, "there are no links")
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	f = start(t, o)
	f.expectTable(key, "b", true)
	foreign := filepath.Join(o.Dir, isolatedDir, "mine")
	if err := os.Mkdir(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	f.post("reset", "")
	if _, err := os.Stat(foreign); err != nil {
		t.Errorf("the reset has removed a folder that it did not create: %v", err)
	}
	f.expectTable("two", "a", false) // it was on disk, but not running
}

func TestConcurrentResets(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a"}})
	var calls sync.WaitGroup
	for range 3 {
		calls.Go(func() { f.post("reset", "") })
		calls.Go(func() { f.call("any", "a", "ListTables", "{}", "{") }) // an interrupted one is answered too
	}
	calls.Wait()
	f.create("any", "a")
	if f.nodes != 1 {
		t.Errorf("%d nodes count against the limit", f.nodes)
	}
}
