package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/textfile/textfiletest"
)

// chainText is a leaf, its key, its intermediate CA and their root, as PEM.
type chainText struct{ leaf, key, intermediate, root string }

// newChain makes certificates that last a year, and edits the one with the given name.
func newChain(t *testing.T, edited string, edit func(*x509.Certificate)) chainText {
	t.Helper()
	var text chainText
	parent, dir := new(CA), t.TempDir()
	for i, into := range []*string{&text.root, &text.intermediate, &text.leaf} {
		name := []string{"root", "intermediate", "leaf"}[i]
		c, key, err := parent.sign(&x509.Certificate{
			Subject: pkix.Name{CommonName: name}, DNSNames: []string{Name("eu", deployment)}, NotAfter: time.Now().Add(365 * 24 * time.Hour),
			IsCA: name != "leaf", BasicConstraintsValid: true,
		}, filepath.Join(dir, "cert"), filepath.Join(dir, "key"))
		if err != nil {
			t.Fatal(err)
		}
		if name == edited {
			edit(c)
		}
		if name == "root" {
			parent = &CA{c, key}
		}
		der, err := x509.CreateCertificate(rand.Reader, c, parent.certificate, key.Public(), parent.key)
		if err != nil {
			t.Fatal(err)
		}
		*into, parent = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), &CA{c, key}
	}
	key, err := os.ReadFile(filepath.Join(dir, "key"))
	if err != nil {
		t.Fatal(err)
	}
	text.key = string(key)
	return text
}

func saveFiles(t *testing.T, dir, certificate, key, ca string) Files {
	t.Helper()
	f := Files{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "ca.pem")}
	for name, text := range map[string]string{f.Certificate: certificate, f.Key: key, f.CA: ca} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func TestFileFormats(t *testing.T) {
	c := newChain(t, "", nil)
	forms := map[string]func(string) string{
		"indented":  func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"commented": func(s string) string { return "Bag Attributes\n# -----BEGIN CERTIFICATE-----\n" + s },
		"DER":       func(s string) string { b, _ := pem.Decode([]byte(s)); return string(b.Bytes) },
	}
	for name := range textfiletest.Encodings("") {
		forms[name] = func(s string) string { return string(textfiletest.Encodings(s)[name]) }
	}
	for name, form := range forms {
		t.Run(name, func(t *testing.T) {
			p := peersOf(t, saveFiles(t, t.TempDir(), form(c.intermediate)+form(c.leaf), form(c.key), form(c.root)), "eu", false)
			if _, err := say(t, p, p, "eu"); err != nil {
				t.Error(err)
			}
		})
	}
	combined := c.key + c.leaf + c.intermediate
	peersOf(t, saveFiles(t, t.TempDir(), combined, combined, c.root), "eu", false)
}

func TestDamagedFiles(t *testing.T) {
	c := newChain(t, "", nil)
	refused := func(certificate, key, ca, file, cause string) {
		t.Helper()
		_, err := Open(saveFiles(t, t.TempDir(), certificate, key, ca), quiet)
		if got := fmt.Sprint(err); !strings.Contains(got, file) || !strings.Contains(got, cause) {
			t.Errorf("got %v, want %s and %q", err, file, cause)
		}
	}
	lines := strings.SplitAfter(c.root, "\n")
	for _, bad := range []string{c.root[:200], c.root[1:], c.root[len(lines[0]):], strings.Replace(c.root, lines[2], "", 1), strings.Replace(c.root, "MII", "M?I", 1)} {
		refused(c.leaf, c.key, bad+c.root, "ca.pem", "damaged")
		refused(c.leaf+bad, c.key, c.root, "cert.pem", "damaged")
	}
	refused("", "", "", "cert.pem", "no certificate")
	refused(c.leaf, c.leaf, c.root, "key.pem", "no private key")
	refused(c.leaf, strings.ReplaceAll(c.key, "PRIVATE", "ENCRYPTED PRIVATE"), c.root, "key.pem", "encrypted")
	refused(c.leaf, strings.Replace(c.key, "\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1), c.root, "key.pem", "encrypted")
	refused(c.leaf, c.key, string(textfiletest.Encodings(c.root)["UTF-16LE"])+c.root, "ca.pem", "mixes")
}

func TestInvalidCertificatesAreReported(t *testing.T) {
	for cause, edit := range map[string]func(*x509.Certificate){
		"expired at":       func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) },
		"not valid before": func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) },
		"serverAuth":       func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} },
	} {
		for _, which := range []string{"api leaf", "api intermediate", "node leaf", "node intermediate", "node root"} {
			use, name, _ := strings.Cut(which, " ")
			var logged bytes.Buffer
			dir := t.TempDir()
			open := func(c chainText) *Reloader {
				f := saveFiles(t, dir, c.leaf+c.intermediate, c.key, c.root)
				if use == "api" {
					f.CA = ""
				}
				k, err := Open(f, slog.New(slog.NewTextHandler(&logged, nil)))
				if err != nil {
					t.Fatal(err)
				}
				return k
			}
			running := open(newChain(t, "", nil))
			if logged.Len() > 0 {
				t.Errorf("a valid chain was reported: %s", &logged)
			}
			if open(newChain(t, name, edit)); !strings.Contains(logged.String(), cause) {
				t.Errorf("%s at start: got %q, want %q", which, &logged, cause)
			}
			if err := running.read(); !strings.Contains(fmt.Sprint(err), cause) {
				t.Errorf("%s at reload: got %v, want %q", which, err, cause)
			}
		}
	}
}

func TestExpiryCoversIssuers(t *testing.T) {
	for _, name := range []string{"leaf", "intermediate", "root"} {
		synctest.Test(t, func(t *testing.T) {
			want := time.Now().Add(time.Hour)
			c := newChain(t, name, func(c *x509.Certificate) { c.NotAfter = want })
			retired := newChain(t, "root", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
			var logged bytes.Buffer
			k, err := Open(saveFiles(t, t.TempDir(), c.leaf+c.intermediate, c.key, retired.root+c.root), slog.New(slog.NewTextHandler(&logged, nil)))
			if err != nil || !k.Expires().Equal(want) {
				t.Fatalf("%s: expires %v, want %v: %v", name, k.Expires(), want, err)
			}
			for range 3 {
				time.Sleep(time.Hour)
				k.Refresh()
			}
			if strings.Count(logged.String(), "expired at") != 2 {
				t.Errorf("want one warning each for the retired CA and the %s: %s", name, &logged)
			}
		})
	}
}
