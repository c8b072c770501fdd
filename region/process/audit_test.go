package process_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
)

// A process writes its audit log to the configured path, also when the file was moved away, and shows
// whether it can.
func TestAuditLog(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	eu := startRegion(onLoopback(t, func(c *process.Config) { c.Node.ID, c.AuditLog = "a", name }, "eu"), "eu")
	list := func() {
		t.Helper()
		if _, err := eu.client.ListTables(t.Context(), &dynamodb.ListTablesInput{}); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(name)
		if err != nil || strings.Count(string(text), `"region":"eu","node":"a","source":"127.0.0.1","operation":"ListTables"`) != 1 {
			t.Errorf("%s, %v", text, err)
		}
	}
	list()
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	if err := eu.process.ReopenAudit(); err != nil {
		t.Fatal(err)
	}
	list()
	shows(t, eu, "roundtable_audit_lost_total 0")
}

func TestLostAuditEventsAreAProblem(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	name := filepath.Join(dir, "audit.json")
	eu := startRegion(onLoopback(t, func(c *process.Config) { c.Node.InMemory, c.Node.Dir, c.AuditLog = false, dir, name }, "eu"), "eu")
	isReported := func() bool {
		t.Helper()
		must.Get(eu.client.ListTables(t.Context(), &dynamodb.ListTablesInput{}))
		return strings.Contains(string(must.Get(json.Marshal(eu.process.Status(t.Context())))), `"audit_failing"`)
	}
	must.Succeed(t, os.Mkdir(name, 0o700))
	if !isReported() {
		t.Error("a lost event is not reported")
	}
	must.Succeed(t, os.Remove(name))
	if isReported() {
		t.Error("the problem stays after an event was written")
	}
}

func TestAuditLogThatCannotBe(t *testing.T) {
	_, err := onLoopback(t, func(c *process.Config) { c.AuditLog = filepath.Join(t.TempDir(), "none", "audit.json") }, "eu").Open("eu")
	if err == nil || !strings.Contains(err.Error(), "audit log") {
		t.Error(err)
	}
}

// The default log needs no data directory before the node has made one, and appears with its first event.
func TestDefaultAuditLog(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	name := filepath.Join(dir, "audit.json")
	eu := startRegion(onLoopback(t, func(c *process.Config) { c.Node.InMemory, c.Node.Dir, c.AuditLog = false, dir, name }, "eu"), "eu")
	if _, err := eu.client.ListTables(t.Context(), &dynamodb.ListTablesInput{}); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(name); err != nil || !strings.Contains(string(text), "ListTables") {
		t.Errorf("%s, %v", text, err)
	}
}
