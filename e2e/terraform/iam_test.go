package terraform_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

const adminFile = `{"Users": {"admin": {
	"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
	"Policies": [{"Statement": [{"Effect": "Allow", "Action": "iam:*", "Resource": "*"}]}]}}}`

// testIAM manages users, keys, roles and policies in eu, and uses the keys in both regions. Clients may sign
// IAM requests for us-east-1 whatever their region is.
func testIAM(t *testing.T) {
	harness.SoakOnly(t)
	file := filepath.Join(t.TempDir(), "credentials.json")
	check(t, os.WriteFile(file, []byte(adminFile), 0o600))
	nodes := harness.Start(t, local.Options{Regions: 2, Nodes: 1, Credentials: file}).Nodes()
	for _, n := range nodes {
		check(t, harness.Run(t, "iam enable", "iam", "enable", "--store", "shop", "--yes", "--endpoint", n.Operations).Wait(t.Context()))
	}
	w := newWorkspace(t, nodes[1].Endpoint(), example+"/provider.tf", "testdata/iam.tf")
	w.env = append(w.env, "TF_VAR_region="+nodes[1].Region)
	// There are no tables, so a request that is allowed does not find one.
	const allowed, denied, revoked = "ResourceNotFoundException", "AccessDeniedException", "UnrecognizedClientException"
	const put, remove = `{"TableName":"orders","Item":{"id":{"S":"1"}}}`, `{"TableName":"orders","Key":{"id":{"S":"1"}}}`

	w.apply("12 added, 0 changed, 0 destroyed")
	stable, rotated := withKey(t, nodes, w.output("stable")), withKey(t, nodes, w.output("rotated"))
	rotated("ListTables", "{}", "TableNames")
	stable("DescribeTable", named("private"), allowed)
	stable("DescribeTable", named("secret"), denied)
	stable("PutItem", put, allowed)
	stable("DeleteItem", remove, denied)
	w.wantEmptyPlan()

	w.write("terraform.tfvars", "changed = true")
	w.apply("0 added, 7 changed, 0 destroyed")
	rotated("ListTables", "{}", revoked)
	stable("DescribeTable", named("private"), denied)
	stable("DescribeTable", named("secret"), allowed)
	stable("PutItem", put, denied)
	stable("DeleteItem", remove, allowed)
	w.wantEmptyPlan()

	unmanaged := withKey(t, nodes, addUnmanagedKey(t, nodes[1], "purchases"))
	unmanaged("ListTables", "{}", denied)
	w.run("destroy", "-auto-approve")
	stable("ListTables", "{}", revoked)
	unmanaged("ListTables", "{}", revoked)
}

// addUnmanagedKey gives a user a key that is not in the state, so that only force_destroy can delete the user.
func addUnmanagedKey(t *testing.T, n *local.Node, user string) string {
	client := iam.New(iam.Options{
		Region: n.Region, BaseEndpoint: aws.String(n.Endpoint()), Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
	out, err := client.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &user})
	check(t, err)
	return *out.AccessKey.AccessKeyId + " " + *out.AccessKey.SecretAccessKey
}

// withKey returns a function that waits for a text in every node's response. The key is an ID and a secret.
func withKey(t *testing.T, nodes []*local.Node, key string) func(operation, body, text string) {
	id, secret, _ := strings.Cut(key, " ")
	d := &deployment{endpoints: map[string]*dynamo.Endpoint{}}
	for _, n := range nodes {
		d.endpoints[n.Region] = &dynamo.Endpoint{
			URL: n.Endpoint(), Region: n.Region, Client: &http.Client{Transport: &http.Transport{}},
			Credentials: aws.Credentials{AccessKeyID: id, SecretAccessKey: secret},
		}
	}
	return func(operation, body, text string) {
		t.Helper()
		for region := range d.endpoints {
			d.want(t, region, operation, body, text)
		}
	}
}
