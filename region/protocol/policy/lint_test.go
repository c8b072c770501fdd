package policy_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestLint(t *testing.T) {
	const (
		iam    = "arn:aws:iam::000000000000:"
		table  = "arn:aws:dynamodb:eu:000000000000:table/orders"
		stream = table + "/stream/2026-01-01T00:00:00.000"
	)
	for _, tc := range []struct{ on, principal, action, resource, condition, want string }{
		{},
		{resource: "arn:aws:dynamodb:*"},
		{resource: "arn:*:table/o?ders*"},
		{resource: "arn:aws:dynamodb:*:*:table/${id.example:sub}"},
		{resource: "arn:aws:dynamodb::000000000000:global-table/orders"},
		{resource: table + "/backup/1"},
		{resource: "arn:aws:dynamodb:*:111122223333:*", want: "none of its resources"},
		{resource: "arn:aws:dynamodb:*:111122223333:table/*", want: "none of its resources"},
		{resource: "arn:aws:dynamodb:*:*:tables/orders", want: "none of its resources"},
		{resource: table + "${typo.example:sub}", want: "variable"},
		{action: "dynamo:GetItem", want: "none of its actions"},
		{action: "dynamodb:GetRecords", resource: stream},
		{action: "dynamodb:GetRecords", resource: table, want: "none of its resources"},
		{action: "dynamodb:GetItem", resource: table + "/*", want: "none of its resources"},
		{action: "s3:PutObject", resource: "arn:aws:s3:::bucket/a/b/*"},
		{action: "s3:PutObject", resource: "arn:aws:s3:::bucket", want: "none of its resources"},
		{action: "s3:ListBucket", resource: "arn:aws:s3:::bucket/*", want: "none of its resources"},
		{on: table, action: "s3:GetObject", want: "none of its actions"},
		{action: "cloudwatch:GetMetricData"},
		{action: "cloudwatch:GetMetricData", resource: table, want: "none of its resources"},
		{action: "cloudwatch:ListMetrics", resource: "arn:aws:cloudwatch:*", want: "none of its resources"},
		{action: "cloudwatch:GetInsightRuleReport", resource: "arn:aws:cloudwatch:*:*:insight-rule/DynamoDBContributorInsights-*"},
		{action: "application-autoscaling:Describe*"},
		{action: "application-autoscaling:PutScalingPolicy", resource: "arn:aws:application-autoscaling:*:*:scalable-target/*"},
		{action: "application-autoscaling:PutScalingPolicy", resource: table, want: "none of its resources"},
		{action: "application-autoscaling:*", condition: `"StringEquals": {"application-autoscaling:service-namespace": "dynamodb"}`},
		{on: table, action: "cloudwatch:*", want: "none of its actions"},
		{action: "lambda:CreateEventSourceMapping", condition: `"ArnLike": {"lambda:FunctionArn": "arn:aws:lambda:*:*:function:f"}`},
		{action: "lambda:GetEventSourceMapping", resource: "arn:aws:lambda:*:*:event-source-mapping:*"},
		{action: "lambda:InvokeFunction", resource: "arn:aws:lambda:eu:000000000000:function:f:live"},
		{action: "lambda:InvokeFunction", resource: table, want: "none of its resources"},
		{action: "kinesis:PutRecords", resource: "arn:aws:kinesis:eu:111122223333:stream/changes"},
		{action: "roundtable:CreateIntegration", resource: "arn:aws:roundtable:*:*:integration/sales"},
		{action: "sts:AssumeRole", resource: iam + "role/x"},
		{action: "roundtable:DrainNode", resource: "arn:aws:roundtable:*:*:node/a"},
		{action: "roundtable:ReadConflicts", resource: table},
		{action: "roundtable:ReadHotKeys", resource: table},
		{action: "roundtable:GetAdvice", resource: table},
		{action: "roundtable:ListPartitions", resource: table},
		{action: "roundtable:SplitPartition", resource: table},
		{action: "roundtable:RestoreRegion", resource: "arn:aws:roundtable:*:*:cluster"},
		{action: "roundtable:Drain", want: "none of its actions"},
		{condition: `"StringEquals": {"id.example:sub": "x"}`},
		{condition: `"StringNotEquals": {"typo.example:sub": "x"}`},
		{condition: `"StringEquals": {"typo.example:sub": "x"}`, want: "has no value"},
		{action: "dynamodb:*", condition: `"StringEquals": {"sts:ExternalId": "x"}`, want: "has no value"},
		{condition: `"StringEquals": {"aws:PrincipalAccount": "111122223333"}`, want: "no possible value"},
		{condition: `"StringEquals": {"dynamodb:Select": "count"}`, want: "no possible value"},
		{condition: `"StringEquals": {"dynamodb:Select": "${aws:PrincipalTag/select}"}`},
		{action: "dynamodb:Query", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "sts:AssumeRole", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "roundtable:ReadHotKeys", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "roundtable:DrainNode", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{action: "dynamodb:DeleteBackup", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{action: "dynamodb:RestoreTableFromBackup", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{action: "dynamodb:DescribeExport", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{action: "dynamodb:CancelBulkOperation", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{action: "dynamodb:CreateTable", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{action: "dynamodb:*Backup", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "dynamodb:RestoreTableToPointInTime", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "dynamodb:GetRecords", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "dynamodb:ListStreams", condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`, want: "has no value"},
		{on: stream, condition: `"StringEquals": {"aws:ResourceTag/team": "a"}`},
		{action: "dynamodb:CreateTable", condition: `"StringEquals": {"aws:RequestTag/team": "a"}`},
		{action: "dynamodb:PutItem", condition: `"StringEquals": {"aws:RequestTag/team": "a"}`, want: "has no value"},
		{action: "*:UntagResource", condition: `"StringEquals": {"aws:RequestTag/team": "a"}`, want: "has no value"},
		{action: "*:UntagResource", condition: `"ForAnyValue:StringLike": {"aws:TagKeys": "roundtable:*"}`},
		{action: "dynamodb:UpdateTable", condition: `"ForAnyValue:StringLike": {"aws:TagKeys": "roundtable:*"}`, want: "has no value"},
		{on: table, action: "dynamodb:Query", resource: table + "/index/i"},
		{on: table, resource: table + "2", want: "do not apply"},
		{on: table, action: "dynamodb:GetRecords", want: "do not apply"},
		{on: table, action: "roundtable:*", want: "none of its actions"},
		{on: stream, action: "dynamodb:GetRecords", resource: stream},
		{on: stream, resource: table, want: "do not apply"},
		{on: table, principal: "111122223333", want: "not in account"},
		{on: table, principal: iam + "user/gone", want: "does not exist"},
		{on: table, principal: iam + "oidc-provider/id.example", want: "trust policy"},
		{on: table, principal: "arn:aws:sts::000000000000:assumed-role/x/session"},
	} {
		parse, principal := policy.Parse, ""
		if tc.on != "" {
			parse, principal = policy.ParseResource, fmt.Sprintf(`"Principal": {"AWS": %q},`, cmp.Or(tc.principal, "*"))
		}
		d, err := parse(fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement": {%s "Effect": "Deny", "Action": %q, "Resource": %q, "Condition": {%s}}}`,
			principal, cmp.Or(tc.action, "*"), cmp.Or(tc.resource, "*"), tc.condition))
		if err != nil {
			t.Fatal(err)
		}
		got := d.Lint(policy.Scope{Account: "000000000000", Resource: tc.on, Principals: []string{iam + "role/x", iam + "oidc-provider/id.example"}})
		if (got == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(got), tc.want) {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestOperatorActionsNeedTheirOwnGrant(t *testing.T) {
	for action, want := range map[string]policy.Decision{"roundtable:*": policy.Allowed, "*": policy.Allowed, "dynamodb:*": policy.Unmentioned} {
		d, err := policy.Parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Allow", "Action": %q, "Resource": "*"}}`, action))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: "roundtable:DrainNode"}); got != want || err != nil {
			t.Errorf("%s: %v, %v", action, got, err)
		}
	}
}
