package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// with gives a setting of a node another value.
func with(args []string, flag, value string) []string {
	args = slices.Clone(args)
	args[slices.Index(args, flag)+1] = value
	return args
}

// holdsOwn makes sure that a node holds its deployment's items and no others.
func holdsOwn(ctx context.Context, t *testing.T, n *local.Node, deployment string, items int) {
	t.Helper()
	held, err := sdk.Scan(ctx, sdk.NodeClient(n), "orders")
	if err != nil {
		t.Errorf("%s of %s: %v", n.Name(), deployment, err)
		return
	}
	for key := range held {
		if !strings.Contains(key, deployment) {
			t.Errorf("%s of %s holds %s", n.Name(), deployment, key)
		}
	}
	if len(held) != items {
		t.Errorf("%s of %s holds %d items, want %d", n.Name(), deployment, len(held), items)
	}
}

// heard waits until one of the nodes has logged some words.
func heard(ctx context.Context, words string, nodes ...*local.Node) error {
	return local.Until(ctx, fmt.Sprintf("a log that says %q", words), func(context.Context) (bool, error) {
		return slices.ContainsFunc(nodes, func(n *local.Node) bool {
			return strings.Contains(n.Process().Output(), words)
		}), nil
	})
}

// Two deployments use the same names for everything. A node of one takes over the addresses of a lost node of the
// other, and uses the other's nodes as seeds. Later it is started twice, from a copy of its data directory.
func TestDeploymentsKeepToThemselves(t *testing.T) {
	t.Parallel()
	const items = 10
	ctx := within(t, 4*time.Minute)
	deployments := map[string]*local.Region{}
	for _, name := range []string{"prod", "staging"} {
		r := harness.Start(t, local.Options{}).Regions[0]
		must(t, sdk.CreateTable(ctx, sdk.Client(r), "orders"))
		for i := range items {
			must(t, put(ctx, sdk.Client(r), "orders", fmt.Sprint(name, i), i))
		}
		deployments[name] = r
	}
	prod, staging := deployments["prod"].Nodes, deployments["staging"].Nodes
	lost, moved := prod[2], staging[2]
	must(t, lost.Process().Kill())
	must(t, moved.Process().Terminate(ctx))
	moved.Args = with(moved.Args, "--peer-listen", lost.Peer)
	moved.Args = with(moved.Args, "--gossip-listen", lost.Gossip)
	rightSeeds := moved.Args
	moved.Args = with(moved.Args, "--seeds", prod[0].Gossip+","+prod[1].Gossip)
	must(t, moved.Start())
	must(t, heard(ctx, "ignoring a gossip member", prod[0], prod[1]))
	must(t, heard(ctx, "belongs to another region", prod[0], prod[1]))
	if _, err := moved.Ask(ctx, "/readyz"); err == nil {
		t.Error("the node, which could be a copy, has joined without a seed of its region")
	}
	must(t, heard(ctx, "only through --seeds", moved))
	must(t, moved.Process().Kill())
	moved.Args = rightSeeds
	must(t, moved.Restart(ctx))

	must(t, put(ctx, sdk.NodeClient(prod[0]), "orders", "prod late", 1))
	must(t, put(ctx, sdk.NodeClient(moved), "orders", "staging late", 1))
	for _, n := range prod[:2] {
		holdsOwn(ctx, t, n, "prod", items+1)
	}
	for _, n := range staging {
		holdsOwn(ctx, t, n, "staging", items+1)
	}

	must(t, moved.Process().Terminate(ctx))
	twin := filepath.Join(harness.Dir(t), "twin")
	must(t, os.CopyFS(twin, os.DirFS(moved.Dir)))
	must(t, moved.Restart(ctx))
	args := with(moved.Args, "--data-dir", twin)
	ports := harness.ClaimPorts(t)
	for _, flag := range []string{"--api-listen", "--ops-listen", "--peer-listen", "--gossip-listen"} {
		args = with(args, flag, ports.Address(t))
	}
	p := harness.Run(t, "the twin", append([]string{"serve"}, args...)...)
	if err := p.Wait(ctx); err == nil || !strings.Contains(p.Output(), "is in use at "+lost.Peer) {
		t.Errorf("the second process of a node ends with %v:\n%s", err, p.Output())
	}
	for _, n := range staging {
		holdsOwn(ctx, t, n, "staging", items+1)
	}
}
