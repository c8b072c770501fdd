package main

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestNodeWithCredentialsAdmitsNoStrangers(t *testing.T) {
	t.Chdir(t.TempDir())
	_, _, err := must.Get(certs.OpenCA(".", defaultDeployment)).Issue(".", "eu", defaultDeployment, nil, 1000*time.Hour)
	must.Succeed(t, err)
	const (
		node  = "--node-id a --region eu --data-dir data --peer-advertise 127.0.0.1:7000 --gossip-advertise 127.0.0.1:7001 "
		tls   = " --tls-ca ca.pem --tls-cert eu.pem --tls-key eu-key.pem"
		key   = " --gossip-key 0123456789abcdef"
		seeds = " --seeds 127.0.0.2:7001"
		link  = " --remotes us=127.0.0.2:7000"
	)
	for flags, refusal := range map[string]string{
		"":                       "",
		"--seeds 127.0.0.1:7001": "",
		key:                      "",
		tls:                      "",
		tls + link:               "",
		tls + key + seeds + link: "",

		seeds:                  "--tls-key (see roundtable cert --help) and --gossip-key",
		"--expect 3":           "--gossip-key",
		key + seeds:            "--tls-ca",
		tls + seeds:            "--gossip-key",
		link:                   "--tls-ca",
		"--inbound-remotes us": "--tls-ca",

		tls + key + " --tls-mixed":                       "--tls-mixed",
		tls + key + " --gossip-secondary-key none":       "without a key",
		tls + " --gossip-secondary-key 0123456789abcdef": "without a key",
	} {
		configure := func(more string) (admitsStrangers bool, err error) {
			c, err := runningSettings(t, strings.Fields(node+flags+more)...).configWithoutListeners(slog.New(slog.DiscardHandler))
			return err == nil && (!c.Node.Peers.Secure() || len(c.Node.Gossip.Key) == 0 || c.Node.Gossip.AcceptPlaintext), err
		}
		open, err := configure(" --credentials keys --memory-mb 128")
		if open || (err == nil) != (refusal == "") || err != nil && !(strings.Contains(err.Error(), refusal) && strings.Contains(err.Error(), "--insecure-peers")) {
			t.Errorf("%q: admits strangers: %v, error: %v, want %q", flags, open, err, refusal)
		}
		for _, more := range []string{" --credentials keys --insecure-peers", " --any-credentials"} {
			if open, err := configure(more + " --memory-mb 128"); err != nil || refusal != "" && !open {
				t.Errorf("%q: admits strangers: %v, error: %v", flags+more, open, err)
			}
		}
	}
}

func TestOnlyANodeThatOthersMayHaveJoinedListensFirst(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		node     = "--node-id a --region eu --data-dir data --memory-mb 128 --peer-advertise 127.0.0.1:7000 "
		remote   = "--gossip-advertise 10.0.0.1:7001 "
		loopback = "--gossip-advertise 127.0.0.1:7001 "
	)
	for flags, want := range map[string]bool{
		remote + "--any-credentials":                                     true,
		remote + "--credentials keys --insecure-peers --expect 1":        true,
		loopback + "--any-credentials --expect 1 --seeds 127.0.0.1:7001": true,

		loopback + "--any-credentials --expect 1":          false,
		remote + "--credentials keys --expect 1":           false,
		remote + "--any-credentials --seeds 10.0.0.2:7001": false,
	} {
		c, err := runningSettings(t, strings.Fields(node+flags)...).configWithoutListeners(slog.New(slog.DiscardHandler))
		if must.Succeed(t, err); c.Node.Gossip.ListenFirst > 0 != want {
			t.Errorf("%s: listens for %s", flags, c.Node.Gossip.ListenFirst)
		}
	}
}

func TestClosedPortsCutNobodyOff(t *testing.T) {
	one, two := map[cluster.NodeID]*catalog.Node{"a": {}}, map[cluster.NodeID]*catalog.Node{"a": {}, "b": {}}
	link := func(unlinked bool) map[string]*catalog.Link {
		return map[string]*catalog.Link{"us": {Unlinked: unlinked}}
	}
	for i, c := range []struct {
		closed closedPorts
		state  *catalog.State
		want   string
	}{
		{closedPorts{peer: true, gossip: true}, &catalog.State{Nodes: one, Links: link(true)}, "<nil>"},
		{closedPorts{gossip: true}, &catalog.State{Nodes: one, Links: link(false)}, "<nil>"},
		{closedPorts{}, &catalog.State{Nodes: two, Links: link(false)}, "<nil>"},
		{closedPorts{peer: true}, &catalog.State{Nodes: one, Links: link(false)}, "--tls-ca"},
		{closedPorts{gossip: true}, &catalog.State{Nodes: two}, "--gossip-key"},
	} {
		if err := c.closed.checkCatalog(c.state); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("case %d: %v, want %s", i, err, c.want)
		}
	}
}
