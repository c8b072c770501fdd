package clients

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

const iamAdminFile = `{"SessionKeys": ["a session key that only this test uses"], "Users": {"admin": {
	"AccessKeys": [{"AccessKeyId": "any", "SecretAccessKey": "any"}],
	"Policies": [{"Statement": [{"Effect": "Allow", "Action": "iam:*", "Resource": "*"}]}]}}}`

// TestIAM creates and revokes keys on a node that checks them. It is not in us-east-1, for which
// clients may sign IAM requests whatever their region is.
func TestIAM(t *testing.T) {
	harness.SoakOnly(t)
	credentials := filepath.Join(t.TempDir(), "credentials.json")
	must(t, os.WriteFile(credentials, []byte(iamAdminFile), 0o600))
	n := harness.Start(t, local.Options{Regions: 2, Nodes: 1, Credentials: credentials}).Nodes()[1]
	must(t, harness.Run(t, "iam enable", "iam", "enable", "--yes", "--endpoint", n.Operations).Wait(t.Context()))
	env := []string{"AWS_REGION=" + n.Region, "AWS_DEFAULT_REGION=" + n.Region}
	t.Run("aws cli", func(t *testing.T) {
		needs(t, "the AWS CLI", "aws", "--version")
		program(t, env, "sh", "-e", "testdata/cli_iam.sh", n.Endpoint())
	})
	t.Run("boto3", func(t *testing.T) {
		needs(t, "boto3", "python3", "-c", "import boto3")
		program(t, env, "python3", "testdata/boto3_iam.py", n.Endpoint())
	})
}
