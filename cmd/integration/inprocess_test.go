package integration

import (
	"errors"
	"net"
	"reflect"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/inprocess"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
)

// configOf returns what Open passes to configure, without assembling the node.
func configOf(t *testing.T, d *inprocess.Deployment, name string) (config process.Config) {
	t.Helper()
	refused := errors.New("refused")
	_, err := d.Open(name, func(c *process.Config) error {
		config = *c
		return refused
	})
	if !errors.Is(err, refused) || d.Process(name) != nil {
		t.Fatalf("Open returned %v, and left the process %v", err, d.Process(name))
	}
	return config
}

func TestTopology(t *testing.T) {
	d := must.Get(inprocess.New(inprocess.Options{Nodes: []inprocess.Node{
		{Name: "a", Region: "eu", Gossip: "10.0.0.1:7001"}, {Name: "b", Region: "eu", Gossip: "10.0.0.2:7001"}, {Name: "us", Region: "us"},
	}}))
	defer d.Close()
	a, b, us := configOf(t, d, "a"), configOf(t, d, "b"), configOf(t, d, "us")
	peer := func(c process.Config) string { return c.Node.Listener.Addr().String() }
	if want := map[string][]string{"eu": {peer(a), peer(b)}}; !reflect.DeepEqual(us.Remotes, want) || us.Node.Expect != 1 || us.Node.Gossip != nil {
		t.Errorf("us has remotes %v, expects %d nodes and has gossip %v", us.Remotes, us.Node.Expect, us.Node.Gossip)
	}
	if want := map[string][]string{"us": {peer(us)}}; !reflect.DeepEqual(b.Remotes, want) || b.Node.Expect != 2 || b.Node.ID != "b" {
		t.Errorf("%s has remotes %v, and expects %d nodes", b.Node.ID, b.Remotes, b.Node.Expect)
	}
	if g := b.Node.Gossip; g.Bind != "10.0.0.2:7001" || !reflect.DeepEqual(g.Seeds, []string{"10.0.0.1:7001", "10.0.0.2:7001"}) {
		t.Errorf("b has gossip %+v", g)
	}
	if _, err := d.Open("c", nil); err == nil {
		t.Error("an unknown node was opened")
	}
}

// listener records whether it is closed.
type listener struct {
	net.Listener
	address string
	closed  bool
}

func (l *listener) Addr() net.Addr { return &net.UnixAddr{Name: l.address} }

func (l *listener) Close() error {
	l.closed = true
	return nil
}

func TestPeerAddressesAreKeptAndReleased(t *testing.T) {
	var requested []string
	var opened []*listener
	d := must.Get(inprocess.New(inprocess.Options{
		Nodes: []inprocess.Node{{Name: "a", Region: "eu"}, {Name: "b", Region: "us"}, {Name: "c", Region: "ap", Peer: "fixed"}},
		Listen: func(address string) (net.Listener, error) {
			requested = append(requested, address)
			opened = append(opened, &listener{address: string(rune('0' + len(opened)))})
			return opened[len(opened)-1], nil
		},
	}))
	for _, name := range []string{"a", "a", "c"} {
		configOf(t, d, name)
	}
	must.Succeed(t, errors.Join(d.Stop("b"), d.Close()))
	if want := []string{"127.0.0.1:0", "127.0.0.1:0", "0", "fixed"}; !reflect.DeepEqual(requested, want) {
		t.Errorf("listened on %q, want %q", requested, want)
	}
	for i, l := range opened {
		if !l.closed {
			t.Errorf("listener %d is still open", i)
		}
	}
}
