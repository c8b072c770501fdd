package checklist

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func write(t *testing.T, path, text string, mode fs.FileMode) string {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
	return path
}

func verifier(t *testing.T, credentials string) *auth.Verifier {
	t.Helper()
	v, err := auth.New(auth.Options{File: write(t, filepath.Join(t.TempDir(), "credentials"), credentials, 0o600), AcceptAny: credentials == ""})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func users(secret, action, sessionKey string) string {
	return fmt.Sprintf(`{"Users": {"u": {"AccessKeys": [{"AccessKeyId": "U", "SecretAccessKey": %q}],
		"Policies": [{"Statement": {"Effect": "Allow", "Action": %q, "Resource": "*"}}]}}, "SessionKeys": [%q]}`, secret, action, sessionKey)
}

func checks(all []Finding) string {
	var names []string
	for _, f := range all {
		names = append(names, f.Check)
	}
	return strings.Join(names, " ")
}

func TestNodeFindings(t *testing.T) {
	const secret, action = "0f1e2d3c4b5a69788796a5b4c3d2e1f0", "roundtable:CheckProduction"
	credentials := func(text string) func(*Settings) { return func(s *Settings) { s.Credentials = verifier(t, text) } }
	editedFile := func(text string) func(*Settings) {
		return func(s *Settings) {
			s.SecretFiles = map[string]string{"credentials": write(t, filepath.Join(t.TempDir(), "credentials"), text, 0o600)}
		}
	}
	for i, c := range []struct {
		want   string
		change func(*Settings)
	}{
		{"", func(*Settings) {}},
		{"object-store", func(s *Settings) { s.ObjectStore = false }},
		{"peer-tls", func(s *Settings) { s.PeerTLS, s.PeerTLSOnly = false, false }},
		{"peer-tls", func(s *Settings) { s.PeerTLSOnly = false }},
		{"api-tls", func(s *Settings) { s.APITLS = false }},
		{"ops-tls", func(s *Settings) { s.PlainOperations = true }},
		{"audit-log", func(s *Settings) { s.AuditLog = false }},
		{"gossip-key", func(s *Settings) { s.GossipKey = "" }},
		{"settings", func(s *Settings) { s.Warnings = []string{"the value is empty"} }},
		{"secret-file", func(s *Settings) { s.SecretFiles = map[string]string{"tls-key": filepath.Join(t.TempDir(), "gone")} }},
		{"ca-key", func(s *Settings) { write(t, filepath.Join(filepath.Dir(s.CAFile), "ca-key.pem"), "", 0o600) }},
		{"placeholder-secret", func(s *Settings) { s.GossipKey = "32 secret bytes, the same here.." }},
		{"placeholder-secret", credentials(users("something-long-and-random", action, secret))},
		{"placeholder-secret", credentials(users(secret, action, "at least 32 random letters, which only nodes know"))},
		{"placeholder-secret", func(s *Settings) { s.SecondaryGossipKey = "replace with 32 random bytes...." }},
		{"policy", credentials(users(secret, "dynamo:GetItem", secret))},
		{"credentials", credentials("[a]\naws_access_key_id = A\naws_secret_access_key = " + secret)},
		{"credentials", credentials("")},
		{"", editedFile(users(secret, action, secret))},
		{"credentials", editedFile(users(secret, action, secret) + "}")},
		{"credentials", editedFile(users("something-long-and-random", action, secret))},
	} {
		s := Settings{
			Credentials: verifier(t, users(secret, action, secret)), GossipKey: secret, CAFile: filepath.Join(t.TempDir(), "ca.pem"),
			PeerTLS: true, PeerTLSOnly: true, APITLS: true, ObjectStore: true, AuditLog: true, IsRefused: IsPublished,
		}
		c.change(&s)
		if got := s.check(true); checks(got) != c.want || strings.Contains(fmt.Sprint(got), secret) {
			t.Errorf("case %d: got %+v, want %q", i, got, c.want)
		}
		if got := checks(s.check(false)); !strings.Contains(got, "encryption-at-rest") {
			t.Errorf("case %d without encryption: %s", i, got)
		}
	}
}

func TestAccessOfOthers(t *testing.T) {
	// Those of t.TempDir may have a private parent.
	dir, err := os.MkdirTemp("/tmp", "secrets")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(dir, "key"), link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		dir, file fs.FileMode
		want      string
	}{{0o755, 0o600, ""}, {0o755, 0o640, ""}, {0o755, 0o644, "read"}, {0o711, 0o604, "read"}, {0o755, 0o602, "change"}, {0o750, 0o644, ""}} {
		write(t, filepath.Join(dir, "key"), "", c.file)
		if err := os.Chmod(dir, c.dir); err != nil {
			t.Fatal(err)
		}
		if got, err := accessOfOthers(link); got != c.want || err != nil {
			t.Errorf("%v in %v: got %q, %v", c.file, c.dir, got, err)
		}
	}
}

func TestSecretsOfTheManualAreKnown(t *testing.T) {
	example := regexp.MustCompile(`(?:"SecretAccessKey": "|"SessionKeys": \["|gossip-key: "|aws_secret_access_key = )([^"\n]+)`)
	pages, err := filepath.Glob("../../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, page := range append(pages, "../../../deploy/compose/credentials") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range example.FindAllStringSubmatch(string(text), -1) {
			if found++; !IsPublished(match[1]) {
				t.Errorf("%s: add %q to published", page, match[1])
			}
		}
	}
	if found < 3 {
		t.Errorf("found only %d examples", found)
	}
}

func TestRegionFindings(t *testing.T) {
	for zones, want := range map[string]string{"a,b,c": "", "a,b,c,c": "", "a,b": "nodes", "a,b,b": "zones", "a,b,c,": "zones"} {
		state := &catalog.State{Nodes: map[cluster.NodeID]*catalog.Node{}}
		for i, zone := range strings.Split(zones, ",") {
			id := cluster.NodeID(fmt.Sprint(i))
			state.Nodes[id] = &catalog.Node{ID: id, Zone: zone}
		}
		if got := checkRegion(state, "eu"); checks(got) != want {
			t.Errorf("zones %s: got %+v, want %q", zones, got, want)
		}
	}
}

func TestTableFindings(t *testing.T) {
	protected := catalog.Table{PITR: &catalog.PITR{}}
	protected.DeletionProtection = true
	for i, c := range []struct {
		table catalog.Table
		want  string
	}{
		{catalog.Table{}, "pitr deletion-protection"},
		{protected, ""},
		{catalog.Table{Status: catalog.Deleting}, ""},
		{catalog.Table{Table: schema.Table{Tags: map[string]string{"roundtable:scratch": "true"}}}, ""},
		{catalog.Table{Table: schema.Table{Tags: map[string]string{"roundtable:scratch": "false"}}}, "pitr deletion-protection"},
		{catalog.Table{Strong: &catalog.Strong{Regions: []string{"ap", "us"}, Witness: "eu"}}, ""},
		{catalog.Table{Strong: &catalog.Strong{Regions: []string{"eu", "us"}, Protected: []string{"eu"}}}, "pitr"},
	} {
		var got findings
		if got.checkTable(&c.table, "eu"); checks(got) != c.want {
			t.Errorf("case %d: got %+v, want %q", i, got, c.want)
		}
	}
}

func TestMissingSecretFileIsNotQuoted(t *testing.T) {
	s := Settings{Credentials: verifier(t, ""), SecretFiles: map[string]string{"warehouse-password-file w": "a-password"}}
	if got := fmt.Sprint(s.exposedSecrets()); strings.Contains(got, "a-password") || !strings.Contains(got, "warehouse-password-file w cannot be checked") {
		t.Errorf("got %s", got)
	}
}
