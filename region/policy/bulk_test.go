package policy

import (
	"fmt"
	"testing"
)

func TestUsesBulkActions(t *testing.T) {
	for action, want := range map[string]bool{
		"dynamodb:BulkPutItems": true, "dynamodb:StartBulkOperation": true, "dynamodb:Bulk*": true,
		"dynamodb:StartBulk*": false, "dynamodb:DescribeBulkOperation": false, "dynamodb:*": false, "*": false, "s3:GetObject": false,
	} {
		d, err := Parse(fmt.Appendf(nil, `{"Statement": {"Effect": "Allow", "Action": %q, "Resource": "*"}}`, action))
		if err != nil || d.UsesBulkActions() != want {
			t.Errorf("%s: want %t, error %v", action, want, err)
		}
	}
}
