package check

import (
	"errors"
	"strings"
	"testing"
)

func TestTokenCombinesAttempts(t *testing.T) {
	for responses, want := range map[string]struct {
		outcome    Outcome
		consistent bool
	}{
		"timeout ok":                          {Done, true},
		"ok timeout Throttling":               {Done, true},
		"Throttling":                          {Refused, true},
		"timeout Throttling":                  {Unknown, true},
		"TransactionInProgress":               {Unknown, true},
		"timeout TransactionCanceled":         {Refused, true},
		"TransactionCanceled timeout":         {Unknown, true},
		"TransactionCanceled ok":              {Done, true},
		"ok TransactionCanceled":              {Done, false},
		"timeout IdempotentParameterMismatch": {Unknown, false},
	} {
		var token Token
		var consistent bool
		for response := range strings.FieldsSeq(responses) {
			switch response {
			case "ok":
				consistent = token.Add(Done, nil)
			case "timeout":
				consistent = token.Add(Unknown, errors.New(response))
			default:
				consistent = token.Add(Refused, errors.New(response+"Exception"))
			}
		}
		if token.Outcome() != want.outcome || consistent != want.consistent {
			t.Errorf("%s: got %v and %t, want %+v", responses, token.Outcome(), consistent, want)
		}
	}
}
