package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestKeysOfServicesThatAreServedInPart(t *testing.T) {
	caller := &policy.Principal{ARN: "arn:aws:iam::000000000000:user/anna", User: "anna"}
	for _, tc := range []struct {
		action, condition string
		allows, denies    bool
	}{
		{"kms:DescribeKey", `"StringLike": {"kms:ViaService": "dynamodb.*.amazonaws.com"}`, false, false},
		{"kms:DescribeKey", `"StringNotLike": {"kms:ViaService": "dynamodb.*.amazonaws.com"}`, true, true},
		{"kms:DescribeKey", `"Null": {"kms:EncryptionContext:aws:dynamodb:tableName": true}`, true, true},
		{"kms:DescribeKey", `"StringEquals": {"kms:CallerAccount": "000000000000"}`, true, true},
		{"kms:DescribeKey", `"StringNotEquals": {"kms:CallerAccount": "000000000000"}`, false, false},
		{"kms:DescribeKey", `"StringEquals": {"kms:KeyOrigin": "EXTERNAL"}`, false, true},
		{"s3:GetObject", `"StringEquals": {"s3:ExistingObjectTag/Class": "secret"}`, false, true},
		{"s3:GetObject", `"StringNotEquals": {"s3:ExistingObjectTag/Class": "secret"}`, false, true},
		{"s3:PutObject", `"Null": {"s3:x-amz-server-side-encryption": true}`, false, true},
		{"dynamodb:GetItem", `"StringEquals": {"s3:ExistingObjectTag/Class": "secret"}`, false, false},
		{"dynamodb:GetItem", `"StringEqualsIfExists": {"s3:ResourceAccount": "111122223333"}`, true, true},
		{"sts:AssumeRole", `"Null": {"sts:SourceIdentity": true}`, true, true},
	} {
		for effect, want := range map[string]bool{"Allow": tc.allows, "Deny": tc.denies} {
			d := read(t, fmt.Sprintf(`{"Effect": %q, "Action": %q, "Resource": "*", "Condition": {%s}}`, effect, tc.action, tc.condition))
			got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: tc.action, Resource: "*", Caller: caller})
			if applies := got != policy.Unmentioned; applies != want || err != nil {
				t.Errorf("%s of %s with %s applies: %t, %v", effect, tc.action, tc.condition, applies, err)
			}
			if version, _ := d.RequiredVersion(); version != command.VersionServiceConditionKeys {
				t.Errorf("%s needs version %d", tc.condition, version)
			}
			if findings := d.Lint(policy.Scope{Account: "000000000000"}); effect == "Allow" && len(findings) > 0 {
				t.Errorf("%s: %v", tc.condition, findings)
			}
		}
	}
}

func TestMisspeltServiceKeysAreRefused(t *testing.T) {
	for key := range strings.FieldsSeq("kms:ViaServce kms:ViaService/a kms:EncryptionContext: kms:EncryptionContext/a s3:ExistingObjectTag s3:ExistingObjectTag/ s4:ExistingObjectTag/a") {
		_, err := policy.Parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Null": {%q: true}}}}`, key))
		if !strings.Contains(fmt.Sprint(err), key+`" is not known`) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestOnlyAnAllowMayNameAnActionThatDoesNotExist(t *testing.T) {
	for _, action := range []string{"dynamodb:TransactWriteItems", "dynamodb:Transact*", "dynamdb:PutItem"} {
		for elements, accepted := range map[string]bool{
			`"Allow", "Action"`: true, `"Allow", "NotAction"`: false, `"Deny", "Action"`: false,
			`"Deny", "NotAction"`: action == "dynamdb:PutItem",
		} {
			statement := fmt.Sprintf(`"Effect": %s: ["dynamodb:GetItem", %q], "Resource": "*"`, elements, action)
			if _, err := policy.ParseNew(`{"Statement": {` + statement + `}}`); (err == nil) != accepted {
				t.Errorf("%s: %v", statement, err)
			}
			err := policy.Validate(`{"Statement": {"Principal": "*", `+statement+`}}`, false)
			if (err == nil) != (accepted && action == "dynamdb:PutItem") {
				t.Errorf("resource policy with %s: %v", statement, err)
			}
		}
	}
	d := read(t, `{"Effect": "Allow", "Action": ["dynamodb:GetItem", "dynamodb:TransactWriteItems"], "Resource": "*"}`)
	for action, want := range map[string]policy.Decision{"dynamodb:GetItem": policy.Allowed, "dynamodb:PutItem": policy.Unmentioned} {
		if got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: action, Resource: orders}); got != want || err != nil {
			t.Errorf("%s: %v, %v", action, got, err)
		}
	}
	if version, _ := d.RequiredVersion(); version != command.VersionServiceConditionKeys {
		t.Errorf("it needs version %d", version)
	}
}
