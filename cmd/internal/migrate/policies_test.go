package migrate

import (
	"fmt"
	"strings"
	"testing"
)

const (
	oldARN = "arn:aws:dynamodb:eu-west-1:111111111111:table/t"
	newARN = "arn:aws:dynamodb:us-east-1:222222222222:table/new"
)

func policyOf(effect, account, resource, condition string) string {
	return fmt.Sprintf(`{"Statement":[{"Action":"dynamodb:*",%s"Effect":%q,"Principal":{"AWS":["%s","arn:aws:iam::%[3]s:user/t"]},"Resource":%q}]}`, condition, effect, account, resource)
}

func TestPoliciesAreRewrittenForTheTarget(t *testing.T) {
	const keys = `"Condition":{"ForAnyValue:StringEquals":{"dynamodb:LeadingKeys":["111111111111","` + oldARN + `"]}},`
	for _, c := range []struct{ from, to, resource, condition, want string }{
		{oldARN, newARN, oldARN, "", newARN},
		{oldARN, newARN, oldARN, keys, newARN},
		{oldARN, newARN, "*", "", "*"},
		{oldARN, newARN, oldARN + "/index/t", "", newARN + "/index/t"},
		{oldARN, newARN, "arn:aws:dynamodb:*:*:table/t/*", "", "arn:aws:dynamodb:*:*:table/new/*"},
		{oldARN + "/stream/2026-01-01T00:00:00.000", newARN + "/stream/2027", oldARN + "/stream/2026-01-01T00:00:00.000", "", newARN + "/stream/2027"},
		{"", newARN, oldARN, "", newARN},
		// These would deny nothing.
		{oldARN, newARN, oldARN + "*", "", ""},
		{"", newARN, oldARN + "*", "", ""},
		{oldARN, newARN, "arn:aws:dynamodb:eu-*:111111111111:table/t", "", ""},
		{oldARN, newARN, oldARN, `"Condition":{"StringEquals":{"aws:RequestedRegion":"eu-west-1"}},`, ""},
	} {
		got, err := rewritePolicy(policyOf("Deny", "111111111111", c.resource, c.condition), c.from, c.to, []string{"t"})
		if c.want == "" && (err == nil || !strings.Contains(err.Error(), "would not apply")) || c.want != "" && (err != nil || got != policyOf("Deny", "222222222222", c.want, c.condition)) {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

func TestWeakerPolicyPreventsTheCutover(t *testing.T) {
	oldDeny, newDeny := policyOf("Deny", "111111111111", oldARN, ""), policyOf("Deny", "222222222222", newARN, "")
	oldAllow, newAllow := policyOf("Allow", "111111111111", oldARN, ""), policyOf("Allow", "222222222222", newARN, "")
	for name, c := range map[string]struct {
		source, target, fails string
		skip, refused         bool
	}{
		"equal":         {source: oldDeny, target: newDeny},
		"new Deny":      {source: oldDeny, refused: true},
		"revoked Allow": {target: newAllow, refused: true},
		"unreadable":    {fails: accessDenied, refused: true},
		"other error":   {fails: notFound, refused: true},
		"new Allow":     {source: oldAllow},
		"stricter":      {target: newDeny},
		"waived":        {source: oldDeny, skip: true},
	} {
		runLive(t, name, func(l *live) {
			l.from.arn, l.to.arn, l.job.SkipPolicies = oldARN, newARN, c.skip
			l.start()
			l.from.with(func() {
				l.from.policies, l.from.policyError = map[string]string{oldARN: c.source}, c.fails
				l.to.with(func() { l.to.policies = map[string]string{newARN: c.target} })
			})
			if c.refused {
				l.expect(l.cutover.Run(l.Context()), "--accept policies if")
				l.cutover.Accept = []string{kindPolicies}
			}
			l.finish()
		})
	}
}

func TestUnreadablePolicyStopsTheCopy(t *testing.T) {
	for response, want := range map[string]string{"AccessDeniedException": "--skip-policies", "UnknownOperationException": ""} {
		runLive(t, response, func(l *live) {
			l.from.set(1, number(1))
			l.job.Follow, l.from.policyError = false, response
			l.expect(l.job.Run(l.Context()), want)
			if written := len(l.to.snapshot()) > 0; written != (want == "") {
				l.Errorf("items were written: %t", written)
			}
			l.job.SkipPolicies = true
			l.expect(l.job.Run(l.Context()), "")
		})
	}
}

func TestInheritedTagsStopTheCopy(t *testing.T) {
	runLive(t, "replica", func(l *live) {
		l.from.set(1, number(1))
		l.job.Follow, l.from.inherited = false, []string{"frozen"}
		l.expect(l.job.Run(l.Context()), `inherited the tags ["frozen"]`)
		if len(l.to.snapshot()) > 0 {
			l.Errorf("items were written")
		}
		l.job.SkipPolicies = true
		l.expect(l.job.Run(l.Context()), "")
	})
}
