// Package integration tests the advisor, the console, the background share, the check of stored tags, health checks and
// upgrades on whole deployments.
package integration

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// callOperations sends a request such as "GET /metrics" to a node's operations port, and returns the response's body.
// The response must have the status and contain want.
func callOperations(t *testing.T, d *processtest.Deployment, at, request string, status int, want string) []byte {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, d.At(at).OperationsURL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = "localhost"
	res, err := d.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != status || !strings.Contains(string(body), want) {
		t.Fatalf("%s at %s: got %d %s (%v), want %d with %q", request, at, res.StatusCode, body, err, status, want)
	}
	return body
}
