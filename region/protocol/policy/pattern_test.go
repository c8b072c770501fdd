package policy_test

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestColonInANameNeverGrantsAccess(t *testing.T) {
	const user = "arn:aws:iam::000000000000:user/"
	for _, tc := range []struct {
		pattern, arn string
		// byParts is the match that grants access, and asText the one that takes it away.
		byParts, asText bool
	}{
		{"arn:aws:iam::*:user/dev/*", user + "dev/dora", true, true},
		{"arn:aws:iam::*:user/dev/*", user + "dev/a:b/dora", true, true},
		{"arn:aws:iam::*:user/dev/a:b/*", user + "dev/a:b/dora", true, true},
		{"arn:aws:iam::*:user/dev/*", user + "ops/otto", false, false},
		{"arn:aws:iam::*:user/dev/*", user + "ops/x:user/dev/otto", false, true},
		{"arn:aws:iam::*:role/*", user + "x:role/otto", false, true},
		{"arn:aws:iam:*:user/dev/*", user + "dev/dora", true, true},
		{"arn:aws:iam:*:user/dev/*", user + "ops/x:user/dev/otto", false, true},
		{"arn:*:dynamodb:*:*:table/*", user + ":dynamodb:::table/otto", false, true},
		{"arn:aws:iam::*", user + "a:b/dora", true, true},
		{"*", user + "a:b/dora", true, true},
		{"arn:aws:s3:*:*:mine/*", "arn:aws:s3:::other/:mine/a", false, true},
		{"arn:aws:dynamodb:*:*:table/orders/*", orders + "/stream/2026-01-31T12:00:00.000", true, true},
		{"arn:aws:dynamodb:*:*:table/orders/stream/*T12:00:00.000", orders + "/stream/2026-01-31T12:00:00.000", true, true},
		{"arn:aws:lambda:*:*:function:f:*", "arn:aws:lambda:eu-1:000000000000:function:f:live", true, true},
		{"arn:aws:lambda:*:*:function:x", "arn:aws:lambda:eu-1:000000000000:function:function:x", false, true},
	} {
		condition := func(operator string) string {
			return fmt.Sprintf(`"Resource": "*", "Condition": {%q: {"aws:PrincipalArn": %q}}`, operator, tc.pattern)
		}
		for elements, negated := range map[string]bool{
			fmt.Sprintf(`"Resource": %q`, tc.pattern): false, fmt.Sprintf(`"NotResource": %q`, tc.pattern): true,
			condition("ArnLike"): false, condition("ArnEquals"): false, condition("ForAnyValue:ArnLikeIfExists"): false,
			condition("ArnNotLike"): true, condition("ArnNotEquals"): true,
		} {
			allows, denies := tc.byParts, tc.asText
			if negated {
				allows, denies = !tc.asText, !tc.byParts
			}
			for effect, want := range map[string]bool{"Allow": allows, "Deny": denies} {
				d := read(t, fmt.Sprintf(`{"Effect": %q, "Action": "*", %s}`, effect, elements))
				got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Resource: tc.arn, Values: about{"aws:principalarn": {tc.arn}}.values})
				if applies := got != policy.Unmentioned; applies != want || err != nil {
					t.Errorf("%s with %s, for %s: applies: %t, %v", effect, elements, tc.arn, applies, err)
				}
			}
		}
	}
}

func TestColonInAPrefixGrantsNoOtherBucket(t *testing.T) {
	d := read(t, `{"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:*:*:mine/*"}`)
	for prefix, want := range map[string]policy.Decision{"mine/a:b/": policy.Allowed, "other/:mine/": policy.Unmentioned} {
		got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: "s3:GetObject", Resource: "arn:aws:s3:::" + prefix, Prefix: true})
		if got != want || err != nil {
			t.Errorf("%s: %v, %v", prefix, got, err)
		}
	}
}
