package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Clients that trust the CA work over HTTPS, with signature checks enabled. Other clients reject the node.
func TestClientsByTLS(t *testing.T) {
	harness.SoakOnly(t)
	needs(t, "the AWS CLI", "aws", "--version")
	needs(t, "boto3", "python3", "-c", "import boto3")
	dir := harness.Dir(t)
	keys := filepath.Join(dir, "credentials")
	must(t, os.WriteFile(keys, []byte("[app]\naws_access_key_id = APP\naws_secret_access_key = secret\n"), 0o600))
	ours, strange := harness.Certify(t, dir, "us-east-1", time.Hour), harness.Certify(t, t.TempDir(), "us-east-1", time.Hour)
	d := harness.Start(t, local.Options{Nodes: 1, Credentials: keys, Args: ours.Args()})
	endpoint := "https://" + d.Nodes()[0].API
	run := func(trusted harness.Certificate, command ...string) (string, error) {
		cmd := exec.CommandContext(within(t, time.Minute), command[0], command[1:]...)
		cmd.Env = append(os.Environ(), "AWS_CA_BUNDLE="+trusted.CA, "AWS_ACCESS_KEY_ID=APP", "AWS_SECRET_ACCESS_KEY=secret",
			"AWS_DEFAULT_REGION=us-east-1", "AWS_MAX_ATTEMPTS=1", "AWS_PAGER=", "AWS_CONFIG_FILE=/dev/null", "AWS_EC2_METADATA_DISABLED=true")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	// The item takes many records of TLS.
	const write = `
import sys, boto3
table = boto3.resource("dynamodb", endpoint_url=sys.argv[1]).create_table(TableName="notes", BillingMode="PAY_PER_REQUEST",
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}], AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}])
table.wait_until_exists(WaiterConfig={"Delay": 0.1, "MaxAttempts": 500})
table.put_item(Item={"id": "a", "text": "x" * 300000})
`
	if out, err := run(ours, "python3", "-c", write, endpoint); err != nil {
		t.Fatalf("boto3: %v\n%s", err, out)
	}
	read := []string{"aws", "dynamodb", "scan", "--endpoint-url", endpoint, "--table-name", "notes", "--consistent-read", "--output", "json"}
	if out, err := run(ours, read...); err != nil || !strings.Contains(out, strings.Repeat("x", 300_000)) {
		t.Errorf("the AWS CLI: %v\n%.1000s", err, out)
	}
	if out, err := run(strange, read...); err == nil || !strings.Contains(out, "CERTIFICATE_VERIFY_FAILED") {
		t.Errorf("the AWS CLI, which trusts another authority: %v\n%.1000s", err, out)
	}
}
