package check_test

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

func TestBalanced(t *testing.T) {
	account := func(balance int, transfers ...int) check.Account {
		return check.Account{Balance: balance, Transfers: transfers}
	}
	for name, tt := range map[string]struct {
		a, b   check.Account
		broken string
	}{
		"whole transfers":        {account(0, 1, 2), account(20, 1, 2), ""},
		"lost money":             {account(5, 1), account(10, 1), check.TotalConstant},
		"overdraft":              {account(-1, 1), account(21, 1), check.NoOverdraft},
		"halves that cancel out": {account(5, 1), account(15, 2), check.TransfersWhole},
		"repeated transfer":      {account(0, 1, 1), account(20, 1, 1), check.TransfersWhole},
		"twice in one account":   {account(10, 1, 1), account(10), check.TransfersWhole},
	} {
		err := check.Balanced([]check.Account{tt.a, tt.b}, 20)
		if (err == nil) != (tt.broken == "") || err != nil && !strings.Contains(err.Error(), tt.broken) {
			t.Errorf("%s: got %v, want %q", name, err, tt.broken)
		}
	}
}
