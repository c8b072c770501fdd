package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestOnlyANewPolicyIsRefusedForAMisspeltDeny(t *testing.T) {
	const (
		misspelt = `iam:CreateUsr iam:CreateUsr* iam:RemoveUser iam: roundtable:DrainNodes sts:AssumeRol lambda:InvokeFuncton s3:GetObjects
			kms:DescribKey kinesis:PutRecrds cloudwatch:GetMetricDate application-autoscaling:PutPolicy
			roundtabel:DrainNode lamda:* aim:CreateUser st:AssumeRole dynamdb:PutItem`
		correct = `* iam:* iam:Create* IAM:CREATEUSER iam:PassRole iam:CreateGroup roundtable:DrainNode sts:TagSession s3:DeleteBucket
			kms:Decrypt lambda:Invoke* sqs:* sns:Publish ram:* fms:GetPolicy s3express:* ec2:RunInstance *:Delete* i?m:CreateUser`
	)
	for actions, refused := range map[string]bool{misspelt: true, correct: false} {
		for action := range strings.FieldsSeq(actions) {
			for elements, withholds := range map[string]bool{`"Deny", "Action"`: true, `"Allow", "NotAction"`: true, `"Allow", "Action"`: false} {
				statement := fmt.Sprintf(`"Effect": %s: ["dynamodb:GetItem", %q], "Resource": "*"`, elements, action)
				text := `{"Statement": {` + statement + `}}`
				session, err := policy.ParseSession([]byte(text))
				if err != nil {
					t.Fatalf("a stored policy with %s: %v", statement, err)
				}
				_, err = policy.ParseNew(text)
				for _, err := range []error{err, session.CheckSpelling(), policy.Validate(`{"Statement": {"Principal": "*", `+statement+`}}`, false)} {
					if (err != nil) != (refused && withholds) || err != nil && !strings.Contains(err.Error(), action) {
						t.Errorf("%s: %v", statement, err)
					}
				}
			}
		}
	}
}

func TestKeyOfAnotherServiceIsAbsentForServedActions(t *testing.T) {
	const actions = `"Action": ["ec2:RunInstances", "sqs:*", "dynamodb:GetItem"], "Resource": "*"`
	for condition, applies := range map[string]bool{
		`"StringEquals": {"ec2:InstanceType": "x"}`: false, `"StringEqualsIfExists": {"ec2:InstanceType": "x"}`: true,
		`"StringNotEquals": {"ec2:ResourceTag/a": "x"}`: true, `"Null": {"sqs:sub": false}`: false,
	} {
		for _, effect := range []string{"Allow", "Deny"} {
			d := read(t, fmt.Sprintf(`{"Effect": %q, %s, "Condition": {%s}}`, effect, actions, condition))
			got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: "dynamodb:GetItem", Resource: orders, Caller: &policy.Principal{}})
			if version, _ := d.RequiredVersion(); (got != policy.Unmentioned) != applies || err != nil || version != command.VersionServiceConditionKeys {
				t.Errorf("%s with %s: %v, %v, version %d", effect, condition, got, err, version)
			}
		}
	}
	for key := range strings.FieldsSeq("dynamdb:LeadingKeys dnamodb:LeadingKeys lamda:FunctionArn s3:prefx aws:SourceIpp") {
		service, _, _ := strings.Cut(key, ":")
		_, err := policy.Parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Allow", "Action": ["%s:*", "dynamodb:GetItem"], "Resource": "*",
			"Condition": {"ForAllValues:StringEquals": {%q: "x"}}}}`, service, key))
		if !strings.Contains(fmt.Sprint(err), key+`" is not known`) {
			t.Errorf("%s: %v", key, err)
		}
	}
}
