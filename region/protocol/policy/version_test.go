package policy_test

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestRequiredVersion(t *testing.T) {
	for elements, want := range map[string]command.ClusterVersion{
		`"Action": "dynamodb:*"`: 0,
		`"Action": "*", "Condition": {"Null": {"aws:TagKeys": true, "aws:SourceVpce": true}}`: 0,
		`"Action": "*", "Condition": {"Null": {"kms:ViaService": true}}`:                      13,
	} {
		for _, parse := range []func([]byte) (*policy.Document, error){policy.Parse, policy.ParseSession} {
			d, err := parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Deny", "Resource": "*", %s}}`, elements))
			if err != nil {
				t.Fatal(err)
			}
			if got, reason := d.RequiredVersion(); got != want || (reason == "") != (want == 0) {
				t.Errorf("%s: version %d (%q), want %d", elements, got, reason, want)
			}
		}
	}
}
