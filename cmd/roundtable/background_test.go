package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestBackgroundCommand(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.RequestURI {
		case "GET /background", "POST /background/reset":
			fmt.Fprint(w, `{"minPercent":6.25,"maxPercent":100}`)
		case "POST /background/set?max=50&min=10%25":
			fmt.Fprint(w, `{"minPercent":10,"maxPercent":50}`)
		default:
			http.Error(w, "refused "+r.URL.RawQuery, http.StatusBadRequest)
		}
	}))
	defer node.Close()
	for args, want := range map[string]string{
		"":                       "at least 6.25% of each node's CPUs, and the CPU time that is idle. This is the default.\n",
		"--json":                 `"minPercent": 6.25`,
		"reset":                  "This is the default.",
		"set --min 10% --max 50": "at least 10% of each node's CPUs, and at most 50%.\n",
		"set --max 0":            "refused max=0",
		"set":                    "[min max] is required",
		"25%":                    "25%",
	} {
		if out, _, err := runCommand(t, "background "+args+" --endpoint "+node.URL); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("background %s: got %q and %v, want %q", args, out, err, want)
		}
	}
}
