package opsguard

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestPoliciesSeeTheHeadersOfAnOperator(t *testing.T) {
	guard := must.Get(New(Options{
		ChecksCredentials: true,
		Authenticate:      func(string, *http.Request, []byte) (*policy.Principal, error) { return new(policy.Principal), nil },
		Authorize: func(r *awsjson.Request, _, _ string) error {
			if r.HTTP == nil || r.HTTP.UserAgent() == "denied" {
				return errors.New("denied")
			}
			return nil
		},
	}, []Route{{
		Pattern: "/", Class: Operator, Action: "Change", Resource: func(*http.Request) string { return "cluster" },
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
	}}))
	for agent, want := range map[string]int{"denied": http.StatusForbidden, "other": http.StatusOK} {
		r, w := httptest.NewRequest(http.MethodPost, "/", nil), httptest.NewRecorder()
		r.Header = http.Header{"Authorization": {"signed"}, "User-Agent": {agent}}
		if guard.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s: %d %s", agent, w.Code, w.Body)
		}
	}
}
