package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/policy"
)

func TestUsesTags(t *testing.T) {
	for elements, want := range map[string]bool{
		`"Resource": "*", "Condition": {"Null": {"AWS:ResourceTag/a": true}}`:                            true,
		`"Resource": "*", "Condition": {"StringEquals": {"aws:RequestTag/a:sub": "b"}}`:                  true,
		`"Resource": "*", "Condition": {"ForAllValues:StringEquals": {"aws:TagKeys": "a"}}`:              true,
		`"Resource": "*", "Condition": {"StringEquals": {"aws:username": "${aws:ResourceTag/a, 'b'}"}}`:  true,
		`"Resource": "arn:aws:dynamodb:*:*:table/${aws:RequestTag/a}-*"`:                                 true,
		`"NotResource": "arn:aws:dynamodb:*:*:table/${ aws:ResourceTag/a }"`:                             true,
		`"Resource": "*", "Condition": {"StringEquals": {"aws:PrincipalTag/a": "aws:ResourceTag/text"}}`: false,
	} {
		for _, parse := range []func([]byte) (*policy.Document, error){policy.Parse, policy.ParseSession} {
			d, err := parse(fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", %s}}`, elements))
			if err != nil || d.UsesTags() != want {
				t.Errorf("%s: want %t, error %v", elements, want, err)
			}
		}
	}
}

func TestInvalidTagKeys(t *testing.T) {
	for condition, want := range map[string]string{
		`"aws:ResourceTag": "a"`:           "is not known",
		`"aws:ResourceTag/": "a"`:          "is not known",
		`"ec2:ResourceTag/a": "a"`:         "is not known",
		`"aws:TagKeys/a": "a"`:             "is not known",
		`"dynamodb:ResourceTag/a": "a"`:    "is not known",
		`"aws:username": "${aws:TagKeys}"`: "multivalued",
	} {
		_, err := policy.Parse(fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement":
			{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {%s}}}}`, condition))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", condition, err, want)
		}
	}
}
