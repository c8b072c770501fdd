package main

import (
	"os"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestOnlyEnforcedCapacityIsPaced(t *testing.T) {
	t.Chdir(t.TempDir())
	writeProject(t, "Table", "", "", `{"id":"a"}`)
	must.Succeed(t, os.WriteFile("items.json", []byte(`{"id":"b"}`), 0o600))
	d := startLoaded(t, "--in-memory", "--throttling=enforce")
	defer d.stop()
	for table, tags := range map[string]string{"strict": `[]`, "nominal": `[{"Key":"roundtable:throttling","Value":"off"}]`} {
		d.expect("k", "us-east-1", "CreateTable", `{"TableName":"`+table+`","Tags":`+tags+`,"KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],
			"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}],"ProvisionedThroughput":{"ReadCapacityUnits":80,"WriteCapacityUnits":40}}`, table)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "k")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "any")
	t.Setenv("AWS_REGION", "us-east-1")
	for _, c := range []struct{ args, want string }{
		{"import nominal items.json", ""},
		{"import strict items.json", "writing strict at up to 10 units/s"},
		{"export strict - --read-capacity 50%", "reading strict at up to 40 units/s"},
		{"copy nominal --target-table strict --merge --write-capacity 7 --source " + d.url, "writing strict at up to 7 units/s"},
		{"compare nominal --target-table strict --read-capacity 90 --source " + d.url, "reading the source at up to 90 units/s"},
	} {
		_, stderr, err := runCommand(t, c.args+" --endpoint "+d.url)
		if err != nil || !strings.Contains(stderr, c.want) || strings.Contains(stderr, "expected time") != (c.want != "") {
			t.Errorf("%s: %v\n%s", c.args, err, stderr)
		}
	}
	if _, _, err := runCommand(t, "export strict - --read-capacity 0 --endpoint "+d.url); err == nil || !strings.Contains(err.Error(), "at least 1 unit") {
		t.Errorf("a limit of 0: %v", err)
	}
}
