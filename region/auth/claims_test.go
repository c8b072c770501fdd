package auth

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

// claimsVerifier has two roles that deny Scan to one subject of a provider that is not configured.
func claimsVerifier(t *testing.T, o Options) *Verifier {
	o.File = filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(o.File, []byte(`{
		"Users": {"anna": {"AccessKeys": [{"AccessKeyId": "anna", "SecretAccessKey": "secret"}]}},
		"Policies": {"p": {"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"},
			{"Sid": "NotEve", "Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*", "Condition": {"StringEquals": {"id.example:sub": "eve"}}}]}},
		"Roles": {
			"web": {"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sts:*"}}, "Policies": ["p"]},
			"staff": {"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sts:AssumeRole"}}, "Policies": ["p"]}},
		"SessionKeys": ["01234567890123456789012345678901"]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	v, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestUnmatchableStatementIsLogged(t *testing.T) {
	var log strings.Builder
	if err := claimsVerifier(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}).Reload(); err != nil {
		t.Fatal(err)
	}
	const want = `policy=Policies.p statement=NotEve reason="condition key id.example:sub has no value`
	if got := log.String(); strings.Count(got, want) != 2 || strings.Count(got, "never match") != 2 {
		t.Error(got)
	}
}

func TestSessionOfEarlierRelease(t *testing.T) {
	s := claimsVerifier(t, Options{}).state.Load()
	for _, tc := range []struct {
		role, action string
		want         policy.Decision
	}{
		{"web", "Scan", policy.Denied},
		{"web", "Query", policy.Allowed},
		{"staff", "Scan", policy.Allowed},
	} {
		sealed := s.seals[0].Seal(nil, nil, []byte(`{"r":"`+tc.role+`","n":"old","k":"key","s":"secret","e":2}`), nil)
		key, ok, err := view{state: s}.session("key", base64.StdEncoding.EncodeToString(sealed), func(time.Time) error { return nil })
		if !ok {
			t.Fatal(err)
		}
		r := policy.Request{Action: "dynamodb:" + tc.action, Caller: key.Principal, Values: func(string) ([]string, error) { return nil, nil }}
		if got, err := policy.Decide(key.Principal.Policies, &r); got != tc.want || err != nil {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
	}
}

func TestSessionPolicyCannotBeIgnoredByDroppingThePrefix(t *testing.T) {
	const text = `{"Statement": {"Effect": "Allow", "Action": "dynamodb:Query", "Resource": "*"}}`
	v := claimsVerifier(t, Options{})
	caller := &policy.Principal{Provider: "id.example", Subject: "anna"}
	for text, opens := range map[string]bool{"": true, text: false} {
		key, err := v.Begin(caller, "", "web", "s1", text, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		sealed, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(key.SessionToken, restrictedPrefix))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := v.state.Load().seals[0].Open(nil, nil, sealed, nil); (err == nil) != opens {
			t.Errorf("policy %q: %v", text, err)
		}
	}
}

func TestSessionPolicyWithServiceKeysNeedsClusterVersion13(t *testing.T) {
	const text = `{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Null": {"kms:ViaService": true}}}}`
	for version, accepted := range map[command.ClusterVersion]bool{command.V12: false, command.V13: true} {
		v := claimsVerifier(t, Options{ClusterVersion: func() command.ClusterVersion { return version }})
		_, err := v.Begin(new(policy.Principal), "", "staff", "s1", text, time.Now())
		if (err == nil) != accepted || err != nil && !strings.Contains(err.Error(), "requires cluster version 13. Upgrade all nodes of the region, and run roundtable upgrade finalize") {
			t.Errorf("version %d: %v", version, err)
		}
	}
}

func TestDenyByIssueTimeRevokesOlderSessions(t *testing.T) {
	issued := time.Date(2026, 3, 1, 12, 0, 0, 500e6, time.UTC)
	v := claimsVerifier(t, Options{Now: func() time.Time { return issued }, ClusterVersion: func() command.ClusterVersion { return command.V12 }})
	s := v.state.Load()
	key, err := v.Begin(new(policy.Principal), "", "staff", "s1", "", issued.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	withoutTime := func(duration time.Duration) string {
		text := fmt.Appendf(nil, `{"r":"staff","n":"old","k":%q,"s":"secret","e":%d,"o":{}}`, key.ID, issued.Add(duration).Unix())
		return base64.StdEncoding.EncodeToString(s.seals[0].Seal(nil, nil, text, nil))
	}
	for _, tc := range []struct {
		name, token string
		revokedAt   time.Duration
		want        policy.Decision
	}{
		{"older", key.SessionToken, time.Millisecond, policy.Denied},
		{"newer", key.SessionToken, 0, policy.Unmentioned},
		{"shortest of 1.0.0", withoutTime(shortestSession), time.Millisecond, policy.Denied},
		{"longest of 1.0.0", withoutTime(longestSession), time.Millisecond, policy.Denied},
		{"of 1.0.0, long after a revocation", withoutTime(time.Hour), -12 * time.Hour, policy.Unmentioned},
	} {
		opened, ok, err := view{state: s}.session(key.ID, tc.token, func(time.Time) error { return nil })
		if !ok {
			t.Fatal(tc.name, err)
		}
		d, err := policy.Parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Deny", "Action": "*", "Resource": "*",
			"Condition": {"DateLessThan": {"aws:TokenIssueTime": %q}}}}`, issued.Add(tc.revokedAt).Format(time.RFC3339Nano)))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: "dynamodb:Scan", Caller: opened.Principal}); got != tc.want || err != nil {
			t.Errorf("%s: %v, %v", tc.name, got, err)
		}
	}
	if strings.Contains(key.SessionToken, ".") {
		t.Error("the issue time gave the token a prefix, so release 1.0.0 might not open it")
	}
}
