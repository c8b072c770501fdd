package policy_test

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// In these statements, ID stands for an account ID.
const (
	denies   = `"Effect":"Deny","Action":"dynamodb:*",`
	allows   = `"Effect":"Allow","Action":"dynamodb:*",`
	anywhere = `"Resource":"*",`
	ordersOf = `"arn:aws:dynamodb:eu-1:ID:table/orders"`
)

const ownID, awsID = "000000000042", "111122223333"

func withAccount(t *testing.T, statement, id string) *policy.Document {
	t.Helper()
	parse := policy.Parse
	if strings.Contains(statement, `"Principal"`) {
		parse = policy.ParseResource
	}
	d, err := parse([]byte(`{"Version":"2012-10-17","Statement":{` + strings.ReplaceAll(statement, "ID", id) + `}}`))
	must.Succeed(t, err)
	return d
}

func decideInAccount(t *testing.T, d *policy.Document) policy.Decision {
	t.Helper()
	caller := &policy.Principal{ARN: "arn:aws:iam::" + ownID + ":user/anna", User: "anna"}
	decision, err := policy.Decide([]*policy.Document{d}, &policy.Request{
		Action: "dynamodb:GetItem", Resource: "arn:aws:dynamodb:eu-1:" + ownID + ":table/orders", Caller: caller,
		Values: func(key string) ([]string, error) {
			return map[string][]string{
				"aws:principalaccount": {ownID}, "aws:principalarn": {caller.ARN}, "aws:requestedregion": {"eu-1"}, "dynamodb:leadingkeys": {ownID},
			}[key], nil
		},
	})
	must.Succeed(t, err)
	return decision
}

func TestOtherAccountIDs(t *testing.T) {
	for statement, weaker := range map[string]bool{
		denies + `"Resource":` + ordersOf:                                                                    true,
		denies + `"Resource":"arn:aws:dynamodb:${aws:RequestedRegion}:ID:*"`:                                 true,
		denies + `"Resource":"arn:aws:*:*:ID*"`:                                                              true,
		denies + anywhere + `"Principal":{"AWS":"ID"}`:                                                       true,
		denies + anywhere + `"Principal":{"AWS":"arn:aws:iam::ID:root"}`:                                     true,
		denies + anywhere + `"Principal":{"AWS":"arn:aws:iam::ID:user/anna"}`:                                true,
		denies + anywhere + `"Condition":{"StringEquals":{"aws:PrincipalAccount":"ID"}}`:                     true,
		denies + anywhere + `"Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::ID:user/*"}}`:          true,
		allows + `"NotResource":` + ordersOf:                                                                 true,
		allows + anywhere + `"Condition":{"StringNotEquals":{"aws:ResourceAccount":"ID"}}`:                   true,
		allows + anywhere + `"Condition":{"ArnNotEquals":{"aws:PrincipalArn":"arn:aws:iam::ID:user/anna"}}`:  true,
		allows + `"Resource":` + ordersOf:                                                                    false,
		allows + anywhere + `"Principal":{"AWS":"arn:aws:iam::ID:user/anna"}`:                                false,
		allows + anywhere + `"Condition":{"StringEquals":{"aws:PrincipalAccount":"ID"}}`:                     false,
		denies + `"NotResource":` + ordersOf:                                                                 false,
		denies + anywhere + `"Condition":{"StringNotEquals":{"aws:PrincipalAccount":["ID","999999999999"]}}`: false,
	} {
		plain, aliased := policy.Account{ID: ownID}, policy.Account{ID: ownID, Aliases: []string{awsID}}
		own, copied := withAccount(t, statement, ownID), withAccount(t, statement, awsID)
		if err := plain.Check(copied); (err != nil) != weaker || weaker && !strings.Contains(err.Error(), "Write "+ownID) {
			t.Errorf("%s: Check = %v, want an error: %t", statement, err, weaker)
		}
		resolved := aliased.Resolve(copied)
		for _, err := range []error{plain.Check(own), aliased.Check(copied), aliased.Check(resolved)} {
			if err != nil {
				t.Errorf("%s: %v", statement, err)
			}
		}
		want := decideInAccount(t, own)
		if got := decideInAccount(t, resolved); got != want {
			t.Errorf("%s: with an alias the decision is %d, want %d", statement, got, want)
		}
		if decideInAccount(t, copied) == want {
			t.Errorf("%s: the ID makes no difference, or Resolve changed its argument", statement)
		}
		if resolved == copied || aliased.Resolve(own) != own {
			t.Errorf("%s: only a policy with an alias should change", statement)
		}
	}
}

func TestHarmlessAccountIDs(t *testing.T) {
	for _, statement := range []string{
		denies + `"Resource":[` + ordersOf + `,"arn:aws:dynamodb:eu-1:` + ownID + `:table/orders"]`,
		denies + `"Resource":["arn:aws:dynamodb:*:*:table/ID","arn:aws:dynamodb:*:0000*:table/t","arn:aws:s3:::ID"]`,
		denies + anywhere + `"Condition":{"ForAnyValue:StringEquals":{"dynamodb:LeadingKeys":"ID"}}`,
		`"Effect":"Deny","Action":"*","Resource":["arn:aws:kinesis:eu-1:ID:stream/s","arn:aws:sqs:eu-1:ID:queue"]`,
		`"Effect":"Deny","Action":"kms:Decrypt","Resource":"arn:aws:kms:eu-1:ID:key/k"`,
	} {
		d := withAccount(t, statement, awsID)
		if err := (policy.Account{ID: ownID}).Check(d); err != nil {
			t.Errorf("%s: %v", statement, err)
		}
		if resolved := (policy.Account{ID: ownID, Aliases: []string{awsID}}).Resolve(d); decideInAccount(t, resolved) != decideInAccount(t, d) {
			t.Errorf("%s: an alias changes the decision", statement)
		}
	}
}
