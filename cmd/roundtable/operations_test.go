package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// An unset shell variable gives an empty argument.
func TestEmptyNameIsRefused(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("got a request for %s", r.URL) }))
	defer server.Close()
	if err := changeNode(t.Context(), server.URL, "", "drain", false); err == nil || !strings.Contains(err.Error(), "a name is empty") {
		t.Errorf("got %v", err)
	}
	for _, name := range []string{".", ".."} {
		if err := changeNode(t.Context(), server.URL, name, "drain", false); err == nil || !strings.Contains(err.Error(), "not valid names") {
			t.Errorf("node %q: got %v", name, err)
		}
	}
}

func TestChangesAtTheAPIPort(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amzn-Requestid", "1")
		http.Error(w, `{"__type":"com.amazon.coral.service#UnknownOperationException"}`, http.StatusBadRequest)
	}))
	defer api.Close()
	for _, args := range []string{"replication wait orders", "node drain a", "region evacuate eu", "backup restore --dry-run"} {
		if _, _, err := runCommand(t, args+" --endpoint "+api.URL); err == nil || !strings.Contains(err.Error(), "not a node's operations port") {
			t.Errorf("%s: %v", args, err)
		}
	}
}

// Common wrong values for the operations endpoint, and the resulting messages.
func TestStatusOfSomethingElse(t *testing.T) {
	clients := httptest.NewServer(http.NotFoundHandler())
	defer clients.Close()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("hello")) }))
	defer other.Close()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody := free.Addr().String()
	free.Close()
	for endpoint, want := range map[string]string{
		clients.URL:        "--ops-listen",
		other.URL:          "not a status",
		"http://" + nobody: "connection refused: set --endpoint",
		nobody:             "connection refused: set --endpoint",
	} {
		if _, err := ask(t.Context(), endpoint); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, which does not say %q", endpoint, err, want)
		}
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"region":"eu"}`)) }))
	defer node.Close()
	if s, err := ask(t.Context(), strings.TrimPrefix(node.URL, "http://")); err != nil || s.Region != "eu" {
		t.Errorf("without http://: %+v, %v", s, err)
	}
}

func TestIndexVerifyReportsAPendingRebuild(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"items":5,"entries":7,"stale":2,"rebuilding":2}`))
	}))
	defer node.Close()
	var out, progress strings.Builder
	if _, err := verifyIndexes(t.Context(), node.URL, "orders", &out, &progress); err == nil {
		t.Error("the command succeeded although differences remain")
	}
	if got := out.String(); strings.Contains(got, "repaired") || !strings.Contains(got, "2 remain until a partitioned index is rebuilt") {
		t.Errorf("got %q", got)
	}
}

// TestIndexVerify follows the parts of a table to the end, and adds them up.
func TestIndexVerify(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.FormValue("table") != "a b" {
			http.Error(w, "no such table", http.StatusBadRequest)
			return
		}
		response := `{"items":2,"entries":3,"missing":1,"next":"//4="}`
		if r.FormValue("from") == "//4=" {
			response = `{"items":5,"entries":7,"stale":2,"leftOver":1}`
		}
		_, _ = w.Write([]byte(response))
	}))
	defer node.Close()
	var out, progress strings.Builder
	if _, err := verifyIndexes(t.Context(), node.URL, "a b", &out, &progress); err != nil {
		t.Fatal(err)
	}
	if want := "a b: 7 items and 10 index entries compared, repaired 1 missing, 2 stale and 1 orphaned entries\n"; out.String() != want {
		t.Errorf("told %q, want %q", out.String(), want)
	}
	if want := "a b: 2 items and 3 index entries compared, repaired 1 missing, 0 stale and 0 orphaned entries, in progress\n"; progress.String() != want {
		t.Errorf("told %q on the way, want %q", progress.String(), want)
	}
	if _, err := verifyIndexes(t.Context(), node.URL, "other", &out, &progress); err == nil || !strings.Contains(err.Error(), "no such table") {
		t.Errorf("of a table that is not there: %v", err)
	}
}

// TestReplicationVerify follows a comparison to its end, and tells what came of it.
func TestReplicationVerify(t *testing.T) {
	results := `[{"region":"ap","items":7},{"region":"us","items":7,"here":1,"there":2}]`
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != "/replication/a b/verify" {
			http.Error(w, "no such table", http.StatusBadRequest)
			return
		}
		response := `{"run":"x/1","items":5,"percent":35,"results":[]}`
		if r.FormValue("run") == "x/1" {
			response = `{"run":"x/1","done":true,"items":14,"results":` + results + `}`
		}
		_, _ = w.Write([]byte(response))
	}))
	defer node.Close()
	var out, progress strings.Builder
	if _, err := verifyReplicas(t.Context(), node.URL, "a b", "", &out, &progress); err != nil {
		t.Fatal(err)
	}
	if want := "a b, ap: 7 items compared, nothing is missing\na b, us: 7 items compared, 1 repaired in this region and 2 in the other\n"; out.String() != want {
		t.Errorf("told %q, want %q", out.String(), want)
	}
	if want := "a b: 5 items hashed, in progress (35%)\n"; progress.String() != want {
		t.Errorf("told %q on the way, want %q", progress.String(), want)
	}
	out.Reset()
	results = `[{"region":"us","items":0,"trouble":"it is away"}]`
	if _, err := verifyReplicas(t.Context(), node.URL, "a b", "", &out, &progress); err == nil || !strings.Contains(out.String(), "not compared: it is away") {
		t.Errorf("of a region that is away: %v, %q", err, out.String())
	}
	if _, err := verifyReplicas(t.Context(), node.URL, "other", "", &out, &progress); err == nil || !strings.Contains(err.Error(), "no such table") {
		t.Errorf("of a table that is not there: %v", err)
	}
}
