package certs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

const deployment = "roundtable"

var quiet = slog.New(slog.DiscardHandler)

// issue creates a certificate in a directory, signed by that directory's CA.
func issue(t *testing.T, dir, region string, lasts time.Duration) Files {
	t.Helper()
	a, err := OpenCA(dir, deployment)
	if err != nil {
		t.Fatal(err)
	}
	certificate, key, err := a.Issue(dir, region, deployment, []string{"localhost", "127.0.0.1"}, lasts)
	if err != nil {
		t.Fatal(err)
	}
	return Files{Certificate: certificate, Key: key, CA: filepath.Join(dir, "ca.pem")}
}

func peersOf(t *testing.T, f Files, region string, mixed bool) *Peers {
	t.Helper()
	k, err := Open(f, quiet)
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewPeers(k, region, deployment, mixed)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// say connects one node to another, which it expects to be in the given region, and exchanges a message.
func say(t *testing.T, from, to *Peers, region string) (who Peer, err error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer l.Close()
	met := make(chan Peer, 2) // it may take two attempts
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if heard, who, err := to.Accept(conn); err == nil {
				if _, err := io.ReadFull(heard, make([]byte, 5)); err == nil {
					met <- who
					_, _ = io.WriteString(heard, "!")
				}
			}
			_ = conn.Close()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	conn, err := from.Connect(ctx, region, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	})
	if err != nil {
		return Peer{}, err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "hello"); err != nil {
		return Peer{}, err
	}
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		return Peer{}, err
	}
	return <-met, nil
}

func TestPeersKnowEachOther(t *testing.T) {
	ours, strange := t.TempDir(), t.TempDir()
	eu := peersOf(t, issue(t, ours, "eu", time.Hour), "eu", false)
	mixed := peersOf(t, issue(t, ours, "eu", time.Hour), "eu", true)
	us := peersOf(t, issue(t, ours, "us", time.Hour), "us", false)
	stranger := peersOf(t, issue(t, strange, "eu", time.Hour), "eu", false)
	expired, err := Open(issue(t, ours, "us", -time.Minute), quiet)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := NewPeers(expired, "us", deployment, false); err == nil {
		t.Error("a node begins with an expired certificate")
	}
	old := &Peers{keeper: expired, region: "us", deployment: deployment, log: quiet}
	var plain *Peers
	for _, c := range []struct {
		name     string
		from, to *Peers
		region   string
		who      Peer
		home     bool
		refused  bool
	}{
		{name: "the same region", from: eu, to: eu, who: Peer{"eu"}, home: true},
		{name: "another region", from: us, to: eu, region: "eu", who: Peer{"us"}},
		{name: "another region than the one that is meant", from: eu, to: us, refused: true},
		{name: "another authority's certificate", from: stranger, to: eu, refused: true},
		{name: "an expired certificate", from: old, to: eu, region: "eu", refused: true},
		{name: "no certificate", from: plain, to: eu, refused: true},
		{name: "no certificate while some have one", from: plain, to: mixed, home: true},
		{name: "to one without a certificate", from: eu, to: plain, refused: true},
		{name: "to one without a certificate while some have one", from: mixed, to: plain, home: true},
		{name: "two with certificates while others have none", from: mixed, to: mixed, who: Peer{"eu"}, home: true},
		{name: "no certificates at all", from: plain, to: plain, home: true},
	} {
		who, err := say(t, c.from, c.to, c.region)
		if (err != nil) != c.refused || who != c.who {
			t.Errorf("%s: met %q, %v", c.name, who.Region, err)
		}
		if err == nil && c.to.InRegion(who) != c.home {
			t.Errorf("%s: taken for a node of the region: %t", c.name, c.to.InRegion(who))
		}
	}
}

// A certificate that changes on disk is used from then on. An unreadable one is ignored.
func TestCertificatesAreReadAgain(t *testing.T) {
	dir := t.TempDir()
	files := issue(t, dir, "eu", time.Hour)
	k, err := Open(files, quiet)
	if err != nil {
		t.Fatal(err)
	}
	look := func() time.Time {
		k.mu.looked = time.Time{}
		return k.Expires()
	}
	first := look()
	issue(t, dir, "eu", 10*time.Hour)
	second := look()
	if !second.After(first) {
		t.Errorf("the certificate still expires at %v", second)
	}
	if err := os.WriteFile(files.Certificate, []byte("half a certif"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := look(); got != second {
		t.Errorf("with half a file, the certificate expires at %v, not %v", got, second)
	}
}

// A certificate that peers would reject does not replace one that works.
func TestRenewalsThatAreWrong(t *testing.T) {
	dir := t.TempDir()
	files := issue(t, dir, "eu", time.Hour)
	ofNodes := peersOf(t, files, "eu", false).keeper
	ofClients, err := Open(Files{Certificate: files.Certificate, Key: files.Key}, quiet)
	if err != nil {
		t.Fatal(err)
	}
	takes := func(k *Reloader, next Files) bool {
		before := k.mu.held.pair.Leaf
		if err := errors.Join(os.Rename(next.Certificate, files.Certificate), os.Rename(next.Key, files.Key)); err != nil {
			t.Fatal(err)
		}
		k.mu.looked = time.Time{}
		return k.now().pair.Leaf != before
	}
	for _, c := range []struct {
		name, authority, region string
		lasts                   time.Duration
		nodes, clients          bool
	}{
		{"an expired one", dir, "eu", -time.Minute, false, false},
		{"another region's", dir, "us", time.Hour, false, true},
		{"another authority's", t.TempDir(), "eu", time.Hour, false, true},
		{"the right one", dir, "eu", time.Hour, true, true},
	} {
		nodes := takes(ofNodes, issue(t, c.authority, c.region, c.lasts))
		clients := takes(ofClients, issue(t, c.authority, c.region, c.lasts))
		if nodes != c.nodes || clients != c.clients {
			t.Errorf("%s is taken for nodes: %t, for clients: %t", c.name, nodes, clients)
		}
	}
}

func TestFilesThatCannotBeUsed(t *testing.T) {
	dir := t.TempDir()
	eu, us := issue(t, dir, "eu", time.Hour), issue(t, dir, "us", time.Hour)
	for name, change := range map[string]func([]byte) []byte{
		"as Windows writes it": func(b []byte) []byte {
			return append([]byte("\ufeff"), bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n"))...)
		},
		"as it is": func(b []byte) []byte { return b },
	} {
		text, err := os.ReadFile(eu.Certificate)
		if err != nil {
			t.Fatal(err)
		}
		other := eu
		other.Certificate = filepath.Join(t.TempDir(), "other.pem")
		if err := os.WriteFile(other.Certificate, change(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(other, quiet); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, c := range []struct {
		name  string
		files Files
		want  string
	}{
		{"a key of another certificate", Files{eu.Certificate, us.Key, eu.CA}, us.Key},
		{"a file that is not there", Files{eu.Certificate, eu.Key, filepath.Join(dir, "none.pem")}, "none.pem"},
		{"a key for an authority", Files{eu.Certificate, eu.Key, eu.Key}, "holds no certificate"},
		{"another region's certificate", us, "node.eu.roundtable"},
	} {
		k, err := Open(c.files, quiet)
		if err == nil {
			_, err = NewPeers(k, "eu", deployment, false)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if _, err := OpenCA(filepath.Dir(eu.Key), deployment); err != nil {
		t.Errorf("the authority cannot be used again: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, "ca-key.pem")); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenCA(dir, deployment); err == nil {
		t.Error("an authority that has lost its key was replaced, which all nodes trust")
	}
}
