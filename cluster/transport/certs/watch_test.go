package certs

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// testCA is the directory of a CA.
type testCA string

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// testNode has its own files, and echoes what it receives from the peers that it accepts.
type testNode struct {
	Target
	t       *testing.T
	dir     string
	peers   *Peers
	watcher *watcher
}

func startNode(t *testing.T, region, id string, issuer testCA, trusted ...testCA) *testNode {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &testNode{Target: Target{region, id, l.Addr().String()}, t: t, dir: t.TempDir()}
	n.peers = peersOf(t, n.install(issuer, longValidity, trusted...), region, false)
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); serving.Wait() })
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { _ = conn.Close() })
			serving.Go(func() {
				if secure, _, err := n.peers.Accept(conn); err == nil {
					_, _ = io.Copy(secure, secure)
					_ = secure.Close()
				}
			})
		}
	})
	return n
}

// install writes a CA file and, unless issuer is empty, a new certificate.
func (n *testNode) install(issuer testCA, lasts time.Duration, trusted ...testCA) Files {
	f := Files{Certificate: n.dir + "/cert.pem", Key: n.dir + "/key.pem"}
	if issuer != "" {
		f = issue(n.t, string(issuer), n.Region, lasts)
	}
	bundle := ""
	for _, ca := range trusted {
		bundle += readText(n.t, issue(n.t, string(ca), "unused", time.Hour).CA)
	}
	return saveFiles(n.t, n.dir, readText(n.t, f.Certificate), readText(n.t, f.Key), bundle)
}

func dialTarget(ctx context.Context, t Target) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", t.Address)
}

// check runs one round of Watch, and returns the kinds of the node's problems.
func (n *testNode) check(others ...*testNode) (kinds []Kind) {
	if n.watcher == nil {
		n.watcher = &watcher{Peers: n.peers, dial: dialTarget}
	}
	n.watch()
	n.watcher.next, n.watcher.targets = time.Time{}, func() (all []Target) {
		for _, o := range others {
			all = append(all, o.Target)
		}
		return all
	}
	n.watcher.step(n.t.Context())
	for _, p := range n.peers.Problems() {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func (n *testNode) watch() {
	n.peers.keeper.mu.Lock()
	defer n.peers.keeper.mu.Unlock()
	n.peers.keeper.mu.watched = true
}

func (n *testNode) expect(others []*testNode, want ...Kind) {
	n.t.Helper()
	if got := n.check(others...); !slices.Equal(got, want) {
		n.t.Fatalf("got %+v, want %v", n.peers.Problems(), want)
	}
}

func (n *testNode) connect(to *testNode) net.Conn {
	n.t.Helper()
	conn, err := n.peers.Connect(n.t.Context(), to.Region, func(ctx context.Context) (net.Conn, error) { return dialTarget(ctx, to.Target) })
	if err == nil {
		n.t.Cleanup(func() { _ = conn.Close() })
		err = echo(conn)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return conn
}

func echo(conn net.Conn) error {
	_, err := conn.Write([]byte{'?'})
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

const longValidity = 100 * 24 * time.Hour

func TestChangesAreCheckedAgainstPeers(t *testing.T) {
	old, next := testCA(t.TempDir()), testCA(t.TempDir())
	both := []testCA{old, next}
	type peer struct {
		region  string
		issuer  testCA
		trusted []testCA
		down    bool
	}
	unprepared, prepared, rotated := peer{"eu", old, both[:1], false}, peer{"eu", old, both, false}, peer{"eu", next, both, false}
	down := peer{"eu", old, both, true}
	remote := func(p peer) peer { p.region = "us"; return p }
	for name, c := range map[string]struct {
		// The node starts with a certificate of from and both CAs, and gets one of to, if set.
		from, to testCA
		trusted  []testCA
		peers    []peer
		want     []Kind
	}{
		"a renewal needs no peer":             {old, old, both, []peer{down, down}, nil},
		"a CA that the region rejects":        {old, next, both[1:], []peer{unprepared, unprepared}, []Kind{NotLoaded}},
		"a CA that one node rejects":          {old, next, both, []peer{prepared, unprepared}, []Kind{NotLoaded}},
		"a CA that a linked region rejects":   {old, next, both, []peer{prepared, remote(unprepared)}, []Kind{NotLoaded}},
		"a CA that all accept":                {old, next, both, []peer{prepared, remote(prepared)}, nil},
		"a new CA while a node is down":       {old, next, both, []peer{prepared, down}, []Kind{Unconfirmed}},
		"a new CA while a region is down":     {old, next, both, []peer{prepared, remote(down)}, []Kind{NotLoaded}},
		"a new CA for a lone node":            {old, next, both[1:], nil, nil},
		"removing an unused CA":               {next, "", both[1:], []peer{rotated, remote(rotated)}, nil},
		"removing the majority's CA":          {next, "", both[1:], []peer{prepared, prepared}, []Kind{NotLoaded}},
		"removing the last running peer's CA": {next, "", both[1:], []peer{prepared, down}, []Kind{NotLoaded}},
		"removing one node's CA":              {next, "", both[1:], []peer{rotated, prepared}, []Kind{Untrusted}},
		"removing a region's CA":              {next, "", both[1:], []peer{remote(prepared)}, []Kind{Untrusted}},
		"a renewal that overwrites a bundle":  {next, next, both[1:], []peer{remote(prepared)}, []Kind{NotLoaded}},
		"a peer that rejects what is in use":  {next, "", both, []peer{unprepared}, []Kind{Rejected}},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, "eu", "a", c.from, both...)
			var others []*testNode
			for i, p := range c.peers {
				others = append(others, startNode(t, p.region, string(rune('b'+i)), p.issuer, p.trusted...))
				if p.down {
					others[i].Address = ""
				}
			}
			n.watch()
			before := n.peers.keeper.now().text
			onDisk, err := n.install(c.to, longValidity, c.trusted...).read()
			if err != nil {
				t.Fatal(err)
			}
			n.expect(others, c.want...)
			want := onDisk
			if slices.Contains(c.want, NotLoaded) {
				want = before
			}
			if n.peers.keeper.now().text != want {
				t.Errorf("the wrong files are in use; problems: %+v", n.peers.Problems())
			}
		})
	}
}

func TestNodesThatGetCAAndCertificateAtOnceDoNotWaitForEachOther(t *testing.T) {
	old, next := testCA(t.TempDir()), testCA(t.TempDir())
	a, b := startNode(t, "eu", "a", old, old), startNode(t, "eu", "b", old, old)
	for _, n := range []*testNode{a, b} {
		n.watch()
		n.install(next, longValidity, old, next)
	}
	a.expect([]*testNode{b}, NotLoaded)
	b.expect([]*testNode{a})
	a.expect([]*testNode{b})
}

func TestProblemsEndWithTheirCause(t *testing.T) {
	old, next := testCA(t.TempDir()), testCA(t.TempDir())
	a, b, c := startNode(t, "eu", "a", old, old), startNode(t, "eu", "b", old, old, next), startNode(t, "eu", "c", old, old, next)
	others := []*testNode{b, c}
	a.watch()
	good := a.peers.keeper.now().text
	a.install(next, longValidity, next)
	a.expect(others, NotLoaded)
	saveFiles(t, a.dir, good.certificate, good.key, good.authority)
	a.expect(others)

	address := c.Address
	c.Address = ""
	a.install(next, longValidity, old, next)
	a.expect(others, Unconfirmed)
	c.Address = address
	a.expect(others)
}

func TestRemovingACAClosesItsConnections(t *testing.T) {
	ours, theirs := testCA(t.TempDir()), testCA(t.TempDir())
	a, b, remote := startNode(t, "eu", "a", ours, ours, theirs), startNode(t, "eu", "b", ours, ours), startNode(t, "us", "", theirs, ours, theirs)
	kept, withdrawn := []net.Conn{a.connect(b), b.connect(a)}, []net.Conn{a.connect(remote), remote.connect(a)}
	a.watch()
	a.install("", 0, ours)
	a.expect([]*testNode{b, remote}, Untrusted)
	for i := range kept {
		if err := echo(kept[i]); err != nil {
			t.Errorf("connection %d to a trusted node: %v", i, err)
		}
		if echo(withdrawn[i]) == nil {
			t.Errorf("connection %d of the removed CA still works", i)
		}
	}
	k := a.peers.keeper
	count := func() int {
		k.mu.Lock()
		defer k.mu.Unlock()
		return len(k.mu.conns)
	}
	before := count()
	if err := kept[0].Close(); err != nil || count() >= before {
		t.Errorf("a closed connection is still tracked: %v", err)
	}
}

func TestExpiryIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := peersOf(t, issue(t, t.TempDir(), "eu", 20*24*time.Hour), "eu", false)
		if got := p.Problems(); len(got) > 0 {
			t.Errorf("with 20 days left: %+v", got)
		}
		time.Sleep(10 * 24 * time.Hour)
		if got := p.Problems(); len(got) != 1 || got[0].Kind != Expiring || !got[0].Warning || got[0].BlocksConnections {
			t.Errorf("with 10 days left: %+v", got)
		}
		time.Sleep(11 * 24 * time.Hour)
		if got := p.Problems(); len(got) != 1 || got[0].Kind != Expired || got[0].Warning || !got[0].BlocksConnections {
			t.Errorf("after the expiry: %+v", got)
		}
	})
}

func TestMissingFileIsReportedAtOnce(t *testing.T) {
	f := issue(t, t.TempDir(), "eu", longValidity)
	p := peersOf(t, f, "eu", false)
	if err := os.Remove(f.Key); err != nil {
		t.Fatal(err)
	}
	if got := p.Problems(); len(got) != 1 || got[0].Kind != NotLoaded || !strings.Contains(got[0].Message, f.Key) {
		t.Errorf("got %+v", got)
	}
}

func (n *testNode) expectSafeToRestart(want bool) {
	n.t.Helper()
	if got := n.peers.Problems(); len(got) != 1 || got[0].SafeToRestart != want {
		n.t.Errorf("got %+v, want one problem with SafeToRestart %t", got, want)
	}
}

func TestRestartMayLoadACAThatOnlyAwaitsALinkedRegion(t *testing.T) {
	old, next := testCA(t.TempDir()), testCA(t.TempDir())
	a, b, remote := startNode(t, "eu", "a", old, old, next), startNode(t, "eu", "b", old, old, next), startNode(t, "us", "", old, old)
	others, conn := []*testNode{b, remote}, a.connect(remote)
	a.watch()
	a.install(next, longValidity, old, next)
	a.expect(others, NotLoaded)
	a.expectSafeToRestart(false) // the region objects

	remote.Address = ""
	a.expect(others, NotLoaded)
	a.expectSafeToRestart(false) // a connection to it is still open
	_ = conn.Close()
	a.expectSafeToRestart(true)

	b.Address = ""
	a.expect(others, NotLoaded)
	a.expectSafeToRestart(false) // the node's own region has not answered
}

func TestMismatchWithALinkedRegionPreventsRestartsOnlyWhileConnected(t *testing.T) {
	ours, theirs := testCA(t.TempDir()), testCA(t.TempDir())
	a, b, remote := startNode(t, "eu", "a", ours, ours), startNode(t, "eu", "b", ours, ours), startNode(t, "us", "", ours, ours)
	conn := a.connect(remote)
	for _, n := range []*testNode{b, remote} {
		n.install(theirs, longValidity, ours, theirs)
		n.expectLoaded()
	}
	a.expect([]*testNode{remote}, Untrusted)
	a.expectSafeToRestart(false)
	_ = conn.Close()
	a.expect([]*testNode{remote}, Untrusted)
	a.expectSafeToRestart(true)
	a.expect([]*testNode{b, remote}, Untrusted)
	a.expectSafeToRestart(false)
}

func (n *testNode) expectLoaded() {
	n.t.Helper()
	if got := n.peers.Problems(); slices.ContainsFunc(got, func(p Problem) bool { return p.Kind == NotLoaded }) {
		n.t.Fatalf("the files were refused: %+v", got)
	}
}

func TestRenewalKeepsTheCAOfARegionThatIsDown(t *testing.T) {
	ours, theirs := testCA(t.TempDir()), testCA(t.TempDir())
	a, remote := startNode(t, "eu", "a", ours, ours, theirs), startNode(t, "us", "", theirs, ours, theirs)
	others, address := []*testNode{remote}, remote.Address
	a.expect(others)
	remote.Address = ""
	a.install(ours, longValidity, ours)
	a.expect(others, NotLoaded)
	remote.Address = address
	a.connect(remote)

	// In a step of its own, trust is withdrawn even from a region that is down.
	remote.Address = ""
	a.install("", 0, ours, theirs)
	a.expect(others)
	a.install("", 0, ours)
	a.expect(others, Unconfirmed)
}

func TestNewIntermediateDoesNotWaitForARegionThatIsDown(t *testing.T) {
	root, dir := testCA(t.TempDir()), t.TempDir()
	a, remote := startNode(t, "eu", "a", root, root), startNode(t, "us", "", root, root)
	authority, err := OpenCA(string(root), deployment)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "intermediate"}, NotAfter: time.Now().Add(longValidity), IsCA: true, BasicConstraintsValid: true}
	if _, _, err := authority.sign(template, dir+"/ca.pem", dir+"/ca-key.pem"); err != nil {
		t.Fatal(err)
	}
	a.watch()
	f, address := issue(t, dir, "eu", longValidity), remote.Address
	saveFiles(t, a.dir, readText(t, f.Certificate)+readText(t, f.CA), readText(t, f.Key), readText(t, string(root)+"/ca.pem"))
	remote.Address = ""
	a.expect([]*testNode{remote}, Unconfirmed)
	remote.Address = address
	a.expect([]*testNode{remote})
}

func TestCAIsReplacedAfterItsExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := testCA(t.TempDir())
		n := &testNode{Target: Target{Region: "eu"}, t: t, dir: t.TempDir()}
		n.peers = peersOf(t, n.install(old, 2*caFor, old), "eu", false)
		oldText := readText(t, string(old)+"/ca.pem")
		time.Sleep(caFor + time.Hour)
		n.expect(nil, Expired)

		next := issue(t, t.TempDir(), "eu", longValidity)
		nextText, expired := readText(t, next.CA), n.peers.keeper.now().text
		saveFiles(t, n.dir, expired.certificate, expired.key, nextText)
		n.expect(nil, Expired, NotLoaded)
		saveFiles(t, n.dir, expired.certificate, expired.key, oldText+nextText)
		n.expect(nil, Expired)
		for _, bundle := range []string{oldText + nextText, nextText} {
			saveFiles(t, n.dir, readText(t, next.Certificate), readText(t, next.Key), bundle)
			n.expect(nil)
		}
	})
}
