package policy_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// about holds the condition keys of the tests' requests.
type about map[string][]string

func (a about) values(key string) ([]string, error) { return a[key], nil }

func read(t *testing.T, statement string) *policy.Document {
	t.Helper()
	d, err := policy.Parse([]byte(`{"Version": "2012-10-17", "Statement": ` + statement + `}`))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

const (
	table  = "arn:aws:dynamodb:eu-1:000000000000:table/"
	orders = table + "orders"
)

func TestActionsAndResources(t *testing.T) {
	anna := about{"aws:username": {"anna"}, "aws:principaltag/team": {"or*"}}
	for _, tc := range []struct {
		name, statement, action, resource string
		want                              policy.Decision
	}{
		{"all", `{"Effect": "Allow", "Action": "*", "Resource": "*"}`, "PutItem", orders, policy.Allowed},
		{"of the service", `[{"Effect": "Allow", "Action": ["dynamodb:*"], "Resource": ["*"]}]`, "PutItem", orders, policy.Allowed},
		{"of another service", `{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}`, "PutItem", orders, policy.Unmentioned},
		{"any case", `{"Effect": "Allow", "Action": "dynamodb:putitem", "Resource": "*"}`, "PutItem", orders, policy.Allowed},
		{"others", `{"Effect": "Allow", "Action": ["dynamodb:Get*", "dynamodb:Query"], "Resource": "*"}`, "PutItem", orders, policy.Unmentioned},
		{"a beginning", `{"Effect": "Allow", "Action": "dynamodb:Get*", "Resource": "*"}`, "GetItem", orders, policy.Allowed},
		{"one letter", `{"Effect": "Allow", "Action": "dynamodb:?etItem", "Resource": "*"}`, "GetItem", orders, policy.Allowed},
		{"all but one", `{"Effect": "Allow", "NotAction": "dynamodb:DeleteTable", "Resource": "*"}`, "GetItem", orders, policy.Allowed},
		{"that one", `{"Effect": "Allow", "NotAction": "dynamodb:DeleteTable", "Resource": "*"}`, "DeleteTable", orders, policy.Unmentioned},
		{"a table", `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/orders"}`, "Scan", orders, policy.Allowed},
		{"not its index", `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/orders"}`, "Scan", orders + "/index/i", policy.Unmentioned},
		{"its indexes", `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/orders/index/*"}`, "Scan", orders + "/index/i", policy.Allowed},
		{"no longer name", `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/order"}`, "Scan", orders, policy.Unmentioned},
		{"letters after all", `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "arn:aws:dynamodb:*:*:table/*r*s"}`, "Scan", orders, policy.Allowed},
		{"all tables but one", `{"Effect": "Allow", "Action": "dynamodb:*", "NotResource": "arn:aws:dynamodb:*:*:table/orders"}`, "Scan", orders, policy.Unmentioned},
		{"denied", `[{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "dynamodb:DeleteTable", "Resource": "*"}]`, "DeleteTable", orders, policy.Denied},
		{"denied first", `[{"Effect": "Deny", "Action": "dynamodb:DeleteTable", "Resource": "*"}, {"Effect": "Allow", "Action": "*", "Resource": "*"}]`, "DeleteTable", orders, policy.Denied},
		{"another is denied", `[{"Effect": "Deny", "Action": "dynamodb:DeleteTable", "Resource": "*"}, {"Effect": "Allow", "Action": "*", "Resource": "*"}]`, "GetItem", orders, policy.Allowed},

		{"a user's tables", `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:username}-*"}`, "GetItem", table + "anna-1", policy.Allowed},
		{"another's", `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:username}-*"}`, "GetItem", table + "otto-1", policy.Unmentioned},
		{"no wildcard in a tag", `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/team}"}`, "GetItem", orders, policy.Unmentioned},
		{"no tag", `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/other}"}`, "GetItem", table, policy.Unmentioned},
		{"a default", `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/other, 'orders'}"}`, "GetItem", orders, policy.Allowed},
		{"no tag leaves nothing out", `{"Effect": "Allow", "Action": "*", "NotResource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/other}"}`, "GetItem", orders, policy.Unmentioned},
		{"no tag, denied", `{"Effect": "Deny", "Action": "*", "NotResource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/other}"}`, "GetItem", orders, policy.Denied},
		{"a star", `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${*}"}`, "GetItem", orders, policy.Unmentioned},
	} {
		got, err := policy.Decide([]*policy.Document{read(t, tc.statement)}, &policy.Request{Action: "dynamodb:" + tc.action, Resource: tc.resource, Values: anna.values})
		if err != nil || got != tc.want {
			t.Errorf("%s: %v, %v; want %v", tc.name, got, err, tc.want)
		}
	}
}

// Each condition is looked at in a statement that allows and in one that denies.
func TestConditions(t *testing.T) {
	known := about{
		"aws:username": {"anna"}, "aws:sourceip": {"10.1.2.3"}, "aws:securetransport": {"true"},
		"aws:currenttime": {"2026-12-24T18:00:00Z"}, "aws:epochtime": {"1798135200"},
		"aws:principalarn":            {"arn:aws:iam::000000000000:user/anna"},
		"dynamodb:leadingkeys":        {"anna", "anna"},
		"dynamodb:attributes":         {"id", "name"},
		"dynamodb:enclosingoperation": {"12345678901234567890123456789012345678"},
	}
	for _, tc := range []struct {
		condition      string
		allows, denies bool
	}{
		{`"StringEquals": {"aws:username": "anna"}`, true, true},
		{`"StringEquals": {"AWS:UserName": ["otto", "anna"]}`, true, true},
		{`"StringEquals": {"aws:username": "Anna"}`, false, false},
		{`"StringEquals": {"aws:username": "ann*"}`, false, false},
		{`"StringLike": {"aws:username": "ann*"}`, true, true},
		{`"StringNotLike": {"aws:username": ["x", "ann*"]}`, false, false},
		{`"StringEqualsIgnoreCase": {"aws:username": "ANNA"}`, true, true},
		{`"StringNotEquals": {"aws:username": ["otto", "anna"]}`, false, false},
		{`"StringNotEquals": {"aws:username": "otto"}`, true, true},
		{`"StringNotEqualsIgnoreCase": {"aws:username": "ANNA"}`, false, false},
		{`"StringEquals": {"aws:username": "anna", "aws:SecureTransport": "false"}`, false, false},
		{`"StringEquals": {"aws:username": "anna"}, "Bool": {"aws:SecureTransport": "false"}`, false, false},

		{`"StringEquals": {"dynamodb:Select": "COUNT"}`, false, false},
		{`"StringNotEquals": {"dynamodb:Select": "COUNT"}`, true, true},
		{`"StringEqualsIfExists": {"dynamodb:Select": "COUNT"}`, true, true},
		{`"StringEqualsIfExists": {"aws:username": "otto"}`, false, false},
		{`"Null": {"dynamodb:Select": true}`, true, true},
		{`"Null": {"dynamodb:Select": "false"}`, false, false},
		{`"Null": {"aws:username": "false"}`, true, true},
		{`"StringNotEquals": {"aws:username": "${aws:PrincipalTag/boss}"}`, false, true},

		{`"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "${aws:username}"}`, true, true},
		{`"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "otto"}`, false, false},
		{`"ForAllValues:StringEquals": {"dynamodb:Attributes": ["id", "name", "price"]}`, true, true},
		{`"ForAllValues:StringEquals": {"dynamodb:Attributes": ["id"]}`, false, false},
		{`"ForAllValues:StringEquals": {"dynamodb:Select": "x"}`, true, true},
		{`"ForAnyValue:StringEquals": {"dynamodb:Attributes": ["id"]}`, true, true},
		{`"ForAnyValue:StringEquals": {"dynamodb:Attributes": ["price"]}`, false, false},
		{`"ForAnyValue:StringEquals": {"dynamodb:Select": "x"}`, false, false},
		{`"ForAnyValue:StringNotEquals": {"dynamodb:Attributes": ["id"]}`, true, true},
		{`"ForAllValues:StringNotEquals": {"dynamodb:Attributes": ["id"]}`, false, false},
		{`"StringEquals": {"dynamodb:Attributes": "id"}`, false, true},

		{`"NumericEquals": {"dynamodb:EnclosingOperation": "12345678901234567890123456789012345678"}`, true, true},
		{`"NumericEquals": {"dynamodb:EnclosingOperation": "12345678901234567890123456789012345679"}`, false, false},
		{`"NumericLessThan": {"aws:EpochTime": 1798135200}`, false, false},
		{`"NumericLessThanEquals": {"aws:EpochTime": 1798135200}`, true, true},
		{`"NumericGreaterThan": {"aws:EpochTime": 1}`, true, true},
		{`"NumericNotEquals": {"aws:EpochTime": 1}`, true, true},
		{`"NumericEquals": {"aws:username": 1}`, false, false},
		{`"DateLessThan": {"aws:CurrentTime": "2026-12-24T19:00:00+02:00"}`, false, false},
		{`"DateLessThan": {"aws:CurrentTime": "2027-01-01"}`, true, true},
		{`"DateGreaterThanEquals": {"aws:EpochTime": "2026-12-24T18:00:00Z"}`, true, true},
		{`"DateGreaterThan": {"aws:CurrentTime": "1798135200"}`, false, false},
		{`"Bool": {"aws:SecureTransport": true}`, true, true},
		{`"IpAddress": {"aws:SourceIp": ["192.168.0.0/16", "10.0.0.0/8"]}`, true, true},
		{`"IpAddress": {"aws:SourceIp": "10.1.2.4"}`, false, false},
		{`"NotIpAddress": {"aws:SourceIp": "10.1.2.3"}`, false, false},
		{`"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:user/a*"}`, true, true},
		{`"ArnNotEquals": {"aws:PrincipalArn": "arn:aws:iam::000000000000:user/anna"}`, false, false},
	} {
		for effect, want := range map[string]policy.Decision{"Allow": policy.Allowed, "Deny": policy.Denied} {
			if applies := effect == "Allow" && tc.allows || effect == "Deny" && tc.denies; !applies {
				want = policy.Unmentioned
			}
			d := read(t, `{"Effect": "`+effect+`", "Action": "*", "Resource": "*", "Condition": {`+tc.condition+`}}`)
			got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Values: known.values})
			if err != nil || got != want {
				t.Errorf("%s %s: %v, %v; want %v", effect, tc.condition, got, err, want)
			}
		}
	}
}

// Anything unknown is rejected, with an error that names it.
func TestRefusedPolicies(t *testing.T) {
	for text, want := range map[string]string{
		``:   "",
		`[]`: "",
		`{}`: "Statement",
		`{"Version": "2012-10-18", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}`:                                                  `"2012-10-18"`,
		`{"Statement": {"Effect": "allow", "Action": "*", "Resource": "*"}}`:                                                                           `"allow"`,
		`{"Statement": [{"Sid": "Read", "Effect": "Allow", "Resource": "*"}]}`:                                                                         `"Read": specify either Action or NotAction`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "NotAction": "*", "Resource": "*"}}`:                                                         "either",
		`{"Statement": {"Effect": "Allow", "Action": "*"}}`:                                                                                            "Resource",
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "orders"}}`:                                                                      `"orders"`,
		`{"Statement": {"Effect": "Allow", "Action": "GetItem", "Resource": "*"}}`:                                                                     `"GetItem"`,
		`{"Statement": {"Effect": "Deny", "Action": "dynamodb:GetItems", "Resource": "*"}}`:                                                            `"dynamodb:GetItems"`,
		`{"Statement": {"Effect": "Deny", "Action": "dynamodb:Gett*", "Resource": "*"}}`:                                                               `"dynamodb:Gett*"`,
		`{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*", "Conditions": {}}]}`:                                                       `Statement.0.Conditions`,
		`{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*", "Principal": "*"}]}`:                                                       `cannot have a Principal`,
		`{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Bool": {}}, "Condition": {}}]}`:                             `"Condition"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringIs": {"aws:username": "x"}}}}`:                         `"StringIs"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"ForSome:Bool": {"aws:username": "x"}}}}`:                     `"ForSome:Bool"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"BoolNot": {"aws:username": "x"}}}}`:                          `"BoolNot"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"NullIfExists": {"aws:username": "true"}}}}`:                  `"NullIfExists"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:username": "yes"}}}}`:                           "Null",
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"aws:user": "x"}}}}`:                         `"aws:user"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"aws:PrincipalTag/": "x"}}}}`:                `"aws:PrincipalTag/"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"aws:username": []}}}}`:                      "value",
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"aws:username": null}}}}`:                    "value",
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"NumericEquals": {"aws:EpochTime": "soon"}}}}`:                "soon",
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"DateEquals": {"aws:CurrentTime": "soon"}}}}`:                 `"soon"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"Bool": {"aws:SecureTransport": "yes"}}}}`:                    `"yes"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}}}}`:              `"10.0.0.0/33"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"IpAddress": {"aws:SourceIp": "home"}}}}`:                     `"home"`,
		`{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:username}"}}`:                                  "2012-10-17",
		`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:user}"}}`:             `"aws:user"`,
		`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:username"}}`:          "without a closing brace",
		`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${dynamodb:LeadingKeys}"}}`: "multivalued",
		`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:username, x}"}}`:      "quotes",
	} {
		if _, err := policy.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n%v\nwant %s", text, err, want)
		}
	}
}

// An error in looking up a condition key denies the request.
func TestUnknownValues(t *testing.T) {
	d := read(t, `[{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"StringNotEquals": {"dynamodb:LeadingKeys": "x"}}}]`)
	broken := errors.New("broken")
	got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Values: func(string) ([]string, error) { return nil, broken }})
	if got != policy.Denied || !errors.Is(err, broken) {
		t.Errorf("%v, %v", got, err)
	}
}

// FuzzParse checks that any policy is either parsed or rejected, and that a parsed one can be evaluated.
func FuzzParse(f *testing.F) {
	f.Add(`{"Version": "2012-10-17", "Id": "x", "Statement": [{"Sid": "a", "Effect": "Allow", "Action": ["dynamodb:Get*"], "Resource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/t, 'x'}*", `+
		`"Condition": {"ForAllValues:StringLikeIfExists": {"dynamodb:LeadingKeys": ["${aws:username}", "?*"]}, "IpAddress": {"aws:SourceIp": "::1/8"}, "Null": {"aws:username": false}}}]}`, "anna")
	f.Add(`{"Statement": {"Effect": "Deny", "NotAction": "*", "NotResource": "*", "Condition": {"DateLessThan": {"aws:CurrentTime": "2026"}, "NumericNotEquals": {"aws:EpochTime": 1e3}}}}`, "1000")
	f.Fuzz(func(t *testing.T, text, value string) {
		d, err := policy.Parse([]byte(text))
		if err != nil {
			return
		}
		got, err := policy.Decide([]*policy.Document{d}, &policy.Request{Action: "dynamodb:GetItem", Resource: orders, Values: func(string) ([]string, error) { return []string{value}, nil }})
		if err != nil || got > policy.Denied {
			t.Errorf("%v, %v", got, err)
		}
	})
}

func TestWhiteSpaceNeverWidensAccess(t *testing.T) {
	const bob = "arn:aws:iam::000000000000:user/bob"
	for statement, want := range map[string]policy.Decision{
		`"Effect": "Deny", "Principal": "*", "Action": " dynamodb:Scan", "Resource": "*"`:         policy.Denied,
		`"Effect": "Deny", "Principal": "*", "Action": "\u200bdynamodb\u00a0:*", "Resource": "*"`: policy.Denied,
		`"Effect": "Deny", "Principal": "*", "Action": " dynamodb:Query", "Resource": "*"`:        policy.Unmentioned,
		`"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "` + orders + ` "`:        policy.Denied,
		`"Effect": "Deny", "Principal": {"AWS": "` + bob + ` "}, "Action": "*", "Resource": "*"`:  policy.Denied,
		`"Effect": "Deny", "Principal": "*", "NotAction": " dynamodb:Scan", "Resource": "*"`:      policy.Denied,
		`"Effect": "Allow", "Principal": "*", "Action": " dynamodb:Scan", "Resource": "*"`:        policy.Unmentioned,
		`"Effect": "Allow", "Principal": "*", "NotAction": " dynamodb:Scan", "Resource": "*"`:     policy.Unmentioned,
		`"Effect": "Allow", "Principal": "*", "Action": "*", "NotResource": "` + orders + `\t"`:   policy.Unmentioned,
	} {
		d, err := policy.ParseResource([]byte(`{"Statement": {` + statement + `}}`))
		if err != nil {
			t.Fatal(err)
		}
		request := policy.Request{Action: "dynamodb:Scan", Resource: orders, Caller: &policy.Principal{ARN: bob}}
		if got, err := policy.Decide([]*policy.Document{d}, &request); got != want || err != nil {
			t.Errorf("%s: got %v, %v; want %v", statement, got, err, want)
		}
	}
}

func TestMistypedServiceInADenyIsRefused(t *testing.T) {
	for action, valid := range map[string]bool{" dynamodb:Scan": false, "dynamdb:Scan": false, "DynamoDB:Scan": true, "*": true, "*:*": true, "roundtable:*": true} {
		err := policy.Validate(`{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "`+action+`", "Resource": "*"}}`, false)
		if (err == nil) != valid {
			t.Errorf("%q: %v", action, err)
		}
	}
}

func TestSpacesWithinObjectKeysAreSignificant(t *testing.T) {
	for _, c := range []struct {
		denied, object string
		want           policy.Decision
	}{
		{"b/my files/*", "b/my files/a", policy.Denied},
		{"b/my files/*", "b/myfiles/a", policy.Unmentioned},
		{"b/my files/* ", "b/my files/a", policy.Denied},
		{" b/my files/*", "b/my files/a", policy.Denied},
		{"b/* *", "b/a", policy.Unmentioned},
		{"b/a ${aws:username, 'b'} c ", "b/a b c", policy.Denied},
	} {
		d, err := policy.ParseResource([]byte(`{"Version": "2012-10-17", "Statement":
			{"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "arn:aws:s3:::` + c.denied + `"}}`))
		if err != nil {
			t.Fatal(err)
		}
		request := policy.Request{
			Action: "s3:GetObject", Resource: "arn:aws:s3:::" + c.object, Caller: &policy.Principal{},
			Values: func(string) ([]string, error) { return nil, nil },
		}
		if got, err := policy.Decide([]*policy.Document{d}, &request); got != c.want || err != nil {
			t.Errorf("Deny of %q, object %q: got %v, %v; want %v", c.denied, c.object, got, err, c.want)
		}
	}
}
