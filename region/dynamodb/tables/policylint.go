package tables

import (
	"context"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// maxFindings bounds the log lines that one request can cause.
const maxFindings = 20

// lintPolicy logs the statements of a new resource policy that can never match. They are not an
// error: DynamoDB accepts an Allow for another account, so templates written for it have those.
func (pc *policyChecker) lintPolicy(ctx context.Context, table, streamLabel, text string) {
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return // normalizePolicy refuses it
	}
	resource := arn.Table(pc.region, pc.account.ID, table)
	if streamLabel != "" {
		resource += "/stream/" + streamLabel
	}
	findings := pc.account.Resolve(d).Lint(policy.Scope{Account: pc.account.ID, Exists: pc.account.Exists, Resource: resource})
	for _, f := range findings[:min(len(findings), maxFindings)] {
		pc.log.WarnContext(ctx, "policy statement can never match", "policy", resource, "statement", f.Statement, "reason", f.Reason, "total", len(findings))
	}
}
