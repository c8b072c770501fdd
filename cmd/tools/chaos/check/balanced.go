package check

import (
	"errors"
	"fmt"
	"slices"
)

// The guarantees that Balanced checks.
const (
	TotalConstant  = "the accounts always hold the same total"
	NoOverdraft    = "no balance is negative"
	TransfersWhole = "a transfer changes both of its accounts once, or neither"
)

// Account is a balance, and the numbers of the transfers that have changed it, in order.
type Account struct {
	Balance   int
	Transfers []int
}

// Balanced checks a snapshot of accounts that transfer money only among themselves.
func Balanced(accounts []Account, total int) error {
	var wrongTotal, overdrawn, partial []string
	sum, changed := 0, map[int][]int{}
	for i, a := range accounts {
		if sum += a.Balance; a.Balance < 0 {
			overdrawn = append(overdrawn, fmt.Sprintf("account %d has %d", i, a.Balance))
		}
		for _, n := range a.Transfers {
			changed[n] = append(changed[n], i)
		}
	}
	if sum != total {
		wrongTotal = []string{fmt.Sprintf("%d instead of %d: %v", sum, total, accounts)}
	}
	for n, in := range changed {
		if len(in) != 2 || in[0] == in[1] {
			partial = append(partial, fmt.Sprintf("transfer %d has changed the accounts %v", n, in))
		}
	}
	slices.Sort(partial)
	return errors.Join(report(TotalConstant, wrongTotal), report(NoOverdraft, overdrawn), report(TransfersWhole, partial))
}
