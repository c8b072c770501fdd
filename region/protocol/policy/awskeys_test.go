package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const allowAll = `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}`

func worksAtVersion12(d *policy.Document) bool {
	version, _ := d.RequiredVersion()
	return version == 0
}

func TestConditionsOfOtherServices(t *testing.T) {
	for _, tc := range []struct {
		elements, key string
		accepted      bool
	}{
		{`"Action": "iam:PassRole"`, "iam:PassedToService", true},
		{`"Action": "iam:*"`, "iam:PassedToServise", false},
		{`"Action": ["kms:GenerateDataKey", "ec2:*"]`, "kms:ViaService", true},
		{`"Action": "dax:GetItem"`, "dax:EnclosingOperation", true},
		{`"Action": "iam:PassRole"`, "aws:SourceVcp", false},
		{`"Action": "iam:PassRole"`, "dynamodb:LeadingKey", false},
		{`"Action": "iam:PassRole"`, "PassedToService", false},
		{`"Action": ["iam:PassRole", "dynamodb:DeleteTable"]`, "ec2:InstanceType", false},
		{`"Action": "kms:*"`, "kms:ViaServise", false},
		{`"Action": "*"`, "ec2:InstanceType", false},
		{`"Action": "dynamo*:*Table"`, "ec2:InstanceType", false},
		{`"Action": "roundtable:OfALaterRelease"`, "ec2:InstanceType", false},
		{`"NotAction": "iam:PassRole"`, "ec2:InstanceType", false},
	} {
		for effect, findings := range map[string]int{"Allow": 0, "Deny": 1} {
			d, err := policy.Parse(fmt.Appendf(nil, `{"Statement": [%s, {"Effect": %q, %s, "Resource": "*", "Condition": {"StringNotLike": {%q: "x"}}}]}`,
				allowAll, effect, tc.elements, tc.key))
			if !tc.accepted {
				if !strings.Contains(fmt.Sprint(err), tc.key+`" is not known`) {
					t.Errorf("%s of %s with %s: %v", effect, tc.elements, tc.key, err)
				}
				continue
			}
			if err != nil {
				t.Fatalf("%s of %s with %s: %v", effect, tc.elements, tc.key, err)
			}
			for action, want := range map[string]policy.Decision{"dynamodb:GetItem": policy.Allowed, "kms:DescribeKey": policy.Unmentioned} {
				if got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: action, Resource: orders}); got != want || err != nil {
					t.Errorf("%s of %s: %s gets %v, %v", effect, tc.elements, action, got, err)
				}
			}
			if got := d.Lint(policy.Scope{Account: "000000000000"}); len(got) != findings || !worksAtVersion12(d) {
				t.Errorf("%s of %s: findings %v; works at version 12: %t", effect, tc.elements, got, worksAtVersion12(d))
			}
		}
	}
}

func TestOtherGlobalKeys(t *testing.T) {
	user := &policy.Principal{ARN: "arn:aws:iam::000000000000:user/anna", User: "anna"}
	role := &policy.Principal{ARN: "arn:aws:sts::000000000000:assumed-role/staff/s", Role: "arn:aws:iam::000000000000:role/staff"}
	for _, tc := range []struct {
		condition        string
		ofUser, ofRole   bool
		neverMatchesHere bool
	}{
		{`"StringEquals": {"aws:SourceVpce": "vpce-1"}`, false, false, true},
		{`"StringNotEquals": {"aws:SourceVpce": "vpce-1"}`, true, true, false},
		{`"Bool": {"aws:MultiFactorAuthPresent": false}`, false, true, false},
		{`"Bool": {"aws:MultiFactorAuthPresent": true}`, false, false, true},
		{`"BoolIfExists": {"aws:MultiFactorAuthPresent": false}`, true, true, false},
		{`"Null": {"AWS:PrincipalOrgID": true}`, true, true, false},
		{`"ForAllValues:StringEquals": {"aws:CalledVia": "x"}`, true, true, false},
		{`"ForAnyValue:StringEquals": {"aws:CalledVia": "x"}`, false, false, true},
		{`"DateLessThan": {"aws:TokenIssueTime": "2030-01-01T00:00:00Z"}`, false, true, false},
		{`"NumericLessThan": {"aws:TokenIssueTime": 1893456000}`, false, true, false},
		{`"NumericGreaterThan": {"aws:TokenIssueTime": 1893456000}`, false, false, false},
		{`"StringEquals": {"aws:SourceIp": "${aws:VpcSourceIp, '10.0.0.1'}"}`, true, true, false},
		{`"StringNotLike": {"aws:userid": "*:s"}`, true, false, false},
		{`"NotIpAddress": {"aws:SourceIp": "192.0.2.0/24"}, "Bool": {"aws:ViaAWSService": false}`, true, true, false},
		{`"Bool": {"aws:PrincipalIsAWSService": true}`, false, false, true},
		{`"StringEquals": {"aws:PrincipalType": "User"}`, true, false, false},
		{`"StringEquals": {"aws:PrincipalType": "AssumedRole"}`, false, true, false},
		{`"StringEquals": {"aws:PrincipalType": "Account"}`, false, false, true},
		{`"StringEquals": {"aws:ResourceAccount": "000000000000"}`, true, true, false},
		{`"StringNotEquals": {"aws:ResourceAccount": "000000000000"}`, false, false, false},
	} {
		d := read(t, `[`+allowAll+`, {"Effect": "Deny", "Action": "dynamodb:*", "Resource": "*", "Condition": {`+tc.condition+`}}]`)
		for caller, denied := range map[*policy.Principal]bool{user: tc.ofUser, role: tc.ofRole} {
			r := &policy.Request{Action: "dynamodb:GetItem", Resource: orders, Caller: caller, Values: about{"aws:sourceip": {"10.0.0.1"}}.values}
			if got, err := policy.Decide([]*policy.Document{d}, r); (got == policy.Denied) != denied || err != nil {
				t.Errorf("%s: %s gets %v, %v", tc.condition, caller.ARN, got, err)
			}
		}
		if got := d.Lint(policy.Scope{Account: "000000000000"}); (len(got) > 0) != tc.neverMatchesHere || !worksAtVersion12(d) {
			t.Errorf("%s: findings %v; works at version 12: %t", tc.condition, got, worksAtVersion12(d))
		}
	}
}
