package control

import (
	"context"

	"github.com/roundtabledb/roundtable/region/policy"
)

// maxFindings bounds the log lines that one request can cause.
const maxFindings = 20

// lintPolicy logs the statements of a new resource policy that can never match. They are not an
// error: DynamoDB accepts an Allow for another account, so templates written for it have those.
func (a *Control) lintPolicy(ctx context.Context, table, streamLabel, text string) {
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return // normalizePolicy refuses it
	}
	arn := a.arn(table)
	if streamLabel != "" {
		arn += "/stream/" + streamLabel
	}
	findings := a.policyAccount().Resolve(d).Lint(policy.Scope{Account: a.account, Resource: arn})
	for _, f := range findings[:min(len(findings), maxFindings)] {
		a.log.WarnContext(ctx, "policy statement can never match", "policy", arn, "statement", f.Statement, "reason", f.Reason, "total", len(findings))
	}
}
