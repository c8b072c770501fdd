package identity

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestMisspeltDenyIsReportedAndStillLoads(t *testing.T) {
	for action, reported := range map[string]bool{"dynamodb:Scan": false, "dynamdb:Scan": true, "iam:CreateUsr": true} {
		text := `{"Statement": {"Effect": "Deny", "Action": "` + action + `", "Resource": "*"}}`
		user := named(User, "app").Edit(start, func(d *Draft) { d.Set(Inline+"p", text) })
		managed := named(Policy, "p").Edit(start, func(d *Draft) { d.SetDefault(d.AddVersion(text)) })
		for _, e := range []*Entity{user, managed} {
			conflicts := strings.Join(empty().With(e).Conflicts(ProfileFile(nil, policy.Account{})), "")
			if err := e.Check(policy.Account{}); err != nil || strings.Contains(conflicts, action) != reported {
				t.Errorf("%s in a %s: %v, conflicts %q", action, e.Kind(), err, conflicts)
			}
		}
	}
}
