package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/admin"
)

var listedLinks = []admin.LinkStatus{
	{Region: "ap", Source: admin.SourceCatalog, InRemotes: true, State: admin.LinkUnlinked},
	{Region: "sa", Source: admin.SourceRemotes, Addresses: []string{"s:1"}, InRemotes: true, State: admin.LinkPartial,
		Nodes: []admin.NodeLink{{Node: "a", Reason: "refused"}, {Node: "b", Connected: true}, {Node: "c", Reason: "refused"}}},
	{Region: "us", Source: admin.SourceCatalog, Addresses: []string{"u:1", "v:1"}, Bandwidth: 12_500_000, State: admin.LinkUp,
		Nodes: []admin.NodeLink{{Node: "a", Connected: true}}},
}

// runRegion returns the command's output, and the change that it requested.
func runRegion(t *testing.T, args string) (out, requested string, err error) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			requested = r.RequestURI
		} else {
			_ = json.NewEncoder(w).Encode(listedLinks)
		}
	}))
	var printed strings.Builder
	cmd := regionCommand()
	cmd.SilenceUsage = true
	cmd.SetArgs(append(strings.Fields(args), "--endpoint", node.URL))
	cmd.SetOut(&printed)
	cmd.SetErr(io.Discard)
	err = cmd.ExecuteContext(t.Context())
	node.Close()
	return printed.String(), requested, err
}

func TestRegionChanges(t *testing.T) {
	for args, want := range map[string]string{
		"link us u:1,v:1 w:1 --bandwidth 10MB":   "/regions/us/link?addresses=u%3A1%2Cv%3A1%2Cw%3A1&bandwidth=10000000",
		"link us --use-remotes --bandwidth none": "/regions/us/link?bandwidth=0&use-remotes=",
		"unlink us --force":                      "/regions/us/unlink?force=",
		"link us --accept 7f":                    "/regions/us/link?accept=7f",
		"link us --bandwidth=":                   "",
		"link us=u:1":                            "",
		"unlink ..":                              "",
	} {
		if _, got, err := runRegion(t, args); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: requested %q, %v; want %q", args, got, err, want)
		}
	}
}

func TestRegionList(t *testing.T) {
	const want = `REGION  SOURCE                         STATE     NODES   BANDWIDTH  ADDRESSES
ap      catalog (overrides --remotes)  unlinked  -       -          -
sa      remotes                        partial   1 of 3  -          s:1
us      catalog                        up        1 of 1  12.5 MB/s  u:1 v:1

sa, from a, c: refused
`
	if out, _, err := runRegion(t, "list"); err != nil || out != want {
		t.Errorf("got %v:\n%s", err, out)
	}
	var links []admin.LinkStatus
	if out, _, err := runRegion(t, "list --json"); err != nil || json.Unmarshal([]byte(out), &links) != nil || !reflect.DeepEqual(links, listedLinks) {
		t.Errorf("--json: %v:\n%s", err, out)
	}
}

func TestParseBandwidth(t *testing.T) {
	for text, want := range map[string]int64{"none": 0, "10MB": 10e6, "1.5 GB/s": 1.5e9, "8MiB": 8 << 20, "100Mbit": 12.5e6, "500kB": 500e3} {
		if got, err := parseBandwidth("bandwidth", text); err != nil || got != want {
			t.Errorf("%q = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "10", "10Mb", "10mb", "-1MB", "0MB", "MB", "1e3MB", "9999999999999999999GB"} {
		if got, err := parseBandwidth("bandwidth", text); err == nil {
			t.Errorf("%q = %d, want an error", text, got)
		}
	}
}

func TestFailedEvacuationSaysWhetherWritesAreRefused(t *testing.T) {
	for status, want := range map[int]string{0: "may already refuse writes", 503: "may already refuse writes", 504: "still refuses writes", 403: "cause"} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if status == 0 {
				panic(http.ErrAbortHandler) // the node crashes
			}
			http.Error(w, "cause", status)
		}))
		cmd := regionCommand()
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs([]string{"evacuate", "eu", "--timeout", "1ns", "--endpoint", node.URL})
		err := cmd.ExecuteContext(t.Context())
		node.Close()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "region resume") == (status == 403) {
			t.Errorf("status %d: got %v, want %q", status, err, want)
		}
	}
}

func TestEvacuationWithoutASuccessorNeedsForce(t *testing.T) {
	var requests []string
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/regions/") {
			return
		}
		if requests = append(requests, r.Method+" "+r.URL.Query().Get("force")); r.Method == http.MethodPost {
			http.Error(w, "pending", http.StatusGatewayTimeout)
			return
		}
		_, _ = w.Write([]byte(`{"tables": [{"name": "orders", "replicas": ["us"], "evacuated": true}]}`))
	}))
	defer node.Close()
	t.Setenv("ROUNDTABLE_FORCE", "true")
	for flag, want := range map[string]string{"": "POST ,GET ", " --force": "POST true,GET "} {
		requests = nil
		out, _, err := runCommand(t, "region evacuate eu --endpoint "+node.URL+flag)
		if (err == nil) != (flag != "") || strings.Join(requests, ",") != want || !strings.Contains(out, "none of these regions accepts writes to orders") {
			t.Errorf("%q: got %v after %q:\n%s", flag, err, requests, out)
		}
	}
}
