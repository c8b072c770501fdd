package policy_test

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestPrincipals(t *testing.T) {
	anna := &policy.Principal{ARN: "arn:aws:iam::000000000000:user/anna"}
	for _, tc := range []struct {
		principal      string
		allows, denies bool
	}{
		{`"*"`, true, true},
		{`{"AWS": "*"}`, true, true},
		{`{"AWS": "arn:aws:iam::000000000000:user/anna"}`, true, true},
		{`{"AWS": ["arn:aws:iam::000000000000:user/otto", "arn:aws:iam::000000000000:user/anna"]}`, true, true},
		{`{"AWS": "arn:aws:iam::000000000000:user/otto"}`, false, false},
		{`{"AWS": "arn:aws:iam::000000000000:root"}`, false, true},
		{`{"AWS": "000000000000"}`, false, true},
		{`{"AWS": "111122223333"}`, false, false},
		{`{"AWS": "arn:aws:iam::111122223333:root"}`, false, false},
		{`{"AWS": "arn:aws:iam::111122223333:user/anna"}`, false, false},
	} {
		for effect, applies := range map[string]bool{"Allow": tc.allows, "Deny": tc.denies} {
			d, err := policy.ParseResource([]byte(`{"Statement": {"Effect": "` + effect + `", "Principal": ` + tc.principal + `, "Action": "*", "Resource": "*"}}`))
			if err != nil {
				t.Fatal(err)
			}
			got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Caller: anna})
			if err != nil || (got != policy.Unmentioned) != applies {
				t.Errorf("%s %s: %v, %v", effect, tc.principal, got, err)
			}
		}
	}
}

func TestRefusedPrincipals(t *testing.T) {
	for principal, want := range map[string]string{
		``:                                "Principal is required",
		`"Principal": "anna", `:           `"anna"`,
		`"Principal": {"AWS": "anna"}, `:  `"anna"`,
		`"Principal": {"Service": "*"}, `: "Principal.Service",
		`"Principal": {"AWS": "arn:aws:iam::000000000000:user/*"}, `: "user/*",
		`"Principal": {}, `:          "at least one principal",
		`"Principal": {"AWS": []}, `: "at least one principal",
		`"NotPrincipal": "*", `:      "NotPrincipal",
	} {
		_, err := policy.ParseResource([]byte(`{"Statement": {` + principal + `"Effect": "Allow", "Action": "*", "Resource": "*"}}`))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", principal, err)
		}
	}
}
