package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const singleNode = "--node-id a --region eu --data-dir data --memory-mb 128 --peer-advertise 127.0.0.1:7000 --gossip-advertise 127.0.0.1:7001 "

func TestSecureDefaults(t *testing.T) {
	t.Chdir(t.TempDir())
	_, _, err := must.Get(certs.OpenCA(".", defaultDeployment)).Issue(".", "eu", defaultDeployment, nil, 1000*time.Hour)
	must.Succeed(t, err)
	must.Succeed(t, os.WriteFile("plain.yaml", []byte("ops-tls: false\naudit-log-mb: 1024\n"), 0o600))
	const keys, https = "--credentials keys", " --api-tls-cert eu.pem --api-tls-key eu-key.pem"
	for flags, want := range map[string]string{
		keys:                                  `"data/audit.json" 64 MiB, TLS false, logged false`,
		keys + " --audit-log-mb 0":            `"data/audit.json" 0 MiB, TLS false, logged false`,
		keys + " --audit-log elsewhere":       `"elsewhere" 1024 MiB, TLS false, logged false`,
		keys + " --audit-log none":            `"" 1024 MiB, TLS false, logged false`,
		keys + https:                          `"data/audit.json" 64 MiB, TLS true, logged true`,
		keys + https + " --ops-tls":           `"data/audit.json" 64 MiB, TLS true, logged false`,
		keys + https + " --ops-tls=false":     `"data/audit.json" 64 MiB, TLS false, logged false`,
		keys + https + " --config plain.yaml": `"data/audit.json" 1024 MiB, TLS false, logged false`,
		"--any-credentials" + https:           `"" 1024 MiB, TLS false, logged false`,
	} {
		s := runningSettings(t, strings.Fields(singleNode+flags)...)
		c := must.Get(s.configWithoutListeners(slog.New(slog.DiscardHandler)))
		var log bytes.Buffer
		s.describeSecureDefaults(slog.New(slog.NewTextHandler(&log, nil)))
		got := fmt.Sprintf("%q %d MiB, TLS %v, logged %v", c.AuditLog, c.AuditLogBytes>>20, c.OperationsTLS, strings.Contains(log.String(), "Prometheus"))
		if got != want {
			t.Errorf("%s: got %s, want %s", flags, got, want)
		}
	}
}

// The check of the next start runs the same code as a start, on files that have changed under a running node.
func TestExposedSecretsAreRefused(t *testing.T) {
	// That of t.TempDir has a private parent, which protects the files.
	dir := must.Get(os.MkdirTemp("/tmp", "secrets"))
	t.Cleanup(func() { must.Succeed(t, os.RemoveAll(dir)) })
	must.Succeed(t, os.Chmod(dir, 0o755))
	t.Chdir(dir)
	const (
		keys, config = "--credentials keys ", "--config node.yaml "
		profile      = "[app]\naws_access_key_id = a\naws_secret_access_key = "
		example      = "something-long-and-random"
		sessions     = `{"Users": {"u": {"AccessKeys": [{"AccessKeyId": "U", "SecretAccessKey": "b"}]}}, "SessionKeys": ["at least 32 random letters, which only nodes know"]}`
	)
	for _, c := range []struct {
		flags, file, text string
		mode              os.FileMode
		want              string
	}{
		{keys, "keys", profile + "b", 0o440, ""},
		{keys, "keys", profile + "b", 0o644, "chmod o-rw keys "},
		{keys, "keys", profile + "b", 0o602, "can change keys"},
		{keys + "--insecure-secret-files", "keys", profile + "b", 0o644, ""},
		{keys + "--insecure-example-secrets", "keys", profile + "b", 0o644, "chmod"},
		{keys + config, "node.yaml", "log-level: warn", 0o644, ""},
		{keys + config, "node.yaml", "log-level: warn", 0o666, "can change node.yaml (config)"},
		{keys + config, "node.yaml", "gossip-key: 0123456789abcdef", 0o644, "chmod o-rw node.yaml "},
		{keys + config, "node.yaml", "function: ['f=http://127.0.0.1:1/a:b@c']", 0o644, ""},
		{keys + config, "node.yaml", "function: ['f=http://u:password@127.0.0.1:1']", 0o600, ""},
		{keys + config, "node.yaml", "function: ['f=http://u:password@127.0.0.1:1']", 0o644, "read node.yaml (function)"},
		{keys + config, "node.yaml", "function: f=http://127.0.0.1:1/?code=token", 0o644, "chmod o-rw node.yaml "},
		{"--any-credentials " + config, "node.yaml", "gossip-key: '0123456789012345'", 0o644, ""},
		{keys + "--function f=http://127.0.0.1:1 --function-headers f=it's", "it's", "A: b", 0o644, `chmod o-rw 'it'\''s'`},

		{keys, "keys", profile + example, 0o600, "key of app is a published example: replace it with the output of openssl"},
		{keys, "keys", sessions, 0o600, "SessionKeys is a published example"},
		{keys + "--insecure-secret-files", "keys", profile + example, 0o600, "published example"},
		{keys + "--insecure-example-secrets", "keys", profile + example, 0o600, ""},
		{keys + "--gossip-key 0123456789012345", "other", "", 0o600, "--gossip-key is a published example"},
		{keys + "--gossip-key 0123456789abcdef --gossip-secondary-key 0123456789012345", "other", "", 0o600, "--gossip-secondary-key is a published example"},
		{keys + "--gossip-key 0123456789012345 --insecure-example-secrets", "other", "", 0o600, ""},
	} {
		write := func(name, text string, mode os.FileMode) {
			must.Succeed(t, os.RemoveAll(name))
			must.Succeed(t, os.WriteFile(name, []byte(text+"\n"), 0o600))
			must.Succeed(t, os.Chmod(name, mode))
		}
		write("keys", profile+"b", 0o600)
		write("node.yaml", "log-level: warn", 0o600)
		s := runningSettings(t, strings.Fields(singleNode+c.flags)...)
		write(c.file, c.text, c.mode)
		if err := s.checkNextStart(""); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s, %s with mode %v: %v, want %q", c.flags, c.file, c.mode, err, c.want)
		}
	}
}

func TestAuditLogIsNoSwitch(t *testing.T) {
	for value, refused := range map[string]bool{"off": true, "true": true, "None": true, "none": false, "./off": false, "-": false} {
		s := serveSettings{nodeID: "a", region: "eu", dataDir: "data", credentials: "keys", auditLog: value}
		if err := s.validate(); strings.Contains(fmt.Sprint(err), "--audit-log takes a path") != refused {
			t.Errorf("%s: got %v", value, err)
		}
	}
}
