package policy_test

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
)

func TestWhatVersion12WouldIgnoreIsSavedOnlyFromVersion13(t *testing.T) {
	for _, tc := range []struct {
		effect, condition string
		want              command.ClusterVersion
	}{
		{"Deny", `"DateLessThan": {"aws:TokenIssueTime": "2030-01-01T00:00:00Z"}`, 13},
		{"Deny", `"Bool": {"aws:MultiFactorAuthPresent": false}`, 13},
		{"Deny", `"Null": {"aws:FederatedProvider": false}`, 13},
		{"Deny", `"StringLike": {"aws:UserAgent": "x*"}`, 13},
		{"Allow", `"StringNotLike": {"aws:Referer": "x*"}`, 13},
		{"Deny", `"BoolIfExists": {"aws:MultiFactorAuthPresent": false}`, 0},
		{"Allow", `"StringLike": {"aws:UserAgent": "x*"}`, 0},
		{"Deny", `"StringEquals": {"aws:SourceVpce": "x"}`, 0},
	} {
		d := read(t, fmt.Sprintf(`{"Effect": %q, "Action": "*", "Resource": "*", "Condition": {%s}}`, tc.effect, tc.condition))
		if got, reason := d.VersionToSave(); got != tc.want || !worksAtVersion12(d) {
			t.Errorf("%s with %s: version %d (%s); can be restored at version 12: %t", tc.effect, tc.condition, got, reason, worksAtVersion12(d))
		}
	}
}
