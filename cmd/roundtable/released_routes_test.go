package main

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	deployment "github.com/roundtabledb/roundtable/cmd/tools/local"
)

// TestReleasedRoutes asks a running node for each route in testdata/released/routes.
func TestReleasedRoutes(t *testing.T) {
	t.Setenv(asProgram, "1")
	d, err := deployment.New(deployment.Options{Binary: os.Args[0], Folder: t.TempDir(), Nodes: 1, Args: []string{"--pprof"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	ports := map[string]string{"api": d.Nodes()[0].API, "operations": d.Nodes()[0].Operations}
	serves := func(route string) bool {
		words := strings.Fields(route)
		if len(words) != 3 || ports[words[0]] == "" {
			t.Fatalf("%q is not PORT METHOD PATH", route)
		}
		return hasRoute(t, words[1], "http://"+ports[words[0]]+words[2])
	}
	for _, route := range releasedLines(t, "routes") {
		if !serves(route) {
			t.Errorf("released, but removed or changed: %s", route)
		}
	}
	for _, route := range []string{
		"api GET /missing", "operations GET /missing", "operations GET /missing/{id}", "operations POST /jobs",
		"operations POST /nodes/{id}/missing", "operations GET /debug/pprof/missing", "operations GET /console/missing",
		"operations POST /console/missing",
	} {
		if serves(route) {
			t.Errorf("the test finds %s, so it would miss a removal", route)
		}
	}
}

// hasRoute fetches a plain GET route. Any other might change the node or lack its subject, so it is
// sent OPTIONS instead, which is refused with the methods that the path allows.
func hasRoute(t *testing.T, method, url string) bool {
	sent := http.MethodOptions
	if method == http.MethodGet && !strings.Contains(url, "{") {
		sent = method
	}
	request, err := http.NewRequestWithContext(t.Context(), sent, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if sent == method {
		return response.StatusCode == http.StatusOK
	}
	return slices.Contains(strings.Split(response.Header.Get("Allow"), ", "), method)
}
