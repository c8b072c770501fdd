//go:build unix

package roundtabletest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoad(t *testing.T) {
	template := filepath.Join(t.TempDir(), "template.yaml")
	if err := os.WriteFile(template, []byte("Resources: {orders: {Type: AWS::Serverless::SimpleTable}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	d := StartWith(t, Options{Load: []string{template}})
	mustCall(t, d, us, "DeleteTable", object{"TableName": "orders"})
	d.Reset()
	if tables := mustCall(t, d, us, "ListTables", object{}); !strings.Contains(tables, "orders") {
		t.Errorf("after a reset, the tables are %s", tables)
	}
}
