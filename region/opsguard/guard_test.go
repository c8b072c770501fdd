package opsguard

import (
	"net/http"
	"testing"
)

func TestIncompleteRoutesAreRefused(t *testing.T) {
	for _, class := range []Class{0, Redacted, Operator, Filtered, Metrics} {
		if _, err := New(Options{}, []Route{{Pattern: "GET /x", Class: class, Handler: http.NotFoundHandler()}}); err == nil {
			t.Errorf("class %d: accepted a route without an action", class)
		}
	}
}
