package trigger

import (
	"testing"

	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
)

func TestPartialBatchResponses(t *testing.T) {
	records := []batchRecord{{sequenceNumber: "11", eventID: "c"}, {sequenceNumber: "12", eventID: "b"}, {sequenceNumber: "14", eventID: "a"}}
	for response, want := range map[string]int{
		``: 3, `[]`: 3, " [ ]\n": 3, `["14"]`: 0, `null`: 3, `{}`: 3, `{"batchItemFailures":[]}`: 3, `{"batchItemFailures":null}`: 3, `{"statusCode":500}`: 3,
		`{"batchItemFailures":[{"itemIdentifier":"14"},{"itemIdentifier":"12"}]}`: 1,
		`{"batchItemFailures":[{"itemIdentifier":"14"}]}`:                         2,
		`{"batchItemFailures":[{"itemIdentifier":"11"}]}`:                         0,
		`{"batchItemFailures":[{"itemIdentifier":"14"},{"itemIdentifier":"13"}]}`: 0,
		`{"batchItemFailures":[{"itemIdentifier":""}]}`:                           0,
		`{"batchItemFailures":[{"itemIdentifier":null}]}`:                         0,
		`{"batchItemFailures":[{"itemIdentifier":14}]}`:                           0,
		`{"batchItemFailures":[{"id":"14"}]}`:                                     0,
		`{"batchItemFailures":[{"itemIdentifier":"b"}]}`:                          1,
		`{"batchItemFailures":[null]}`:                                            0,
		`{"batchItemFailures":"14"}`:                                              0,
		`{"batchItemFailures":[`:                                                  0,
	} {
		result := function.Result{Payload: []byte(response)}
		if got, err := interpret(result, records, true); got != want || (err == nil) != (want == len(records)) {
			t.Errorf("%s: %d handled, error %v; want %d", response, got, err, want)
		}
		if got, err := interpret(result, records, false); got != len(records) || err != nil {
			t.Errorf("%s without partial responses: %d handled, error %v", response, got, err)
		}
		result.FunctionError = "Unhandled"
		if got, err := interpret(result, records, true); got != 0 || err == nil {
			t.Errorf("%s with a function error: %d handled, error %v", response, got, err)
		}
	}
}
