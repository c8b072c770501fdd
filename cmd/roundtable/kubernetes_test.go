package main

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

func writeFilesIn(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestKubernetesNodeLabel(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := map[string]string{
			"/api/v1/nodes/labeled": `{"metadata": {"name": "labeled", "labels": {"topology.kubernetes.io/zone": "a"}}, "status": {}}`,
			"/api/v1/nodes/bare":    `{"metadata": {"name": "bare"}}`,
			"/api/v1/nodes/other":   `{}`,
		}[r.URL.Path]
		if !ok || r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusForbidden)
			body = `{"status": "Failure", "message": "cannot get nodes"}`
		}
		_, _ = io.WriteString(w, body)
	}))
	defer server.Close()
	api := kubernetesAPI{server: server.URL, accountDir: t.TempDir()}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	writeFilesIn(t, api.accountDir, map[string]string{"token": "secret\n", "ca.crt": string(ca)})

	for name, want := range map[string]string{"labeled": "a", "bare": ""} {
		if zone, err := api.zoneOf(t.Context(), name); zone != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, zone, err, want)
		}
	}
	for name, want := range map[string]string{"denied": "403 Forbidden: cannot get nodes", "other": "not the Node"} {
		if _, err := api.zoneOf(t.Context(), name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
	writeFilesIn(t, api.accountDir, map[string]string{"ca.crt": ""})
	if _, err := api.zoneOf(t.Context(), "labeled"); err == nil {
		t.Error("an untrusted API server is accepted")
	}
}

func TestKubernetesZone(t *testing.T) {
	const always = 1000
	saved := func(text string) map[string]string { return map[string]string{"node.json": "{}", zoneFile: text} }
	for name, c := range map[string]struct {
		files         map[string]string
		failures      int
		label         string
		want, wantLog string
		refused       bool
	}{
		"new node":                 {label: "a", want: "a"},
		"short outage":             {failures: 3, label: "a", want: "a", wantLog: "will retry"},
		"no label":                 {wantLog: "has no zone label"},
		"new node in an outage":    {failures: always, refused: true},
		"relabeled":                {files: saved(`{"node": "n", "zone": "b"}`), label: "a", want: "a"},
		"restart in an outage":     {files: saved(`{"node": "n", "zone": "b"}`), failures: always, want: "b", wantLog: "from the last start"},
		"moved in an outage":       {files: saved(`{"node": "m", "zone": "b"}`), failures: always, refused: true},
		"torn file":                {files: saved(`{"node": "n"`), label: "a", want: "a"},
		"torn file in an outage":   {files: saved(`{"node": "n"`), failures: always, refused: true},
		"upgrade":                  {files: map[string]string{"node.json": "{}"}, label: "a", want: "a"},
		"upgrade without the role": {files: map[string]string{"node.json": "{}"}, failures: always, wantLog: "level=ERROR"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, failures := t.TempDir(), c.failures
				writeFilesIn(t, dir, c.files)
				zoneOf := func(context.Context, string) (string, error) {
					if failures--; failures >= 0 {
						return "", errors.New("unavailable")
					}
					return c.label, nil
				}
				var log strings.Builder
				logger := slog.New(slog.NewTextHandler(&log, nil))
				// The second start finds the API down, and must come to the same result.
				for range 2 {
					zone, err := findZone(t.Context(), zoneOf, "n", dir, logger)
					if zone != c.want || (err != nil) != c.refused || !strings.Contains(log.String(), c.wantLog) {
						t.Fatalf("got %q, %v; want %q, refused: %t, and %q in the log:\n%s", zone, err, c.want, c.refused, c.wantLog, &log)
					}
					failures = always
				}
			})
		})
	}
}

func TestKubernetesNodeFlag(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	s := serveSettings{zone: "a", kubernetesNode: "n", dataDir: t.TempDir()}
	if err := s.resolveZone(t.Context(), slog.Default()); err != nil || s.zone != "a" {
		t.Errorf("a given zone became %q: %v", s.zone, err)
	}
	s.zone = ""
	if err := s.resolveZone(t.Context(), slog.Default()); err == nil || !strings.Contains(err.Error(), "only in a pod") {
		t.Errorf("outside a pod: %v", err)
	}
}

func TestKubernetesScaleDown(t *testing.T) {
	const drain = "kubectl --namespace eu exec db-0 -- /roundtable node drain "
	for name, c := range map[string]struct {
		node          status.Node
		waiting, want string
	}{
		"drained":        {node: status.Node{ID: "db-3", Leaving: "drained"}},
		"being removed":  {node: status.Node{ID: "db-3", Leaving: "removed"}},
		"not a pod":      {node: status.Node{ID: "db-old-3", Assigned: 1}},
		"holds data":     {node: status.Node{ID: "db-10", Assigned: 1}, want: drain + "db-10"},
		"only empty":     {node: status.Node{ID: "db-3"}, want: drain + "db-3"},
		"replaced disk":  {node: status.Node{ID: "db-3", Leaving: "replaced"}, want: drain + "db-3"},
		"draining":       {node: status.Node{ID: "db-3", Leaving: "drained", Assigned: 1}, want: drain + "db-3"},
		"still has peer": {node: status.Node{ID: "db-3", Leaving: "drained", Peers: make([]status.Peer, 1)}, want: drain + "db-3"},
		"not joined":     {waiting: "two more nodes", want: "cannot tell"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			s := regionstatus.Status{Region: "eu", Node: "db-2", Waiting: c.waiting, Nodes: []status.Node{{ID: "db-2", Assigned: 1}, c.node}}
			if err := json.NewEncoder(w).Encode(s); err != nil {
				t.Error(err)
			}
		}))
		err := scaleDown{"eu", "db", 3}.check(t.Context(), server.URL, "", 0)
		server.Close()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// The hook's pod is not a node's, so it must sign. A refusal must not pass for a region that is down.
func TestKubernetesScaleDownSigns(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "UNRELATED")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "unrelated")
	profile := func(id string) string {
		return "[" + id + "]\naws_access_key_id = " + id + "\naws_secret_access_key = secret\n"
	}
	dir := t.TempDir()
	writeFilesIn(t, dir, map[string]string{"known": profile("KNOWN"), "some": profile("ADDED") + profile("KNOWN"), "other": profile("ADDED")})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/status":
			w.Header().Set(opsguard.RegionHeader, "eu")
		case !strings.Contains(r.Header.Get("Authorization"), "Credential=KNOWN/"):
			w.WriteHeader(http.StatusForbidden)
		default:
			s := regionstatus.Status{Region: "eu", Node: "db-2", Nodes: []status.Node{{ID: "db-3", Leaving: "drained"}}}
			if err := json.NewEncoder(w).Encode(s); err != nil {
				t.Error(err)
			}
		}
	}))
	defer server.Close()
	for file, passes := range map[string]bool{"known": true, "some": true, "other": false, "missing": false} {
		out, _, err := runCommand(t, "node check-scale-down --statefulset db --replicas 3 --allow-unreachable --timeout 0 --endpoint "+
			server.URL+" --credentials "+filepath.Join(dir, file))
		if passes && !strings.Contains(out, "all data is on") || !passes && !errors.Is(err, errStatusDenied) {
			t.Errorf("%s: got %q, %v", file, out, err)
		}
	}
}

// A certificate without the expected name must not pass for a region that is down.
func TestKubernetesScaleDownNeedsTheCertificateName(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		s := regionstatus.Status{Region: "eu", Node: "db-2", Nodes: []status.Node{{ID: "db-3", Leaving: "drained"}}}
		if err := json.NewEncoder(w).Encode(s); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	dir := t.TempDir()
	writeFilesIn(t, dir, map[string]string{"ca": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))})
	t.Setenv("ROUNDTABLE_CA_FILE", filepath.Join(dir, "ca"))
	check := "node check-scale-down --statefulset db --replicas 3 --allow-unreachable --timeout 0 --endpoint " + server.URL + " --tls-server-name "
	if out, _, err := runCommand(t, check+"db.eu"); err == nil || !strings.Contains(err.Error(), "tls.serverName") {
		t.Errorf("got %q, %v", out, err)
	}
	if out, _, err := runCommand(t, check+server.Certificate().DNSNames[0]); !strings.Contains(out, "all data is on") {
		t.Errorf("got %q, %v", out, err)
	}
}
