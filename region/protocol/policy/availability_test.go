package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// situation is a request, with the lists of values that AWS may have for each key. Any other key is absent on AWS.
type situation struct {
	name, action string
	caller       *Principal
	onAWS        map[string][][]string
}

// omittedByAWS has the keys that no situation lists, by the circumstance that AWS's documentation requires for them.
var omittedByAWS = map[string]string{
	"a VPC endpoint":  "aws:sourcevpc aws:sourcevpcarn aws:sourcevpce aws:vpceaccount aws:vpceorgid aws:vpceorgpaths aws:vpcsourceip",
	"an organization": "aws:principalorgid aws:principalorgmasteraccountid aws:principalorgpaths aws:resourceorgid aws:resourceorgpaths",
	"a service as caller": `aws:principalservicename aws:principalservicenameslist aws:sourceaccount aws:sourcearn aws:sourceorgid
		aws:sourceorgpaths aws:sourceowner aws:calledviaawsmcp`,
	"credentials from a service": `aws:chatbotsourcearn aws:ec2instancesourceprivateipv4 aws:ec2instancesourcevpc ec2:roledelivery
		ec2:sourceinstancearn glue:credentialissuingservice glue:roleassumedby identitystore:userid lambda:sourcefunctionarn ssm:sourceinstancearn`,
	"a parameter that is refused": "aws:multifactorauthage aws:sourceidentity iam:permissionsboundary",
	"an action that is not served": `aws:assumedroot iam:associatedresourcearn iam:awsservicename iam:organizationspolicyid iam:passedtoservice
		iam:registersecuritykey iam:servicespecificcredentialagedays iam:servicespecificcredentialservicename`,
}

func situations() []situation {
	const (
		account  = "000000000000"
		role     = "arn:aws:iam::" + account + ":role/staff"
		provider = "arn:aws:iam::" + account + ":oidc-provider/id.example"
	)
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	is := func(values ...string) (alternatives [][]string) {
		for _, v := range values {
			alternatives = append(alternatives, strings.Fields(v))
		}
		return alternatives
	}
	type keys = map[string][][]string
	with := func(base, more keys) keys {
		all := maps.Clone(base)
		maps.Copy(all, more)
		return all
	}
	session := func(change func(*Principal)) *Principal {
		p := &Principal{ARN: "arn:aws:sts::" + account + ":assumed-role/staff/s", Role: role, EarliestIssue: noon, LatestIssue: noon}
		change(p)
		return p
	}
	user := &Principal{ARN: "arn:aws:iam::" + account + ":user/anna", User: "anna"}
	ofUser := keys{
		"aws:principalisawsservice": is("false"), "aws:viaawsservice": is("false"), "aws:resourceaccount": is(account),
		"aws:viaawsmcpservice": is("", "false"), "aws:ismcpserviceaction": is("", "false"),
		"aws:useragent": is("cli"), "aws:referer": is("page"), "aws:principaltype": is("User"), "aws:userid": is("anna"),
	}
	ofSession := with(ofUser, keys{
		"aws:principaltype": is("AssumedRole"), "aws:userid": is("staff:s"),
		"aws:tokenissuetime": is("2026-03-01T12:00:00.000Z"), "aws:multifactorauthpresent": is("false"),
	})
	ofWebSession := with(ofSession, keys{"aws:multifactorauthpresent": is("", "false"), "aws:federatedprovider": is(provider)})
	via := is("", "dynamodb.amazonaws.com")
	forwarded := with(ofUser, keys{"aws:viaawsservice": is("false", "true"), "aws:calledvia": via, "aws:calledviafirst": via, "aws:calledvialast": via})
	const get = "dynamodb:GetItem"
	return []situation{
		{"user", get, user, ofUser},
		{"export", "s3:PutObject", user, forwarded},
		{"Kinesis destination", "kinesis:PutRecords", user, forwarded},
		{"session", get, session(func(*Principal) {}), ofSession},
		{"session without its issue time", get, session(func(p *Principal) { p.EarliestIssue, p.LatestIssue = noon.Add(-time.Hour), noon.Add(time.Hour) }),
			with(ofSession, keys{"aws:tokenissuetime": is("2026-03-01T11:00:00.000Z", "2026-03-01T12:00:00.000Z", "2026-03-01T13:00:00.000Z")})},
		{"web session", get, session(func(p *Principal) { p.Provider = "id.example" }), ofWebSession},
		{"session from Google", get, session(func(p *Principal) { p.Provider = "accounts.google.com" }),
			with(ofWebSession, keys{"aws:federatedprovider": is("accounts.google.com")})},
		{"chained web session", get, session(func(p *Principal) { p.Provider, p.Chained = "id.example", true }),
			with(ofWebSession, keys{"aws:federatedprovider": is("")})},
		{"session without its claims", get, session(func(p *Principal) { p.UnknownClaims = true }),
			with(ofWebSession, keys{"aws:federatedprovider": is("", provider)})},
		{"web identity", "sts:AssumeRoleWithWebIdentity", &Principal{ARN: provider, Provider: "id.example"},
			with(ofUser, keys{"aws:federatedprovider": is(provider), "aws:principaltype": is("", "User"), "aws:userid": is("", "anna")})},
	}
}

// conditionsOn returns tests of a key, each with every value that the key may have.
func conditionsOn(key string, alternatives [][]string) []string {
	all := []string{fmt.Sprintf(`"Null": {%q: true}`, key), fmt.Sprintf(`"Null": {%q: false}`, key)}
	operators := "StringEquals StringNotEquals StringEqualsIfExists ForAllValues:StringEquals ForAnyValue:StringNotLike"
	values := append(slices.Concat(alternatives...), "other")
	if key == tokenIssueTime {
		operators += " DateLessThan DateGreaterThan DateEquals DateNotEquals ForAllValues:DateLessThanEquals"
		values[len(values)-1] = "2026-01-01"
	}
	for operator := range strings.FieldsSeq(operators) {
		for _, value := range values {
			all = append(all, fmt.Sprintf(`%q: {%q: %q}`, operator, key, value))
		}
	}
	return all
}

// No Deny applies to less than on AWS, and no Allow to more. Where AWS's value is certain, both apply exactly as there.
func TestGlobalKeysAreNeverWeakerThanOnAWS(t *testing.T) {
	omitted := setOf(strings.Join(slices.Collect(maps.Values(omittedByAWS)), " "))
	all := situations()
	for _, set := range []map[string]bool{absentKeys, absentIAMKeys, sessionKeys, calledViaKeys, mcpKeys, headerKeys, impliedKeys} {
		for key := range set {
			if supplied := slices.ContainsFunc(all, func(s situation) bool { return s.onAWS[key] != nil }); supplied == omitted[key] {
				t.Errorf("%s must either have values in a situation, or be omitted by AWS", key)
			}
			for _, s := range all {
				s.check(t, key)
			}
		}
	}
}

func (s *situation) check(t *testing.T, key string) {
	alternatives := s.onAWS[key]
	if alternatives == nil {
		alternatives = [][]string{nil}
	}
	r := &Request{Action: s.action, Resource: "arn:aws:iam::000000000000:role/staff", Caller: s.caller, Values: func(key string) ([]string, error) {
		return map[string][]string{"aws:useragent": {"cli"}, "aws:referer": {"page"}}[key], nil
	}}
	for _, text := range conditionsOn(key, alternatives) {
		for effect, allow := range map[string]bool{"Allow": true, "Deny": false} {
			d, err := Parse(fmt.Appendf(nil, `{"Statement": {"Effect": %q, "Action": "*", "Resource": "*", "Condition": {%s}}}`, effect, text))
			if err != nil {
				t.Fatal(err)
			}
			decision, err := Decide([]*Document{d}, r)
			if err != nil {
				t.Fatal(err)
			}
			for _, values := range alternatives {
				onAWS, _ := d.statements[0].conditions[0].holdsFor(values, r, allow)
				if here := decision != Unmentioned; here != onAWS && (here == allow || len(alternatives) == 1) {
					t.Errorf("%s: %s with %s applies here: %t; on AWS with %q: %t", s.name, effect, text, here, values, onAWS)
				}
			}
		}
	}
}
