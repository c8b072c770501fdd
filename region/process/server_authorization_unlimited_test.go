package process_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestKeyOfAnINIFileObeysResourcePolicies(t *testing.T) {
	f := newIAMFixture(t)
	call := func(name, body string) (exception, text string) {
		f.caller.Store(&policy.Principal{ARN: "arn:aws:iam::000000000000:user/tester", User: "tester", Unlimited: true})
		prefix := awsjson.TargetPrefix
		if operationCases[name].resource == "$stream" {
			prefix = streamsAPI
		}
		exception, text, _ = callAs(t, f.url, "tester", prefix+name, strings.NewReplacer(f.variables...).Replace(body))
		return exception, text
	}
	manage := func(name, members string) {
		for _, arn := range []string{"$arn", "$stream"} {
			if exception, text := call(name, `{"ResourceArn": "`+arn+`"`+members+`}`); exception != "" {
				t.Fatalf("%s of %s: %s", name, arn, text)
			}
		}
	}
	for range 2 { // the second time, it replaces a policy that denies it
		manage("PutResourcePolicy", `, "Policy": `+resourcePolicy("Deny", "*"))
	}
	for name, c := range operationCases {
		if on := cmp.Or(c.resource, "$arn"); on != "$arn" && on != "$stream" || strings.HasSuffix(name, "ResourcePolicy") {
			continue
		}
		if _, text := call(name, c.body); !strings.Contains(text, "explicit deny in a resource-based policy") {
			t.Errorf("%s: %q", name, text)
		}
	}
	manage("GetResourcePolicy", "")
	manage("DeleteResourcePolicy", "")
	manage("PutResourcePolicy", `, "Policy": `+resourcePolicy("Deny", "DeleteItem"))
	for _, name := range []string{"PutItem", "Scan", "GetRecords", "DescribeTable", "ListTables"} {
		if exception, text := call(name, operationCases[name].body); exception != "" {
			t.Errorf("%s, which no policy mentions: %s", name, text)
		}
	}
}
