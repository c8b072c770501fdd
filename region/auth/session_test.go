package auth_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const rolesFile = `{
  "Users": {"anna": {"AccessKeys": [{"AccessKeyId": "AKIDANNA", "SecretAccessKey": "one"}]}},
  "Roles": {"reader": {
    "AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sts:AssumeRole"}},
    "Tags": {"Team": "shop"}
  }},
  "SessionKeys": ["the first of all keys, long enough"]
}`

// TestSessions: a session is good until its time, on every node that has one of the keys and
// the role.
func TestSessions(t *testing.T) {
	now := time.Now()
	verifier := func(text string) *auth.Verifier {
		name := filepath.Join(t.TempDir(), "users")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return newVerifier(t, auth.Options{File: name, Region: "eu-1", Now: func() time.Time { return now }})
	}
	key, err := verifier(rolesFile).Begin(new(policy.Principal), "", "reader", "lunch", "", now.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	renewed := strings.Replace(rolesFile, `["the first`, `["the second of all keys, long enough", "the first`, 1)
	for name, tc := range map[string]struct {
		file        string
		after       time.Duration
		want, about string
	}{
		"another node":      {file: rolesFile},
		"a new key besides": {file: renewed},
		"another key":       {file: strings.ReplaceAll(rolesFile, "the first", "the other"), want: "UnrecognizedClientException"},
		"no such role":      {file: strings.ReplaceAll(rolesFile, `"reader"`, `"writer"`), want: "UnrecognizedClientException"},
		"keys only":         {file: file, want: "UnrecognizedClientException"},
		"too late":          {file: rolesFile, after: time.Hour, want: "ExpiredTokenException", about: "The security token included in the request is expired"},
	} {
		now = time.Now().Add(tc.after)
		v := verifier(tc.file)
		c := newCall()
		c.at = now
		c.credentials = aws.Credentials{AccessKeyID: key.ID, SecretAccessKey: key.Secret, SessionToken: key.SessionToken}
		p, err := v.Verify(c.signed(t), []byte(c.body))
		t.Run(name, func(t *testing.T) { expect(t, err, tc.want, tc.about) })
		if tc.want == "" && (p.ARN != "arn:aws:sts::000000000000:assumed-role/reader/lunch" || p.Role != "arn:aws:iam::000000000000:role/reader" || p.User != "" || p.Tags["team"] != "shop") {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestRolesThatAreWrong(t *testing.T) {
	for _, tc := range []struct{ old, new, want string }{
		{`"SessionKeys": ["the first of all keys, long enough"]`, `"SessionKeys": []`, "SessionKeys"},
		{"the first of all keys, long enough", "short", "32 characters"},
		{`"Tags": {"Team": "shop"}`, `"MaxSessionDuration": 60`, `role "reader": MaxSessionDuration`},
		{`"Principal": "*", `, ``, "Principal is required"},
		{`"Principal": "*", `, `"Principal": "*", "Resource": "*", `, "cannot have a Resource"},
		{`"AssumeRolePolicyDocument"`, `"Trust"`, "Roles.reader.Trust"},
		{`"Roles"`, `"OpenIDConnectProviders": {"issuer": {}}, "Roles"`, `provider "issuer": the name must be the issuer URL`},
		{`"Roles"`, `"OpenIDConnectProviders": {"https://issuer": {"JWKS": "x"}}, "Roles"`, "ClientIDList"},
		{`"Roles"`, `"OpenIDConnectProviders": {"https://issuer": {"ClientIDList": ["x"]}}, "Roles"`, "JWKS"},
		{`"Roles"`, `"OpenIDConnectProviders": {"https://issuer": {"ClientIDList": ["x"], "JWKS": "/no/such/file"}}, "Roles"`, "/no/such/file"},
		{`"Roles"`, `"OpenIDConnectProviders": {"https://issuer": {"ClientIDList": ["x"], "JWKS": {"keys": []}}}, "Roles"`, "no public key"},
	} {
		text := strings.Replace(rolesFile, tc.old, tc.new, 1)
		if _, _, err := auth.ParseKeys([]byte(text)); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v; want %s", tc.new, err, tc.want)
		}
	}
}
