package process_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
)

// TestAudit checks that table changes and denials are logged for every caller, and that item operations are not.
func TestAudit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	log, err := audit.Open(name, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	url := auditedDoor(t, users, log)
	createGames(t, userClient(t, url, "admin"))
	const api = "DynamoDB_20120810."
	get := `{"TableName": "games", "Key": {"pk": {"S": "anna"}, "sk": {"N": "1"}}}`
	callAs(t, url, "admin", api+"GetItem", get)
	callAs(t, url, "admin", api+"DescribeTable", `{"TableName": "none"}`)
	callAs(t, url, "nobody", api+"GetItem", get)
	callAs(t, url, "stranger", api+"GetItem", get)
	callAs(t, url, "nobody", api+"DeleteTable", `{"TableName": "games"}`)
	callAs(t, url, "stranger", api+"PutItem", `{"x": "`+strings.Repeat("x", 1<<20)+`"}`)

	arn := "arn:aws:dynamodb:" + apitest.Region + ":000000000000:table/"
	event := func(user, operation, resource, outcome string) audit.Event {
		e := audit.Event{Region: apitest.Region, AccessKey: user, Source: "127.0.0.1", Operation: operation, Resource: resource, Outcome: outcome}
		e.EventSource = "dynamodb.amazonaws.com"
		if user != "stranger" {
			e.Principal = "arn:aws:iam::000000000000:user/" + user
		}
		return e
	}
	want := []audit.Event{
		event("admin", "CreateTable", arn+"games", "success"),
		event("admin", "DescribeTable", arn+"none", "ResourceNotFoundException"),
		event("nobody", "GetItem", arn+"games", "AccessDeniedException"),
		event("stranger", "GetItem", "", "UnrecognizedClientException"),
		event("nobody", "DeleteTable", arn+"games", "AccessDeniedException"),
		event("stranger", "PutItem", "", "UnrecognizedClientException"), // its body was not read
	}
	got := events(t, name)
	for _, e := range got {
		if e.Time.IsZero() || len(e.Request) != 52 {
			t.Errorf("no time or request: %+v", e)
		}
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(audit.Event{}, "Time", "Request")); diff != "" {
		t.Error(diff)
	}
}

// events is what an audit log has.
func events(t *testing.T, name string) (all []audit.Event) {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var e audit.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		all = append(all, e)
	}
	return all
}

// TestAuditOfOperators checks that operators' actions and their denials are logged too.
func TestAuditOfOperators(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	log, err := audit.Open(name, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	store := apitest.New(t)
	here, _ := operated(t, process.ServerOptions{Options: admin.Options{Tables: store, Nodes: new(decommissions), Audit: log}, Store: store})
	for _, path := range []string{"/nodes/a/drain", "/nodes/c/keep"} {
		response, err := http.Post(here+path, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
	}
	if response, err := http.Get(here + "/healthz"); err != nil {
		t.Fatal(err)
	} else {
		_ = response.Body.Close()
	}
	want := []audit.Event{
		{Region: apitest.Region, Source: "127.0.0.1", Operation: "POST /nodes/a/drain", Resource: "arn:aws:roundtable:" + apitest.Region + ":000000000000:node/a", Outcome: "success"},
		{Region: apitest.Region, Source: "127.0.0.1", Operation: "POST /nodes/c/keep", Resource: "arn:aws:roundtable:" + apitest.Region + ":000000000000:node/c", Outcome: "Conflict"},
	}
	if diff := cmp.Diff(want, events(t, name), cmpopts.IgnoreFields(audit.Event{}, "Time")); diff != "" {
		t.Error(diff)
	}
}
