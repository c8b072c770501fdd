package trigger

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
)

// These errors never quote the response, which may contain items.
var (
	errItemFailures    = errors.New("the function reported batch item failures")
	errInvalidResponse = errors.New("the function returned an invalid batchItemFailures response")
)

// emptyResponse matches no text and an empty list, which Lambda takes for a success like null and {}.
var emptyResponse = regexp.MustCompile(`^\s*(\[\s*\]\s*)?$`)

// interpret returns how many records of a batch the function has handled, and an error unless that
// is all. With partial batch responses, the lowest sequence number that failed decides, and a
// response that cannot be understood fails the whole batch.
func interpret(result function.Result, records []batchRecord, partial bool) (handled int, _ error) {
	if result.FunctionError != "" {
		return 0, fmt.Errorf("the function failed: %s", cmp.Or(result.Cause, result.FunctionError))
	}
	if !partial || emptyResponse.Match(result.Payload) {
		return len(records), nil
	}
	var response struct {
		BatchItemFailures []struct{ ItemIdentifier string }
	}
	if json.Unmarshal(result.Payload, &response) != nil {
		return 0, errInvalidResponse
	}
	handled = len(records)
	if len(response.BatchItemFailures) == 0 {
		return handled, nil
	}
	// A function may name a record by its eventID, which earlier releases set to the sequence number.
	positions := make(map[string]int, 2*len(records))
	for i, r := range records {
		positions[r.sequenceNumber], positions[r.eventID] = i, i
	}
	for _, failure := range response.BatchItemFailures {
		i, found := positions[failure.ItemIdentifier]
		if !found {
			return 0, errInvalidResponse
		}
		handled = min(handled, i)
	}
	return handled, errItemFailures
}
