package lab

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

// failingRegion has no tables, and fails its first requests.
type failingRegion struct{ failures, requests int }

func (f *failingRegion) RoundTrip(*http.Request) (*http.Response, error) {
	status, name := http.StatusBadRequest, notFound
	if f.requests++; f.requests <= f.failures {
		status, name = http.StatusInternalServerError, "InternalServerError"
	}
	w := httptest.NewRecorder()
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"__type":"dynamodb#%s","message":"sorry"}`, name)
	return w.Result(), nil
}

func TestOwnRequestsRetryInternalErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			failures, requests int
			want               string
		}{
			{0, 1, "<nil>"},
			{3, 4, "<nil>"},
			{100, 10, "DescribeTable in amber, attempt 10: InternalServerError: sorry"},
		} {
			f := &failingRegion{failures: test.failures}
			g := &region{name: "amber", endpoint: dynamo.Endpoint{URL: "http://127.0.0.1", Client: &http.Client{Transport: f}}}
			if err := g.lacks(t.Context(), &Table{Name: "stock"}); fmt.Sprint(err) != test.want || f.requests != test.requests {
				t.Errorf("%d failures: %v after %d requests, want %s after %d", test.failures, err, f.requests, test.want, test.requests)
			}
		}
	})
}
