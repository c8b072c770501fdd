package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

func TestCertCreatesACAOnlyOpenly(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	expect := func(flags, notice, failure string) {
		t.Helper()
		_, stderr, err := runCommand(t, "cert --region eu --dir "+dir+" "+flags)
		if (err != nil) != (failure != "") || !strings.Contains(fmt.Sprint(err), failure) {
			t.Fatalf("%q: got %v, want %q", flags, err, failure)
		}
		if err == nil && ((stderr == "") != (notice == "") || !strings.Contains(stderr, notice)) {
			t.Errorf("%q: printed %q, want %q", flags, stderr, notice)
		}
	}
	expect("--renew", "", "has no CA")
	if _, err := os.Stat(dir); err == nil {
		t.Error("a failed renewal created the directory")
	}
	expect("", "Created a new CA", "")
	expect("", "", "")
	expect("--renew", "", "")
	expect("--renew --region us", "", "--host")
	expect("--new-ca", "", "already has a CA")
	expect("--region ca --host x,localhost,127.0.0.1", "", "would overwrite the CA")
	for _, name := range []string{"ca.pem", "ca-key.pem"} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	expect("", "", "but not its CA")
	expect("--new-ca", "Created a new CA", "")
}

func TestCertKeepsHostNames(t *testing.T) {
	dir := t.TempDir()
	expect := func(flags, dropped string, names ...string) {
		t.Helper()
		_, stderr, err := runCommand(t, "cert --region eu --dir "+dir+" "+flags)
		if _, said, _ := strings.Cut(stderr, "no longer valid for "); err != nil || strings.TrimSpace(said) != dropped {
			t.Errorf("%q: %v; printed %q, want a warning about %q", flags, err, stderr, dropped)
		}
		if got, err := certs.ReadNames(filepath.Join(dir, "eu.pem")); !slices.Equal(got, names) {
			t.Errorf("%q: got %v, %v, want %v", flags, got, err, names)
		}
	}
	expect("--host db.example.com,0:0::1", "", "node.eu.roundtable", "db.example.com", "::1")
	expect("", "", "node.eu.roundtable", "db.example.com", "::1")
	expect("--host 0::1", "db.example.com", "node.eu.roundtable", "::1")
	expect("--cluster shop", "node.eu.roundtable", "node.eu.shop", "::1")
	expect("--renew", "", "node.eu.shop", "::1")
	expect("--host db.example.com,::1", "", "node.eu.shop", "db.example.com", "::1")
}

func TestSecondaryGossipKeyIsValidated(t *testing.T) {
	key := strings.Repeat("k", 16)
	for _, c := range []struct{ primary, secondary, want string }{
		{key, "", "<nil>"}, {key, key + "\n", "<nil>"}, {"", key, "<nil>"}, {key, "none", "<nil>"}, {key, "short", "--gossip-secondary-key has 5 bytes"},
	} {
		if err := setGossipKeys(new(node.Gossip), c.primary, c.secondary); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
