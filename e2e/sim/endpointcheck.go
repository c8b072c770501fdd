package sim

import (
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// The guarantees of the global endpoint.
const (
	MovesKeepWrites       = "a client of the global endpoint reads each of its acknowledged writes"
	MovesRepeatNothing    = "the global endpoint runs a write at most once, and not if it refuses it"
	MovesAvoidConflicts   = "a handover causes no conflict"
	TakeoverListsLosses   = "a write that a takeover loses is in a conflict log"
	TakeoverInTime        = "requests succeed soon after a takeover is due"
	TakeoverNeedsMajority = "only a majority of the regions takes over"
	ClientsReturn         = "after healing, all nodes agree that each region serves its own clients"
)

func violation(promise, format string, args ...any) error {
	return &check.Violation{Promise: promise, Detail: fmt.Sprintf(format, args...)}
}

// increments has the outcomes of one client's writes. Each appends its index to a list, so unlike
// a sum, the list shows a lost write even beside those of unknown outcome.
type increments []check.Outcome

// checkOnce checks that a list has no write twice, and none that was refused.
func (all increments) checkOnce(list []int) error {
	for i, n := range list {
		if slices.Contains(list[:i], n) || all[n] == check.Refused {
			return violation(MovesRepeatNothing, "write %d is in %v; refused: %t", n, list, all[n] == check.Refused)
		}
	}
	return nil
}

// checkKept checks that a list has each acknowledged write.
func (all increments) checkKept(promise string, list []int) error {
	for n, outcome := range all {
		if outcome == check.Done && !slices.Contains(list, n) {
			return violation(promise, "write %d is not in %v", n, list)
		}
	}
	return nil
}

// checkRead checks a consistent read without takeovers. earlier is the result of the previous one.
func (all increments) checkRead(earlier, list []int) error {
	if len(list) < len(earlier) || !slices.Equal(list[:len(earlier)], earlier) {
		return violation(MovesKeepWrites, "%v was read after %v", list, earlier)
	}
	return all.checkKept(MovesKeepWrites, list)
}
