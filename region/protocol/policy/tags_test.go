package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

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
