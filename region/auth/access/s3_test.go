package access_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestObjectPermissions(t *testing.T) {
	statement := func(effect, action, element, resource string) string {
		return fmt.Sprintf(`{"Effect": %q, "Action": %q, %q: "arn:aws:s3:::%s"}`, effect, action, element, resource)
	}
	allow := func(resource string) string { return statement("Allow", "s3:*", "Resource", resource) }
	except := func(element, resource string) string {
		return allow("*") + "," + statement("Deny", "s3:*Object", element, resource)
	}
	const listTeam = `{"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::b", "Condition": {"StringLike": {"s3:prefix": "team/*"}}}`
	const noAllow, denied = "no identity-based policy allows the s3:", "explicit deny"
	write, read := access.WriteObjects, access.ReadObjects
	for _, tc := range []struct {
		statements string
		needs      []access.Need
		want       string
	}{
		{`{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}`, write("b", ""), noAllow + "PutObject"},
		{allow("b/*"), write("b", ""), ""},
		{allow("b/*"), write("b2", ""), noAllow},
		{allow("b/team/*"), write("b", "team/x/"), ""},
		{allow("b/team/*"), write("b", "team"), "on resource: arn:aws:s3:::b/team*"},
		{allow("b/team/*"), write("b", "Team/"), noAllow},
		{allow("b/team/*"), write("b", "*"), noAllow},
		{allow("b/team/"), write("b", "team/"), noAllow},
		{allow("b/team/?"), write("b", "team/x"), noAllow},
		{allow("b/*.csv"), write("b", "x.csv"), noAllow},
		{allow("b/${aws:username}/*"), write("b", "anna/"), ""},
		{allow("b/${aws:username}/*"), write("b", "ben/"), noAllow},
		{statement("Allow", "s3:*", "NotResource", "b/team/secret/*"), write("b", "other/"), ""},
		{statement("Allow", "s3:*", "NotResource", "b/team/secret/*"), write("b", "team/"), noAllow},
		{except("Resource", "b/team/secret/*"), read("b", "team/public"), ""},
		{except("Resource", "b/team/secret/*"), read("b", ""), denied},
		{except("Resource", "b/team/secret/*"), read("b", "team/sec"), denied},
		{except("Resource", "b/team/secret/*"), read("b", "team/secret/x"), denied},
		{except("Resource", "b/team/secret/*"), read("b", "team/SECRET/"), denied},
		{except("Resource", "b/team/key"), read("b", "team/"), denied},
		{except("Resource", "b/team/key"), read("b", "team/keys"), ""},
		{except("NotResource", "b/team/*"), read("b", "team/"), ""},
		{except("NotResource", "b/team/*"), read("b", "team"), denied},
		{allow("b/*"), read("b", "team/"), noAllow + "ListBucket"},
		{allow("b"), read("b", "team/"), noAllow + "GetObject"},
		{allow("b/*") + "," + listTeam, read("b", "team/"), ""},
		{allow("b/*") + "," + listTeam, read("b", "other/"), noAllow + "ListBucket"},
	} {
		d, err := policy.Parse(fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement": [%s]}`, tc.statements))
		if err != nil {
			t.Fatal(err)
		}
		if findings := d.Lint(policy.Scope{Account: "000000000000"}); findings != nil {
			t.Errorf("%s: lint reports %v", tc.statements, findings)
		}
		operation := guarded(t, func([]byte) ([]access.Need, error) { return tc.needs, nil })
		_, err = operation(t.Context(), &awsjson.Request{Caller: &policy.Principal{User: "anna", Policies: []*policy.Document{d}}}, nil)
		if (err == nil) != (tc.want == "") || !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s, %+v: got %v, want %q", tc.statements, *tc.needs[0].Objects, err, tc.want)
		}
	}
}
