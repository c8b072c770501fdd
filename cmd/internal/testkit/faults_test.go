package testkit

import (
	"net/http"
	"slices"
	"testing"
)

const getOrder = `{"TableName":"orders","Key":{"id":{"S":"1"}}}`

func TestFaultsOfParallelWorkers(t *testing.T) {
	t.Parallel()
	for _, isolate := range []bool{false, true} {
		f := start(t, Options{Regions: []string{"a"}, IsolateKeys: isolate})
		if f.create("one", "a"); isolate {
			f.create("two", "a")
		}
		f.post("inject-fault", `{"accessKeyId":"one","kind":"throttle","operation":"GetItem","table":"orders","count":3}`)
		f.call("two", "a", "GetItem", getOrder, "{}")
		f.call("one", "a", "GetItem", getOrder, "ThrottlingException")
		f.post("clear-faults", `{"accessKeyId":"two"}`)
		left := f.send("GET /dev?accessKeyId=one", "", http.StatusOK, "").Faults
		if want := []PendingFault{{Kind: "throttle", Operation: "GetItem", Table: "orders", Count: 2}}; !slices.Equal(left, want) {
			t.Errorf("%v are left, want %v", left, want)
		}
		f.post("clear-faults", `{"accessKeyId":"one"}`)
		f.call("one", "a", "GetItem", getOrder, "{}")

		f.post("inject-fault", `{"accessKeyId":"one","anyAccessKey":true,"kind":"throttle","count":3}`)
		f.call("two", "a", "GetItem", getOrder, map[bool]string{false: "ThrottlingException", true: "{}"}[isolate])
		f.post("reset", `{"accessKeyId":"one"}`)
		f.create("one", "a")
		f.call("one", "a", "GetItem", getOrder, "{}")
	}
}

func TestFaultRefusals(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{"a"}})
	for body, want := range map[string]string{
		`{}`:                                           "kind is required",
		`{"kind":"meteor"}`:                            "unknown kind",
		`{"kind":"delay"}`:                             "needs a positive delay",
		`{"kind":"delay","delay":"16s"}`:               "at most 15s",
		`{"kind":"throttle","delay":"1s"}`:             "takes no delay",
		`{"kind":"throttle","count":0}`:                "positive whole number",
		`{"kind":"throttle","count":1000001}`:          "from 1 to 1000000",
		`{"kind":"throttle","table":"a b c"}`:          "not the name of a table",
		`{"kind":"throttle","operation":"ListTables"}`: "has no faults",
		`{"kind":"reorder","operation":"Query"}`:       "Query cannot have",
		`{"kind":"late-expiry","count":1}`:             "no count",
		`{"kind":"throttle","regions":["a"]}`:          "unknown field",
	} {
		f.send("POST /dev/inject-fault", body, http.StatusBadRequest, want)
	}
	if left := f.post("inject-fault", `{"kind":"delay","delay":"15s","count":1000000}`).Faults; len(left) != 1 {
		t.Errorf("%v are pending", left)
	}
}
