package process

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// certify makes certificates for regions, and returns the settings of a node of each.
func certify(t *testing.T, regions ...string) map[string][]string {
	t.Helper()
	dir := filepath.Join(harness.Dir(t), "certs")
	args := []string{"cert", "--dir", dir}
	settings := map[string][]string{}
	for _, r := range regions {
		args = append(args, "--region", r)
		settings[r] = []string{
			"--tls-ca", filepath.Join(dir, "ca.pem"), "--tls-cert", filepath.Join(dir, r+".pem"), "--tls-key", filepath.Join(dir, r+"-key.pem"),
		}
	}
	must(t, harness.Run(t, "cert", args...).Wait(within(t, time.Minute)))
	return settings
}

// A live region that checks credentials gets certificates and a gossip key one node after the other, and then
// refuses peers without them. Clients notice nothing.
func TestCertificatesForARegionInUse(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Credentials: writeTestKey(t)})
	r := d.Regions[0]
	ctx, client := within(t, 4*time.Minute), sdk.Client(r, testKey)
	must(t, sdk.CreateTable(ctx, client, "counts"))
	open := map[*local.Node][]string{}
	for _, n := range r.Nodes {
		open[n] = n.Args
	}
	counters := sdk.StartCounters(ctx, harness.Paced(client), "counts", "tls", 3)
	certificates := certify(t, r.Name)[r.Name]
	for _, step := range [][]string{
		{"--tls-mixed", "--gossip-secondary-key", testGossipKey},
		{"--tls-mixed", "--gossip-key", testGossipKey, "--gossip-secondary-key", "none"},
		{"--gossip-key", testGossipKey, "--insecure-peers=false"},
	} {
		for _, n := range r.Nodes {
			must(t, fault.Terminate(n).During(ctx, func() error {
				n.Args = slices.Concat(open[n], certificates, step)
				return counters.Progress(ctx, 3)
			}))
			must(t, counters.Progress(ctx, 3))
		}
	}
	counters.Stop()
	must(t, counters.Check(ctx, client))
	if n := counters.Failed(); n > 0 {
		t.Errorf("%d writes failed: %v", n, counters)
	}
	for _, p := range d.Processes() {
		if notDecrypted.MatchString(p.Output()) {
			t.Errorf("%s could not read gossip", p.Name())
		}
	}

	// Only its data directory says that this node is not alone.
	n := r.Nodes[0]
	must(t, n.Process().Terminate(ctx))
	alone := harness.Run(t, "without seeds", slices.Concat([]string{"serve"}, withoutFlag(open[n], "--seeds"), []string{"--expect=1", "--insecure-peers=false"})...)
	if err := alone.Wait(ctx); err == nil || !strings.Contains(alone.Output(), "the region has other nodes") {
		t.Errorf("a node of the region without certificates: %v: %s", err, alone.Output())
	}
}

const testGossipKey = "0123456789abcdef"

var (
	testKey      = sdk.Credentials("AKIDTEST", "test-secret")
	notDecrypted = regexp.MustCompile(`could decrypt|remote state is (not )?encrypted`)
)

func writeTestKey(t *testing.T) string {
	file := filepath.Join(harness.Dir(t), "credentials")
	must(t, os.WriteFile(file, []byte("[app]\naws_access_key_id = AKIDTEST\naws_secret_access_key = test-secret\n"), 0o600))
	return file
}

func withoutFlag(args []string, flag string) []string {
	i := slices.Index(args, flag)
	return slices.Concat(args[:i], args[i+2:])
}

// A start can raise the cluster version, so the refusal must come before it.
func TestStoredLinkIsRefusedBeforeTheNodeStarts(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Nodes: 1, Credentials: writeTestKey(t)})
	ctx, n := within(t, 2*time.Minute), d.Nodes()[0]
	closed := slices.Concat([]string{"serve"}, n.Args)
	must(t, n.Process().Terminate(ctx))
	n.Args = append(n.Args, "--insecure-peers")
	must(t, n.Restart(ctx))
	must(t, harness.Run(t, "region link", "region", "link", "eu-west-1", harness.ClaimPorts(t).Address(t), "--endpoint", "http://"+n.Operations).Wait(ctx))
	must(t, n.Process().Terminate(ctx))

	taken, err := net.Listen("tcp", n.Gossip) // a node that starts fails on this
	must(t, err)
	defer taken.Close()
	refused := harness.Run(t, "without certificates", closed...)
	if err := refused.Wait(ctx); err == nil || !strings.Contains(refused.Output(), "other nodes or regions connect to this node") {
		t.Errorf("a linked node without certificates: %v: %s", err, refused.Output())
	}
}

// A single node needs neither certificates nor a gossip key, and no other node or region can reach its data.
func TestSingleNodeAdmitsNoPeer(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Nodes: 1, Credentials: writeTestKey(t)})
	ctx, n, ports := within(t, 2*time.Minute), d.Nodes()[0], harness.ClaimPorts(t)
	must(t, sdk.CreateTable(ctx, sdk.NodeClient(n, testKey), "private"))
	start := func(region string, more ...string) {
		harness.Run(t, "stranger", append([]string{
			"serve", "--any-credentials", "--node-id=z", "--region", region, "--data-dir", harness.Dir(t), "--memory-mb=128", "--ops-listen=",
			"--api-listen", ports.Address(t), "--peer-listen", ports.Address(t), "--gossip-listen", ports.Address(t),
		}, more...)...)
	}
	start(n.Region, "--seeds", n.Gossip, "--no-bootstrap")
	start("eu-west-1", "--remotes", n.Region+"="+n.Peer)
	must(t, local.Until(ctx, "both strangers to be refused", func(context.Context) (bool, error) {
		log := n.Process().Output()
		return notDecrypted.MatchString(log) && strings.Contains(log, "so it admits none"), nil
	}))
	if status, err := n.Status(ctx); err != nil || len(status.Nodes) != 1 {
		t.Errorf("the region has the nodes %v: %v", status.Nodes, err)
	}
	link := harness.Run(t, "region link", "region", "link", "eu-west-1", ports.Address(t), "--endpoint", "http://"+n.Operations)
	if err := link.Wait(ctx); err == nil || !strings.Contains(link.Output(), "--insecure-peers") {
		t.Errorf("linking a region: %v: %s", err, link.Output())
	}
}

// Regions know each other by their certificates.
func TestRegionsWithCertificates(t *testing.T) {
	t.Parallel()
	d := harness.New(t, local.Options{Regions: 2, Nodes: 1})
	settings := certify(t, d.Regions[0].Name, d.Regions[1].Name)
	for _, n := range d.Nodes() {
		n.Args = append(n.Args, settings[n.Region]...)
	}
	ctx := within(t, 2*time.Minute)
	must(t, local.Restart(ctx, d.Nodes()...))
	must(t, sdk.GlobalTable(t.Context(), d.Regions, "shared"))
	for i, r := range d.Regions {
		must(t, put(ctx, sdk.Client(r), "shared", r.Name, i))
	}
	items, err := sdk.Converge(ctx, d.Regions, "shared")
	if must(t, err); items != 2 {
		t.Errorf("the regions have %d items", items)
	}
}
