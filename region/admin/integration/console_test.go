package integration

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin/advise"
	"github.com/roundtabledb/roundtable/region/process"
)

const consoleUsers = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}]},
	"viewer": {"AccessKeys": [{"AccessKeyId": "viewer", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": {"Effect": "Allow", "Action": ["dynamodb:DescribeTable", "roundtable:GetAdvice"], "Resource": "*"}}]},
	"tenant": {"AccessKeys": [{"AccessKeyId": "tenant", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "dynamodb:GetItem", "Resource": "*"}]}]},
	"owner": {"AccessKeys": [{"AccessKeyId": "owner", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": [{"Effect": "Allow", "Action": "roundtable:*", "Resource": "*"}, {"Effect": "Allow", "Action": "dynamodb:GetItem",
			"Resource": "*", "Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "mine"}}}]}]},
	"resident": {"AccessKeys": [{"AccessKeyId": "resident", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:us:*:*"}]}]},
	"operator": {"AccessKeys": [{"AccessKeyId": "operator", "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": {"Effect": "Allow", "Action": "roundtable:*", "Resource": "*"}}]}}}`

// consoleCall is a request of a browser on the node's machine, and what it expects.
type consoleCall struct {
	// node is "eu" by default, and region, for which the request is signed, the node's.
	node, region, key string
	// path is for an operator route: GET, or POST with a body. Otherwise body is sent to the API, with an operation unless it is for STS.
	path, operation, body string
	// command omits the console's header.
	command bool
	status  int
	text    string
}

func (c consoleCall) run(t *testing.T, d *processtest.Deployment) []byte {
	t.Helper()
	n := d.At(cmp.Or(c.node, "eu"))
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.OperationsURL+cmp.Or(c.path, "/console/api"), strings.NewReader(c.body))
	must.Succeed(t, err)
	r.Host = "localhost"
	service := "roundtable"
	switch {
	case c.path != "":
		if c.body == "" {
			r.Method = http.MethodGet
		}
	case c.operation != "":
		service = "dynamodb"
		r.Header.Set("Content-Type", "application/x-amz-json-1.0")
		r.Header.Set("X-Amz-Target", "DynamoDB_20120810."+c.operation)
	default:
		service = "sts"
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if c.key != "" {
		key := aws.Credentials{AccessKeyID: c.key, SecretAccessKey: "secret"}
		must.Succeed(t, v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256([]byte(c.body))), service, cmp.Or(c.region, n.Region), time.Now()))
	}
	if !c.command {
		r.Header.Set("Roundtable-Client", "console")
		r.Header.Set("Origin", "http://localhost")
	}
	response, err := d.HTTP.Do(r)
	must.Succeed(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must.Succeed(t, err)
	if response.StatusCode != c.status || !strings.Contains(string(body), c.text) || response.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Fatalf("%+v: %d %v %s", c, response.StatusCode, response.Header, body)
	}
	return body
}

func TestConsoleWithSignedInUsers(t *testing.T) {
	credentials, auditLog := filepath.Join(t.TempDir(), "users.json"), filepath.Join(t.TempDir(), "audit.json")
	must.Succeed(t, os.WriteFile(credentials, []byte(consoleUsers), 0o600))
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: func(c *process.Config) {
		c.Credentials, c.Console, c.MetricHistory = credentials, true, true
		if c.Node.Region == "eu" {
			c.AuditLog = auditLog
		} else {
			c.ConsoleRouting = true
		}
	}}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		d.At("eu").AddReplicas("orders", "us")
		const orders = `{"TableName": "orders"}`
		const item = `{"key": {"pk": {"S": "private-key"}}}`
		for _, c := range []consoleCall{
			{path: "/console/config", status: 200, text: `"signIn":true,"regions":["eu","us"],"routing":false,"apiRefusal":""`},
			{key: "viewer", body: "Action=GetCallerIdentity&Version=2011-06-15", status: 200, text: "user/viewer"},
			{key: "viewer", operation: "DescribeTable", body: orders, status: 200, text: "ACTIVE"},
			{key: "viewer", operation: "DeleteTable", body: orders, status: 400, text: "AccessDeniedException"},
			{operation: "DescribeTable", body: orders, status: 400, text: "MissingAuthenticationToken"},

			{region: "us", key: "key", operation: "DeleteTable", body: orders, status: 400, text: "does not forward"},
			{node: "us", region: "eu", key: "key", operation: "DescribeTable", body: orders, status: 200, text: "arn:aws:dynamodb:eu:"},

			{path: "/partitions/orders", command: true, status: 200},
			{path: "/partitions/orders", status: 403, text: "sign in"},
			{path: "/partitions/orders", key: "viewer", status: 403, text: "roundtable:ListPartitions"},
			{path: "/partitions/orders", key: "key", status: 200},
			{path: "/hot-keys/orders?sample=1s", key: "tenant", status: 403},

			{path: "/conflicts/orders", command: true, status: 200},
			{path: "/conflicts/orders?region=us", key: "operator", status: 200},
			{path: "/conflicts/orders", key: "tenant", status: 403, text: "dynamodb:GetItem"},
			{path: "/conflicts/orders", key: "owner", status: 403, text: "may show any item"},
			{path: "/conflicts/orders", key: "resident", status: 200},
			{path: "/conflicts/orders?region=us", key: "resident", status: 403, text: "arn:aws:dynamodb:us:"},
			{path: "/outage/orders", key: "viewer", status: 403, text: "roundtable:ReadConflicts"},
			{path: "/outage/orders/writes?source=us&since=1h&until=0s", key: "operator", status: 200},
			{path: "/outage/orders/writes?source=us&since=1h&until=0s", key: "tenant", status: 403, text: "dynamodb:GetItem"},
			{path: "/outage/orders/writes?source=us&since=1h&until=0s", key: "owner", status: 403, text: "may show any item"},
			{path: "/attributes/orders", body: item, key: "key", status: 200, text: `"exists":false`},
			{path: "/attributes/orders", body: item, key: "viewer", status: 403, text: "roundtable:ReadConflicts"},
			{path: "/attributes/orders", body: item, key: "operator", status: 403, text: "dynamodb:GetItem"},
			{path: "/attributes/orders", body: item, key: "tenant", status: 403, text: "dynamodb:GetItem"},
			{path: "/attributes/orders", body: item, key: "owner", status: 403, text: "may show any item"},
			{path: "/attributes/orders", body: `{"key": 1}`, key: "key", status: 400, text: "the body must be"},
			{path: "/attributes/orders", body: `{"key": {}}`, key: "key", status: 400},
			{path: "/attributes/absent", body: item, key: "key", status: 400, text: "not found"},

			{path: "/advice/orders", key: "operator", status: 403, text: "dynamodb:DescribeTable"},
			{path: "/advice/absent", key: "key", status: 400, text: "not found"},
			{path: "/advice/orders?since=15d", key: "key", status: 400, text: "invalid since"},
			{path: "/advice/orders?sample=1m", key: "key", status: 400, text: "sample must"},
		} {
			c.run(t, d)
		}
		checkAdvice(t, d)
	})
	events, err := os.ReadFile(auditLog)
	must.Succeed(t, err)
	if strings.Contains(string(events), "private-key") {
		t.Errorf("the audit log has an item's key:\n%s", events)
	}
	for _, operation := range []string{"DeleteTable", "GET /partitions/orders", "GET /hot-keys/orders", "GET /outage/orders", "GetMetricData"} {
		if !regexp.MustCompile(`user/viewer".*"source":"127.0.0.1".*"operation":"` + operation + `".*"outcome":"(Forbidden|AccessDeniedException)"`).Match(events) {
			t.Errorf("the denial of %s is not in the audit log:\n%s", operation, events)
		}
	}
}

func checkAdvice(t *testing.T, d *processtest.Deployment) {
	allowed := map[string]advise.Status{"key-skew": advise.InsufficientData, "scan-filter": advise.NotApplicable, "pitr": advise.Finding}
	for c, want := range map[consoleCall]map[string]advise.Status{
		{key: "key"}:    allowed,
		{command: true}: allowed,
		{key: "viewer"}: {"key-skew": advise.Denied, "scan-filter": advise.Denied, "pitr": advise.Denied},
		{key: "tenant"}: {"key-skew": advise.Denied, "pitr": advise.Finding},
	} {
		c.path, c.status = "/advice/orders?sample=1s&since=1h", 200
		var report advise.Report
		must.Succeed(t, json.Unmarshal(c.run(t, d), &report))
		got := map[string]advise.Result{}
		for _, r := range report.Checks {
			got[r.Check] = r
		}
		for check, status := range want {
			if got[check].Status != status {
				t.Errorf("key %q: %s is %+v, want %s", c.key, check, got[check], status)
			}
		}
	}
}

func TestConsoleWithAnyCredentials(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: func(c *process.Config) { c.Console = c.Node.Region == "eu" }}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		for _, c := range []consoleCall{
			{path: "/console/config", status: 200, text: `"signIn":false`},
			{path: "/jobs", status: 200},
			{key: "any", operation: "ListTables", body: "{}", status: 200},
			{key: "any", region: "us", operation: "ListTables", body: "{}", status: 400, text: "does not forward"},
			{node: "us", path: "/console/", status: 404},
			{node: "us", key: "any", operation: "ListTables", body: "{}", status: 404},
		} {
			c.run(t, d)
		}
	})
}
