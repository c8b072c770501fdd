package policy

import (
	"strings"
	"testing"
)

func TestMove(t *testing.T) {
	place := func(region, label string) Place {
		arn := "arn:aws:dynamodb:" + region + ":000000000000:table/t"
		return Place{Region: region, Table: "t", ARNs: []string{arn, arn + "/index/i", arn + "/stream/" + label}}
	}
	from, to := place("eu-1", "2026-01-01T00:00:00.000"), place("us-1", "2027-01-01T00:00:00.000")
	document := func(rest string) string {
		return `{"Version": "2012-10-17", "Statement": {"Sid": "Lock", "Effect": "Deny", "Principal": "*", "Action": "dynamodb:*", ` + rest + `}}`
	}
	const (
		leadingKey = `"Resource": "*", "Condition": {"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": "eu-1"}}`
		bothNamed  = `"Resource": "*", "Condition": {"StringEquals": {"aws:RequestedRegion": ["eu-1", "us-1"]}}`
	)
	// An empty result means that the policy is refused.
	for before, after := range map[string]string{
		`"Resource": "arn:aws:dynamodb:*:*:table/t"`:                    `"Resource": "arn:aws:dynamodb:*:*:table/t"`,
		`"Resource": "` + from.ARNs[0] + `"`:                            `"Resource": "` + to.ARNs[0] + `"`,
		`"NotResource": "` + from.ARNs[1] + `"`:                         `"NotResource": "` + to.ARNs[1] + `"`,
		`"Resource": "` + from.ARNs[2] + `"`:                            `"Resource": "` + to.ARNs[2] + `"`,
		`"Resource": "` + to.ARNs[0] + `"`:                              "",
		`"Resource": "arn:aws:dynamodb:eu-*:*:table/t"`:                 "",
		`"Resource": "arn:aws:dynamodb:eu-*:*:table/${aws:username}"`:   "",
		`"Resource": "arn:aws:dynamodb:*:*:table/t/stream/2026*"`:       "",
		`"Resource": "arn:aws:dynamodb:eu\u002d1:000000000000:table/t"`: "",
		strings.Replace(bothNamed, `, "us-1"`, "", 1):                   "",
		bothNamed:  bothNamed,
		leadingKey: leadingKey,
	} {
		got, err := Move(document(before), from, to)
		if after == "" && (err == nil || !strings.Contains(err.Error(), "statement Lock")) || after != "" && got != document(after) {
			t.Errorf("%s became %s, %v", before, got, err)
		}
	}
}
