package process

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// certificateFiles gives each node its own copy of the files. A CA is named by its directory.
type certificateFiles struct {
	t    *testing.T
	dirs map[*local.Node]string
}

const certificateValidity = 100 * 24 * time.Hour

func newCertificateFiles(t *testing.T, ca string, nodes ...*local.Node) certificateFiles {
	f := certificateFiles{t, map[*local.Node]string{}}
	for _, n := range nodes {
		dir := t.TempDir()
		f.dirs[n] = dir
		pair := filepath.Join(dir, "pair.pem")
		n.Args = append(n.Args, "--tls-ca", filepath.Join(dir, "ca.pem"), "--tls-cert", pair, "--tls-key", pair)
	}
	f.issue(ca, certificateValidity, nodes...)
	f.trust([]string{ca}, nodes...)
	return f
}

func (f certificateFiles) write(n *local.Node, name string, sources ...string) {
	var text []byte
	for _, source := range sources {
		part, err := os.ReadFile(source)
		must(f.t, err)
		text = append(text, part...)
	}
	path := filepath.Join(f.dirs[n], name)
	must(f.t, os.WriteFile(path+".new", text, 0o600))
	must(f.t, os.Rename(path+".new", path))
}

func (f certificateFiles) issue(ca string, lasts time.Duration, nodes ...*local.Node) {
	for _, n := range nodes {
		c := harness.Certify(f.t, ca, n.Region, lasts)
		f.write(n, "pair.pem", c.Certificate, c.Key)
	}
}

func (f certificateFiles) trust(cas []string, nodes ...*local.Node) {
	var sources []string
	for _, ca := range cas {
		sources = append(sources, harness.Certify(f.t, ca, "unused", time.Hour).CA)
	}
	for _, n := range nodes {
		f.write(n, "ca.pem", sources...)
	}
}

// awaitProblems waits until each node reports exactly these kinds of problems about itself.
func awaitProblems(ctx context.Context, t *testing.T, nodes []*local.Node, want ...certs.Kind) {
	t.Helper()
	for _, n := range nodes {
		must(t, harness.Until(ctx, fmt.Sprintf("%s to report %v", n.Name(), want), func(ctx context.Context) (bool, error) {
			s, err := n.Status(ctx)
			if err != nil {
				return false, err
			}
			var kinds []certs.Kind
			for _, p := range s.CertificateProblems {
				if string(p.Node) == n.ID {
					kinds = append(kinds, p.Kind)
				}
			}
			if !slices.Equal(kinds, want) {
				return false, fmt.Errorf("it reports %v", s.CertificateProblems)
			}
			return true, nil
		}))
	}
}

// expectReported checks that status --check and safe-to-stop fail, and that they and the metric give the cause.
func expectReported(ctx context.Context, t *testing.T, n *local.Node, kind certs.Kind, cause string) {
	t.Helper()
	expectDegraded(ctx, t, n, kind, cause)
	expectCommandToFail(ctx, t, n, "is not safe to stop", cause, "node", "safe-to-stop", n.ID)
}

func expectCommandToFail(ctx context.Context, t *testing.T, n *local.Node, heading, cause string, args ...string) {
	t.Helper()
	p := harness.Run(t, args[0], append(args, "--endpoint", n.Operations)...)
	err := p.Wait(ctx)
	if _, causes, _ := strings.Cut(p.Output(), heading); err == nil || !strings.Contains(causes, cause) {
		t.Errorf("%v: %v, want a failure because of %q:\n%s", args, err, cause, p.Output())
	}
}

// expectDegraded checks that status --check fails, and that it and the metric give the cause.
func expectDegraded(ctx context.Context, t *testing.T, n *local.Node, kind certs.Kind, cause string) {
	t.Helper()
	expectCommandToFail(ctx, t, n, "degraded:", cause, "status", "--check")
	page, err := n.Ask(ctx, "/metrics")
	must(t, err)
	if !slices.ContainsFunc(strings.Split(string(page), "\n"), func(line string) bool {
		return strings.HasPrefix(line, "roundtable_certificate_problems{") && strings.Contains(line, `"`+string(kind)+`"`) && strings.HasSuffix(line, " 1")
	}) {
		t.Errorf("the metrics show no problem of the kind %s", kind)
	}
}

func finishCounters(ctx context.Context, t *testing.T, c *sdk.Counters, readers ...*local.Region) {
	t.Helper()
	must(t, c.Progress(ctx, 3))
	c.Stop()
	for _, r := range readers {
		must(t, local.Until(ctx, r.Name+" to have all writes", func(ctx context.Context) (bool, error) {
			err := c.Check(ctx, sdk.Client(r))
			return err == nil, err
		}))
	}
	if n := c.Failed(); n > 0 {
		t.Errorf("%d writes failed: %v", n, c)
	}
}

// The CA of three regions is replaced as the manual says, while clients write to a global and a
// strong table. Then trust is withdrawn from a region and from a node, which lose their open connections.
func TestCAIsRotatedUnderLoad(t *testing.T) {
	d := harness.New(t, local.Options{Regions: 3, Nodes: 1, NodesIn: map[string]int{"us-east-1": 3}})
	all, home := d.Nodes(), d.Regions[0]
	first, second, third := t.TempDir(), t.TempDir(), t.TempDir()
	files := newCertificateFiles(t, first, all...)
	ctx := within(t, 5*time.Minute)
	must(t, d.Start(ctx))
	must(t, sdk.GlobalTable(ctx, d.Regions, "global"))
	must(t, sdk.StrongTable(ctx, d.Regions, "strong"))
	global := sdk.StartCounters(ctx, harness.Paced(sdk.Client(home)), "global", "k", 2)
	strong := sdk.StartCounters(ctx, harness.Paced(sdk.Client(d.Regions[1])), "strong", "k", 2)
	settle := func() {
		t.Helper()
		awaitProblems(ctx, t, all)
		must(t, global.Progress(ctx, 3))
		must(t, strong.Progress(ctx, 3))
	}

	// Files of an unknown CA are refused for the sake of the region, or of the linked regions alone.
	for _, n := range []*local.Node{home.Nodes[2], d.Regions[1].Nodes[0]} {
		files.issue(second, certificateValidity, n)
		files.trust([]string{second}, n)
		awaitProblems(ctx, t, []*local.Node{n}, certs.NotLoaded)
		must(t, heard(ctx, "rejects the new certificate", n))
		expectReported(ctx, t, n, certs.NotLoaded, "are not in use")
		files.issue(first, certificateValidity, n)
	}

	files.trust([]string{first, second}, all...)
	settle()
	files.issue(second, certificateValidity, all...)
	settle()
	files.trust([]string{second}, all...)
	settle()
	finishCounters(ctx, t, global, d.Regions...)
	finishCounters(ctx, t, strong, d.Regions...)

	withdrawFromRegion(ctx, t, files, d, second, first)
	withdrawFromNode(ctx, t, files, d, second, third)
}

// giveOwnCA moves a node from the shared CA to its own. It restarts, so that all its connections use the new one.
func giveOwnCA(ctx context.Context, t *testing.T, files certificateFiles, d *local.Deployment, n *local.Node, shared, own string) {
	t.Helper()
	files.trust([]string{shared, own}, d.Nodes()...)
	awaitProblems(ctx, t, d.Nodes())
	must(t, fault.Kill(n).During(ctx, func() error {
		files.issue(own, certificateValidity, n)
		return nil
	}))
	awaitWrite(ctx, t, n, "before")
}

func awaitWrite(ctx context.Context, t *testing.T, n *local.Node, key string) {
	t.Helper()
	must(t, harness.Until(ctx, n.Name()+" to write to the strong table", func(ctx context.Context) (bool, error) {
		err := put(ctx, sdk.NodeClient(n), "strong", key, 1)
		return err == nil, err
	}))
}

func withdrawFromRegion(ctx context.Context, t *testing.T, files certificateFiles, d *local.Deployment, shared, own string) {
	region, others := d.Regions[2], slices.Concat(d.Regions[0].Nodes, d.Regions[1].Nodes)
	giveOwnCA(ctx, t, files, d, region.Nodes[0], shared, own)
	files.trust([]string{shared}, others...)
	awaitProblems(ctx, t, others, certs.Untrusted)
	expectDegraded(ctx, t, others[0], certs.Untrusted, "rejects the certificate of region "+region.Name)
	awaitWrite(ctx, t, others[0], "secret")
	// No connection to that region is left to lose, so it must not prevent restarts.
	must(t, harness.Until(ctx, "certificates to allow a restart", func(ctx context.Context) (bool, error) {
		page, err := others[0].Ask(ctx, "/nodes/"+others[0].ID+"/safe-to-stop")
		if err != nil {
			return false, err
		}
		var report hosted.StopReport
		err = json.Unmarshal(page, &report)
		return err == nil && report.Verdict != "" && len(report.Certificates) == 0, err
	}))
	must(t, put(ctx, sdk.NodeClient(others[0]), "global", "secret", 1))
	wait(ctx, time.Second) // the time that a leak has to arrive
	key := map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: "secret"}}
	arrived := func(ctx context.Context, table string) (bool, error) {
		out, err := sdk.Client(region).GetItem(ctx, &dynamodb.GetItemInput{TableName: aws.String(table), Key: key})
		return err == nil && out.Item != nil, err
	}
	for _, table := range []string{"global", "strong"} {
		if leaked, err := arrived(ctx, table); leaked || err != nil {
			t.Errorf("the %s table in the region without trust: has the write: %t, error: %v", table, leaked, err)
		}
	}
	files.issue(shared, certificateValidity, region.Nodes...)
	for _, table := range []string{"global", "strong"} {
		must(t, harness.Until(ctx, "the region to catch up", func(ctx context.Context) (bool, error) { return arrived(ctx, table) }))
	}
}

func withdrawFromNode(ctx context.Context, t *testing.T, files certificateFiles, d *local.Deployment, shared, own string) {
	others, n := d.Regions[0].Nodes[:2], d.Regions[0].Nodes[2]
	giveOwnCA(ctx, t, files, d, n, shared, own)
	files.trust([]string{shared}, others...)
	awaitProblems(ctx, t, others, certs.Untrusted)
	s, err := others[0].Status(ctx)
	must(t, err)
	for _, status := range s.Nodes {
		if string(status.ID) == n.ID && status.Reachable {
			t.Error("the node without trust is still reachable")
		}
	}
	files.issue(shared, certificateValidity, n)
	awaitProblems(ctx, t, d.Nodes())
	awaitWrite(ctx, t, n, "after")
}

// The gossip key is replaced by three rolling restarts while clients write. Then the certificate expires.
func TestGossipKeyIsRotatedUnderLoadAndExpiryIsReported(t *testing.T) {
	t.Parallel()
	old, next := strings.Repeat("o", 32), strings.Repeat("n", 32)
	d := harness.New(t, local.Options{Args: []string{"--gossip-key", old, "--shutdown-delay", "0s"}})
	r, ca := d.Regions[0], t.TempDir()
	files := newCertificateFiles(t, ca, r.Nodes...)
	ctx := within(t, 5*time.Minute)
	must(t, d.Start(ctx))
	must(t, sdk.CreateTable(ctx, sdk.Client(r), "counts"))
	counters := sdk.StartCounters(ctx, harness.Paced(sdk.Client(r)), "counts", "k", 2)
	for _, keys := range [][2]string{{old, next}, {next, old}, {next, ""}} {
		for _, n := range r.Nodes {
			n.Args = append(n.Args, "--gossip-key="+keys[0], "--gossip-secondary-key="+keys[1])
			must(t, fault.Roll(n).Begin(ctx))
			must(t, counters.Progress(ctx, 3))
		}
	}
	finishCounters(ctx, t, counters, r)
	for _, p := range d.Processes() {
		if strings.Contains(p.Output(), "could decrypt") {
			t.Errorf("%s could not decrypt gossip", p.Name())
		}
	}

	// A status request makes the node read its files. If that comes too late, it refuses them.
	n := r.Nodes[0]
	for lasts, expired := 2*time.Second, false; !expired; lasts *= 2 {
		files.issue(ca, lasts, n)
		_, _ = n.Status(ctx)
		wait(ctx, lasts+time.Second)
		s, err := n.Status(ctx)
		must(t, err)
		expired = slices.ContainsFunc(s.CertificateProblems, func(p status.CertificateProblem) bool { return p.Kind == certs.Expired })
	}
	expectReported(ctx, t, n, certs.Expired, "expired at")

	// A node that starts with the files of an unknown CA says why it cannot join, and recovers without a restart.
	unknown := t.TempDir()
	must(t, n.Process().Terminate(ctx))
	files.issue(unknown, certificateValidity, n)
	files.trust([]string{unknown}, n)
	must(t, n.Start())
	must(t, heard(ctx, "its certificate is rejected by node", n))
	files.trust([]string{ca}, n)
	files.issue(ca, certificateValidity, n)
	must(t, n.Ready(ctx))
}

// The API's own certificate is replaced by one of another CA while clients write. The files change as
// in a Kubernetes volume, where one symbolic link switches all of them.
func TestAPICertificateIsRotatedUnderLoad(t *testing.T) {
	t.Parallel()
	volume, roots := t.TempDir(), x509.NewCertPool()
	var versions [2]harness.Certificate
	for i := range versions {
		versions[i] = harness.Certify(t, t.TempDir(), "api", certificateValidity)
		ca, err := os.ReadFile(versions[i].CA)
		must(t, err)
		roots.AppendCertsFromPEM(ca)
	}
	data := filepath.Join(volume, "..data")
	mount := func(c harness.Certificate) {
		must(t, os.Symlink(filepath.Dir(c.Certificate), data+"_tmp"))
		must(t, os.Rename(data+"_tmp", data))
	}
	mount(versions[0])
	args := []string{"--api-tls-cert", filepath.Join(data, "api.pem"), "--api-tls-key", filepath.Join(data, "api-key.pem")}
	r := harness.Start(t, local.Options{Nodes: 1, Args: args}).Regions[0]
	ctx := within(t, 2*time.Minute)
	client := sdk.Client(r, byTLS(&tls.Config{RootCAs: roots}, r.Nodes))
	must(t, sdk.CreateTable(ctx, client, "counts"))
	counters := sdk.StartCounters(ctx, harness.Paced(client), "counts", "k", 2)
	must(t, counters.Progress(ctx, 3))

	mount(versions[1])
	awaitProblems(ctx, t, r.Nodes) // a status request makes the node read its files
	must(t, counters.Progress(ctx, 3))
	counters.Stop()
	must(t, counters.Check(ctx, sdk.Client(r, byTLS(versions[1].Trust, r.Nodes))))
	if n := counters.Failed(); n > 0 {
		t.Errorf("%d writes failed: %v", n, counters)
	}
}
