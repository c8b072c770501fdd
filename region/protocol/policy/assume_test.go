package policy

import (
	"fmt"
	"testing"
)

func TestMayAssume(t *testing.T) {
	const prefix = "arn:aws:iam::000000000000:"
	for _, c := range []struct {
		trusted, resource string
		want              bool
	}{
		{prefix + "role/caller", prefix + "role/other", true},
		{"arn:aws:sts::000000000000:assumed-role/caller/job", prefix + "role/other", true},
		{prefix + "user/ada", "*", false},
		{prefix + "root", prefix + "role/o*", true},
		{prefix + "root", prefix + "role/${aws:PrincipalTag/team}", true},
		{prefix + "root", prefix + "role/other", false},
	} {
		const never = `"Condition":{"Null":{"aws:CurrentTime":"true"}}`
		own, err := Parse(fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:*","Resource":%q,%s}}`, c.resource, never))
		if err != nil {
			t.Fatal(err)
		}
		var trust Trust
		if err := Unmarshal(fmt.Appendf(nil, `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":%q},%s}}`, c.trusted, never), &trust); err != nil {
			t.Fatal(err)
		}
		caller := &Principal{ARN: prefix + "role/caller", Role: prefix + "role/caller", Policies: []*Document{own}}
		if got := MayAssume(caller, prefix+"role/ops", &trust.Document); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
