package certs

import (
	"testing"
	"time"
)

func TestPrivatePeersAdmitOnlyThemselves(t *testing.T) {
	private := func() *Peers {
		p, err := PrivatePeers("eu", deployment, quiet)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	node, certified := private(), peersOf(t, issue(t, t.TempDir(), "eu", time.Hour), "eu", true)
	if !node.Private() || certified.Private() || !node.Secure() || len(node.Problems()) > 0 || !node.Expires().IsZero() {
		t.Errorf("private %v, secure %v, problems %v, expiry %v", node.Private(), node.Secure(), node.Problems(), node.Expires())
	}
	if who, err := say(t, node, node, "eu"); err != nil || who.Region != "eu" {
		t.Errorf("the node calls itself: %v, %v", who, err)
	}
	for name, stranger := range map[string]*Peers{"without TLS": nil, "with a private key": private(), "with a CA": certified} {
		if _, err := say(t, stranger, node, "eu"); err == nil {
			t.Errorf("the node admits a stranger %s", name)
		}
		if _, err := say(t, node, stranger, "eu"); err == nil {
			t.Errorf("the node calls a stranger %s", name)
		}
	}
}
