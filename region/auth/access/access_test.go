package access_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const target = "DynamoDB_20120810.TransactWriteItems"

func newGuard(needs access.Needs) *access.Guard {
	return &access.Guard{Region: "eu-1", Account: "000000000000", Now: func() time.Time { return time.Unix(1798135200, 0) }, Needs: needs}
}

// guarded is an operation that answers "done", and puts into a table.
func guarded(t *testing.T, read func(body []byte) ([]access.Need, error)) awsjson.Operation {
	t.Helper()
	done := func(_ context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) {
		return append(dst, "done"...), nil
	}
	operations, err := newGuard(access.Needs{target: read}).Operations(awsjson.Targets{target: done})
	if err != nil {
		t.Fatal(err)
	}
	return operations[target]
}

// The condition keys of callers and their connections.
func TestConditionKeys(t *testing.T) {
	operation := guarded(t, func([]byte) ([]access.Need, error) {
		return []access.Need{{Action: "PutItem", Resource: "table/t"}}, nil
	})
	for _, tc := range []struct{ operator, key, value string }{
		{"StringEquals", "aws:username", "anna"},
		{"StringEquals", "aws:PrincipalTag/Team", "shop"},
		{"ArnEquals", "aws:PrincipalArn", "arn:aws:iam::000000000000:user/anna"},
		{"StringEquals", "aws:PrincipalAccount", "000000000000"},
		{"StringEquals", "aws:RequestedRegion", "eu-1"},
		{"StringEquals", "aws:SourceIp", "10.1.2.3"},
		{"Bool", "aws:SecureTransport", "true"},
		{"StringLike", "aws:UserAgent", "aws-cli/*"},
		{"StringEquals", "aws:referer", "https://shop.example/"},
		{"StringEquals", "aws:CurrentTime", "2026-12-24T18:00:00Z"},
		{"NumericEquals", "aws:EpochTime", "1798135200"},
		{"StringEquals", "dynamodb:EnclosingOperation", "TransactWriteItems"},
		{"Null", "dynamodb:LeadingKeys", "true"},
		{"Null", "aws:PrincipalTag/other", "true"},
	} {
		d, err := policy.Parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Allow", "Action": "dynamodb:PutItem", "Resource": "arn:aws:dynamodb:eu-1:000000000000:table/t", "Condition": {%q: {%q: %q}}}}`, tc.operator, tc.key, tc.value))
		if err != nil {
			t.Fatal(err)
		}
		response, err := operation(t.Context(), &awsjson.Request{
			Operation: "TransactWriteItems", Remote: "[::ffff:10.1.2.3]:5000", Secure: true,
			HTTP:   &http.Request{Header: http.Header{"User-Agent": {"aws-cli/2"}, "Referer": {"https://shop.example/"}}},
			Caller: &policy.Principal{ARN: "arn:aws:iam::000000000000:user/anna", User: "anna", Tags: map[string]string{"team": "shop"}, Policies: []*policy.Document{d}},
		}, nil)
		if err != nil || string(response) != "done" {
			t.Errorf("%+v: %s, %v", tc, response, err)
		}
	}
}

// Without authentication, the request is not even parsed.
func TestCallersWithoutLimits(t *testing.T) {
	operation := guarded(t, func([]byte) ([]access.Need, error) { panic("read") })
	if response, err := operation(t.Context(), &awsjson.Request{}, nil); err != nil || string(response) != "done" {
		t.Errorf("%s, %v", response, err)
	}
}

func TestOperationWithoutNeeds(t *testing.T) {
	if _, err := newGuard(nil).Operations(awsjson.Targets{target: nil}); err == nil {
		t.Error("an operation is open to everybody")
	}
}

func TestDenyByTagsCoversStreamsAndFunctionsOnAWS(t *testing.T) {
	const deny = `{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"},
		{"Effect": "Deny", "Action": %q, "Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "payroll"}}}]}`
	for _, n := range []access.Need{
		{Service: "kinesis", Action: "PutRecords", ARN: "arn:aws:kinesis:eu-1:111122223333:stream/s"},
		{Service: "lambda", Action: "InvokeFunction", ARN: "arn:aws:lambda:eu-1:000000000000:function:f"},
	} {
		for action, denied := range map[string]bool{"*": true, "dynamodb:*": false} {
			d, err := policy.Parse(fmt.Appendf(nil, deny, action))
			if err != nil {
				t.Fatal(err)
			}
			err = newGuard(nil).Authorize(&awsjson.Request{Caller: &policy.Principal{Policies: []*policy.Document{d}}}, n)
			if (err != nil) != denied || denied && !strings.Contains(err.Error(), "a Kinesis stream or a function are not known") {
				t.Errorf("%s under a Deny of %s: %v", n.Action, action, err)
			}
		}
	}
}
