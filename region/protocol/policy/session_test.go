package policy_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestSessionPolicyOnlyRestricts(t *testing.T) {
	d, err := policy.ParseSession([]byte(`{"Statement": [
		{"Effect": "Allow", "Action": "dynamodb:Query", "Resource": "*"}, {"Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		action   string
		denyOnly bool
		want     policy.Decision
	}{
		{"dynamodb:Query", false, policy.Unmentioned},
		{"sts:AssumeRole", false, policy.Denied},
		{"dynamodb:UpdateTable", true, policy.Unmentioned},
		{"dynamodb:Scan", true, policy.Denied},
	} {
		if got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: tc.action, DenyOnly: tc.denyOnly}); got != tc.want || err != nil {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
	}
}
