package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOutageReport(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	const (
		plan   = `"periods":[{"source":"us","since":"2026-03-01T09:00:00Z","until":"2026-03-01T10:00:00Z"}]`
		during = `{"region":"us","at":"2026-03-01T09:30:00Z"}`
		log    = `"dropped":{"exact":true},"conflicts":[{"key":"loser","lost":` + during + `},{"key":"beaten","won":` + during + `},
			{"key":"unrelated","lost":{"region":"us","at":"2026-03-01T08:00:00Z"}},
			{"key":"unrelated","lost":{"region":"ap","at":"2026-03-01T09:30:00Z"}}]`
	)
	run := func(changed map[string]string, flags ...string) (string, error) {
		answers := map[string]string{
			"/outage/orders ":         plan,
			"/outage/orders/writes ":  `"writes":[{"key":"first","current":null}],"next":"2"`,
			"/outage/orders/writes 2": `"writes":[{"key":"second","overwrittenBy":{},"current":{}},{"key":"third","merged":["a"],"current":{}}]`,
			"/conflicts/orders ":      `"region":"eu","replicas":["us"],` + log,
			"/conflicts/orders us":    `"region":"us",` + log,
		}
		maps.Copy(answers, changed)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if response := answers[r.URL.Path+" "+r.FormValue("from")+r.FormValue("region")]; response != "" {
				fmt.Fprintf(w, "{%s}", response)
			} else {
				http.Error(w, "down", http.StatusServiceUnavailable)
			}
		}))
		defer node.Close()
		var out strings.Builder
		cmd := root(nil)
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append([]string{"replication", "outage", "orders", "--endpoint", node.URL}, flags...))
		err := cmd.ExecuteContext(t.Context())
		return strings.Join(strings.Fields(out.String()), " "), err
	}
	out, err := run(nil)
	for _, want := range []string{`current (deleted) "first"`, `overwritten "second"`, `merged "third" (still in ["a"])`, "loser", "beaten"} {
		if err != nil || strings.Count(out, want) != 1 || strings.Contains(out, "unrelated") {
			t.Errorf("want %s once, got %s, %v", want, out, err)
		}
	}
	for gap, changed := range map[string]map[string]string{
		"backlog":                 {"/outage/orders ": plan + `,"gaps":["backlog"]`},
		"tombstones":              {"/outage/orders/writes 2": `"gaps":["tombstones"]`},
		"us stopped early":        {"/outage/orders/writes 2": ""},
		"conflicts stopped early": {"/conflicts/orders ": ""},
		"only in us":              {"/conflicts/orders us": ""},
		"us has dropped 3":        {"/conflicts/orders us": `"region":"us","dropped":{"count":3,"exact":true}`},
	} {
		out, err := run(changed, "--json")
		if err == nil || !strings.Contains(err.Error(), gap) || !strings.Contains(out, gap) || !strings.HasPrefix(out, `{"late":{"key":"first"`) {
			t.Errorf("want a partial report and the error %q, got %s, %v", gap, out, err)
		}
	}
}
