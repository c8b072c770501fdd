package auth_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const denyFromAWS = `{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"},
  {"Effect": "Deny", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:111122223333:table/t"}]}`

const fileFromAWS = `{
  "Users": {"anna": {"AccessKeys": [{"AccessKeyId": "AKIDANNA", "SecretAccessKey": "one"}], "Policies": [` + denyFromAWS + `]}},
  "Policies": {"shared": ` + denyFromAWS + `},
  "Roles": {"reader": {
    "AssumeRolePolicyDocument": {"Statement": {"Effect": "Deny", "Principal": {"AWS": "111122223333"}, "Action": "sts:AssumeRole"}},
    "Policies": ["shared"]
  }},
  "SessionKeys": ["the first of all keys, long enough"]
}`

func TestAccount(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	must.Succeed(t, os.WriteFile(file, []byte(fileFromAWS), 0o600))
	until := time.Now().Add(time.Hour)

	other := newVerifier(t, auth.Options{File: file})
	if got := other.WeakenedPolicies(); len(got) != 3 || !strings.HasPrefix(got[0].Error(), "Policies.shared: statement 2 denies") {
		t.Errorf("weakened policies = %v, want all three", got)
	}
	_, err := other.Begin(new(policy.Principal), "", "reader", "lunch", denyFromAWS, until)
	if err == nil || !strings.Contains(err.Error(), "weaker than it reads") {
		t.Errorf("a session policy for another account: %v", err)
	}

	for _, o := range []auth.Options{{Account: "111122223333"}, {Account: "000000000042", AccountAliases: []string{"111122223333"}}} {
		o.File = file
		v := newVerifier(t, o)
		if got := v.WeakenedPolicies(); len(got) > 0 {
			t.Errorf("%s: weakened policies = %v", o.Account, got)
		}
		key, err := v.Begin(new(policy.Principal), "", "reader", "lunch", denyFromAWS, until)
		must.Succeed(t, err)
		p := key.Principal
		if p.ARN != "arn:aws:sts::"+o.Account+":assumed-role/reader/lunch" || p.Role != "arn:aws:iam::"+o.Account+":role/reader" {
			t.Errorf("%s: principal = %+v", o.Account, p)
		}
		read := policy.Request{Action: "dynamodb:GetItem", Resource: "arn:aws:dynamodb:eu-1:" + o.Account + ":table/t", Caller: p}
		assume := policy.Request{Action: "sts:AssumeRole", Resource: p.Role, Caller: p}
		for d, r := range map[*policy.Document]*policy.Request{p.Policies[0]: &read, p.Policies[1]: &read, v.Role("", "reader").Trust: &assume} {
			if got, err := policy.Decide([]*policy.Document{d}, r); got != policy.Denied || err != nil {
				t.Errorf("%s: decision on %s = %d, %v, want a denial", o.Account, r.Action, got, err)
			}
		}
	}
}
