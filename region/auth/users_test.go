package auth_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/auth"
)

const usersFile = `{
  "Users": {
    "orders": {
      "AccessKeys": [{"AccessKeyId": "AKIDORDERS", "SecretAccessKey": "one"}, {"AccessKeyId": "AKIDNEXT", "SecretAccessKey": "two"}],
      "Tags": {"Team": "shop"},
      "Policies": ["read", {"Statement": {"Effect": "Allow", "Action": "dynamodb:PutItem", "Resource": "*"}}]
    },
    "nobody": {"AccessKeys": [{"AccessKeyId": "AKIDNOBODY", "SecretAccessKey": "three"}]}
  },
  "Policies": {"read": {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*"}]}}
}`

func TestUsers(t *testing.T) {
	for name, text := range map[string]string{
		"plain":            usersFile,
		"mark":             "\ufeff\n" + usersFile,
		"UTF-16":           string(utf16Of(binary.LittleEndian, "\ufeff"+usersFile)),
		"lines of Windows": strings.ReplaceAll(usersFile, "\n", "\r\n"),
	} {
		keys, _, err := auth.ParseKeys([]byte(text))
		if err != nil || len(keys) != 3 {
			t.Errorf("%s: %v, %v", name, keys, err)
			continue
		}
		p := keys["AKIDNEXT"].Principal
		if p.ARN != "arn:aws:iam::000000000000:user/orders" || p.User != "orders" || p.Key != "AKIDNEXT" || p.Tags["team"] != "shop" || len(p.Policies) != 2 || p.Unlimited {
			t.Errorf("%s: %+v", name, p)
		}
		if p := keys["AKIDNOBODY"].Principal; len(p.Policies) != 0 || p.Unlimited {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

// The error for a typo names it.
func TestUsersThatAreWrong(t *testing.T) {
	for _, tc := range []struct{ old, new, want string }{
		{`"Users"`, `"users"`, "users"},
		{`"AccessKeys": [{"AccessKeyId": "AKIDN`, `"Keys": [{"AccessKeyId": "AKIDN`, "Users.nobody.Keys"},
		{`"SecretAccessKey": "two"`, `"Secret": "two"`, "Users.orders.AccessKeys.1.Secret"},
		{`"SecretAccessKey": "two"`, `"SecretAccessKey": ""`, `"orders": a key lacks`},
		{`AKIDNEXT`, `AKIDNOBODY`, `an AccessKeyId is already used by user "nobody"`},
		{`"Policies": ["read"`, `"Policies": ["write"`, `"write"`},
		{`"Policies": ["read"`, `"Policies": [null`, "Users.orders.Policies.0"},
		{`"Allow", "Action": "dynamodb:PutItem"`, `"Deny", "Action": "dynamodb:PutItems"`, `Users.orders.Policies.1: statement 1: unknown Action "dynamodb:PutItems"`},
		{`"Action": "dynamodb:GetItem"`, `"NotAction": "dynamodb:GetItems"`, `Policies.read: statement 1: unknown Action "dynamodb:GetItems"`},
		{`"nobody": {`, `"no body": {`, `"no body"`},
		{`"nobody": {`, `"orders": {`, "duplicate"},
		{`"Team": "shop"`, `"Team": "shop", "team": "x"`, "duplicate tag"},
		{`[{"AccessKeyId": "AKIDNOBODY", "SecretAccessKey": "three"}]`, `[]`, `"nobody": AccessKeys is required`},
		{usersFile, `{}`, "AccessKeys"},
		{usersFile, usersFile[:200], ""},
	} {
		text := strings.Replace(usersFile, tc.old, tc.new, 1)
		if keys, _, err := auth.ParseKeys([]byte(text)); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, %v; want %s", tc.new, keys, err, tc.want)
		}
	}
}

// A verifier identifies callers, and can switch to another file format when it reloads.
func TestVerifiedPrincipals(t *testing.T) {
	name := filepath.Join(t.TempDir(), "credentials")
	write := func(text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(file)
	v := newVerifier(t, auth.Options{File: name, Region: "eu-1"})
	c := newCall()
	p, err := v.Verify(c.signed(t), []byte(c.body))
	if err != nil || !p.Unlimited || p.ARN != "arn:aws:iam::000000000000:user/app" {
		t.Errorf("%+v, %v", p, err)
	}
	write(usersFile)
	if err := v.Reload(); err != nil {
		t.Fatal(err)
	}
	c.credentials = aws.Credentials{AccessKeyID: "AKIDORDERS", SecretAccessKey: "one"}
	if p, err = v.Verify(c.signed(t), []byte(c.body)); err != nil || p.User != "orders" {
		t.Errorf("%+v, %v", p, err)
	}
	write(usersFile[1:])
	if err := v.Reload(); err == nil {
		t.Error("half a file is taken")
	}
	if p, err = v.Verify(c.signed(t), []byte(c.body)); err != nil || p.User != "orders" {
		t.Errorf("the old keys are gone: %+v, %v", p, err)
	}
}
