package check

import (
	"fmt"
	"strings"
)

// Token combines the responses to successive attempts with one ClientRequestToken. The zero value has none.
type Token struct{ committed, pending bool }

// Add records an attempt: Done, Refused for HTTP status 400, or else Unknown. It returns false if the
// response contradicts an earlier one.
//
// A cancellation also covers all earlier attempts, because applications submit a new transaction after
// it. So does the refusal of a read-only region. Any other, such as a ThrottlingException, covers only its own attempt.
func (t *Token) Add(outcome Outcome, err error) (consistent bool) {
	switch text := fmt.Sprint(err); {
	case outcome == Done:
		t.committed = true
	case outcome == Unknown, strings.Contains(text, "TransactionInProgressException"):
		t.pending = true
	case strings.Contains(text, "TransactionCanceledException"), strings.Contains(text, "ReadOnlyRegionException"):
		t.pending = false
		return !t.committed
	case strings.Contains(text, "IdempotentParameterMismatch"):
		return false
	}
	return true
}

// Outcome returns what the client knows about the transaction.
func (t *Token) Outcome() Outcome {
	switch {
	case t.committed:
		return Done
	case t.pending:
		return Unknown
	}
	return Refused
}
