// Package integration tests member accounts on whole deployments.
package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

type caller = processtest.Caller

var operator = processtest.Operator

// withTeams runs a test in the region eu, with two member accounts.
func withTeams(t *testing.T, o processtest.Options, test func(t *testing.T, d *processtest.Deployment, shop, bank caller)) {
	t.Parallel()
	accounts := processtest.WithAccounts(t)
	o.Configure = func(c *process.Config) { accounts(c); c.MetricHistory = true }
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		test(t, d, d.At("eu").CreateAccount("shop"), d.At("eu").CreateAccount("bank"))
	})
}

// expect sends a request, and returns a response that has all the wanted texts.
func expect(t *testing.T, n *processtest.Node, c caller, target, body string, want ...string) string {
	t.Helper()
	status, text := n.Call(c, target, body)
	if len(want) == 0 && status != 200 {
		t.Fatalf("%s %s in account %s: %s", target, body, c.Account, text)
	}
	contains(t, text, want...)
	return text
}

func contains(t *testing.T, got any, want ...string) {
	t.Helper()
	for _, w := range want {
		if text := fmt.Sprint(got); !strings.Contains(text, w) {
			t.Errorf("got %s, want %s in it", text, w)
		}
	}
}

func tableARN(c caller, table string) string { return arn.Table("eu", c.Account, table) }

func item(text string) processtest.Item {
	return processtest.Item{"pk": processtest.S("a"), "owner": processtest.S(text)}
}

func get(table string) string {
	return `{"TableName": "` + table + `", "Key": {"pk": {"S": "a"}}, "ConsistentRead": true}`
}

func document(statements ...string) *string {
	return new(`{"Version": "2012-10-17", "Statement": [` + strings.Join(statements, ",") + `]}`)
}

// newUser creates a user in an administrator's account, with some statements as its policy.
func newUser(t *testing.T, n *processtest.Node, admin caller, name string, statements ...string) caller {
	t.Helper()
	c := iam.NewFromConfig(n.Config(admin))
	_, err := c.CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name})
	must.Succeed(t, err)
	if len(statements) > 0 {
		_, err = c.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: &name, PolicyName: new("own"), PolicyDocument: document(statements...)})
		must.Succeed(t, err)
	}
	key := must.Get(c.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &name})).AccessKey
	return caller{Account: admin.Account, Key: *key.AccessKeyId, Secret: *key.SecretAccessKey}
}

func assume(t *testing.T, n *processtest.Node, c caller, account, role string) (caller, error) {
	out, err := sts.NewFromConfig(n.Config(c)).AssumeRole(t.Context(), &sts.AssumeRoleInput{RoleArn: new(arn.IAM(account, "role/"+role)), RoleSessionName: new("test")})
	if err != nil {
		return caller{}, err
	}
	return caller{Account: account, Key: *out.Credentials.AccessKeyId, Secret: *out.Credentials.SecretAccessKey, Token: *out.Credentials.SessionToken}, nil
}
