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

func TestIncompleteRoutesAreRefused(t *testing.T) {
	for _, class := range []Class{0, Redacted, Operator, Filtered, Metrics} {
		if _, err := New(Options{}, []Route{{Pattern: "GET /x", Class: class, Handler: http.NotFoundHandler()}}); err == nil {
			t.Errorf("class %d: accepted a route without an action", class)
		}
	}
}

func TestSignedRequestRepeatsOnlySets(t *testing.T) {
	guard := must.Get(New(Options{
		ChecksCredentials: true,
		Authenticate:      func(string, *http.Request, []byte) (*policy.Principal, error) { return &policy.Principal{}, nil },
		Authorize:         func(*awsjson.Request, string, string) error { return nil },
	}, []Route{{
		Pattern: "/", Class: Operator, Action: "Import", Resource: func(*http.Request) string { return "cluster" },
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), Sets: []string{"keep"},
	}}))
	for query, want := range map[string]int{"keep=b&keep=a": http.StatusOK, "region=a&region=b": http.StatusForbidden} {
		r, w := httptest.NewRequest(http.MethodGet, "/?"+query, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "signed")
		if guard.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		}
	}
}

func TestKeyThatCannotBeCheckedIsRetried(t *testing.T) {
	for status, want := range map[int]int{http.StatusServiceUnavailable: http.StatusServiceUnavailable, http.StatusBadRequest: http.StatusForbidden} {
		o := Options{ChecksCredentials: true, Authenticate: func(string, *http.Request, []byte) (*policy.Principal, error) {
			return nil, &awsjson.Exception{Status: status, Name: "Name", Message: "Try again.", Err: errors.New("cause")}
		}}
		g, err := New(o, []Route{{Pattern: "/", Class: Filtered, Action: "GetStatus", Resource: func(*http.Request) string { return "*" }}})
		if err != nil {
			t.Fatal(err)
		}
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Authorization", "AWS4-HMAC-SHA256")
		if g.ServeHTTP(w, r); w.Code != want || want != http.StatusForbidden && w.Body.String() != "Name: Try again.\n" {
			t.Errorf("got %d %q, want %d", w.Code, w.Body, want)
		}
	}
}
