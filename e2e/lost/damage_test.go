package lost

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// damage flips a bit in the first file of a data directory that matches a pattern.
func damage(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) == 0 {
		t.Fatalf("%s has no file %s", dir, pattern)
	}
	f, err := os.OpenFile(paths[0], os.O_RDWR, 0)
	must.Succeed(t, err)
	defer f.Close()
	b, at := []byte{0}, int64(20)
	if filepath.Ext(pattern) == ".sst" {
		at = 0 // some other changes of a compressed block decode to the same bytes
	}
	_, err = f.ReadAt(b, at)
	must.Succeed(t, err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, at)
	must.Succeed(t, err)
	return paths[0]
}

// run runs a command, and returns its output and whether it succeeded.
func (p *place) run(args ...string) (string, bool) {
	command := harness.Run(p.t, args[0], args...)
	err := command.Wait(p.ctx)
	return command.Output(), err == nil
}

// notReady waits until a node's readiness check fails with a reason.
func (p *place) notReady(n *local.Node, reason string) {
	p.t.Helper()
	must.Succeed(p.t, local.Until(p.ctx, n.Name()+" to say "+reason, func(ctx context.Context) (bool, error) {
		_, err := n.Ask(ctx, "/readyz")
		return err != nil && strings.Contains(err.Error(), reason), err
	}))
}

// finding waits for a node's own finding about a file.
func (p *place) finding(n *local.Node, file string, ok func(finding.Finding) bool) {
	p.t.Helper()
	must.Succeed(p.t, harness.Until(p.ctx, n.Name()+" to report "+file, func(ctx context.Context) (bool, error) {
		s, err := n.Status(ctx)
		return slices.ContainsFunc(s.Nodes, func(s status.Node) bool {
			return slices.ContainsFunc(s.Integrity.Findings, func(f finding.Finding) bool { return f.File == file && ok(f) })
		}), err
	}))
}

// startDamaged damages stopped nodes and starts them.
func (p *place) startDamaged(nodes ...*local.Node) {
	p.t.Helper()
	for _, n := range nodes {
		file := damage(p.t, n.Dir, "log/identity")
		must.Succeed(p.t, n.Start())
		p.notReady(n, file+" is damaged")
	}
}

func oneNodeDamaged(t *testing.T, p *place) {
	nodes := p.region()
	file := damage(t, nodes[2].Dir, "log/identity")
	if said, ok := p.run("verify", "--endpoint", "http://"+nodes[0].Operations); ok {
		t.Errorf("verify finds nothing:\n%s", said)
	}
	p.put(0, "second", 10)
	p.finding(nodes[2], file, func(f finding.Finding) bool { return f.State == finding.Repaired }) // in the same process
	must.Succeed(t, nodes[1].Process().Kill())
	p.holds(20, nodes[0], nodes[2])
}

// backedUpNode starts a single node with ten items, and returns it and the ARN of their backup.
func backedUpNode(t *testing.T, p *place) (*local.Node, *string) {
	p.Deployment = harness.Start(t, local.Options{Nodes: 1, Args: []string{"--object-store", "file://" + harness.Dir(t)}})
	n := p.Nodes()[0]
	must.Succeed(t, sdk.CreateTable(p.ctx, p.client(0), table))
	p.put(0, "first", 10)
	backup, err := p.client(0).CreateBackup(p.ctx, &dynamodb.CreateBackupInput{TableName: aws.String(table), BackupName: aws.String("nightly")})
	must.Succeed(t, err)
	must.Succeed(t, local.Until(p.ctx, "the backup", func(ctx context.Context) (bool, error) {
		out, err := p.client(0).DescribeBackup(ctx, &dynamodb.DescribeBackupInput{BackupArn: backup.BackupDetails.BackupArn})
		return err == nil && out.BackupDescription.BackupDetails.BackupStatus == types.BackupStatusAvailable, err
	}))
	return n, backup.BackupDetails.BackupArn
}

func lastCopyDamaged(t *testing.T, p *place) {
	n, backup := backedUpNode(t, p)
	client, name := sdk.NodeClient(n, sdk.Once), aws.String(table)
	items, err := client.Scan(p.ctx, &dynamodb.ScanInput{TableName: name})
	must.Succeed(t, err)
	large := items.Items[0] // it becomes the only one in the value log
	large["padding"] = &types.AttributeValueMemberS{Value: strings.Repeat("x", 20_000)}
	_, err = client.PutItem(p.ctx, &dynamodb.PutItemInput{TableName: name, Item: large})
	must.Succeed(t, err)
	p.stop(n)
	p.start(n)
	file := damage(t, n.Dir, "state/*.values")
	must.Succeed(t, harness.Until(p.ctx, "a scan to report the damage", func(ctx context.Context) (bool, error) {
		_, err := client.Scan(ctx, &dynamodb.ScanInput{TableName: name})
		return err != nil && strings.Contains(err.Error(), "the table's data is damaged"), err
	}))
	p.finding(n, file, func(f finding.Finding) bool {
		return f.State == finding.Blocked && strings.Contains(f.Detail, table)
	})
	_, err = client.DeleteTable(p.ctx, &dynamodb.DeleteTableInput{TableName: name})
	must.Succeed(t, err)
	p.finding(n, file, func(f finding.Finding) bool { return f.State == finding.Repaired })
	_, err = client.RestoreTableFromBackup(p.ctx, &dynamodb.RestoreTableFromBackupInput{TargetTableName: name, BackupArn: backup})
	must.Succeed(t, err)
	must.Succeed(t, local.Until(p.ctx, "the restore", func(ctx context.Context) (bool, error) {
		out, err := client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: name})
		return err == nil && out.Table.TableStatus == types.TableStatusActive, err
	}))
	p.holds(10, n)
}

func onlyNodeDamaged(t *testing.T, p *place) {
	n, _ := backedUpNode(t, p)
	p.put(0, "second", 10)

	file := damage(t, n.Dir, "log/identity")
	verify := harness.Run(t, "verify", "verify", "--endpoint", "http://"+n.Operations)
	p.notReady(n, file+" is damaged, and cannot be repaired")
	_ = verify.Kill() // it retries for a while, and may have ended
	p.finding(n, file, func(f finding.Finding) bool {
		return f.State == finding.Blocked && strings.Contains(f.Detail, table) && strings.Contains(f.Remedy, "roundtable backup restore")
	})
	for _, path := range []string{"/healthz", "/metrics"} {
		_, err := n.Ask(p.ctx, path)
		must.Succeed(t, err)
	}
	if _, err := sdk.NodeClient(n, sdk.Once).ListTables(p.ctx, nil); err == nil || !strings.Contains(err.Error(), "ServiceUnavailable") {
		t.Errorf("a client gets %v", err)
	}
	p.stop(n)
	damage(t, n.Dir, "log/identity") // which restores the bit
	p.start(n)
	p.holds(20, n)

	p.stop(n)
	p.startDamaged(n)
	p.stop(n)
	p.lose(n)
	p.start(n)
	if said, ok := p.run("backup", "restore", "--endpoint", "http://"+n.Operations); !ok {
		t.Fatal(said)
	}
	p.holds(10, n)
}

func twoNodesDamaged(t *testing.T, p *place) {
	nodes := p.region()
	p.stop(nodes...)
	p.startDamaged(nodes[:2]...)
	p.stop(nodes[0])
	if said, ok := p.run("recover", "--data-dir", nodes[0].Dir, "--yes"); ok || !strings.Contains(said, "is damaged") {
		t.Errorf("the recovery of a damaged disk says:\n%s", said)
	}
	if said, ok := p.run("recover", "--data-dir", nodes[2].Dir, "--yes"); !ok {
		t.Fatal(said)
	}
	p.start(nodes[2])
	p.holds(10, nodes[2])
	p.stop(nodes[1])
	// It keeps its files, which may have writes that the recovery lost.
	must.Succeed(t, nodes[1].Start())
	p.notReady(nodes[1], "was recovered without node b")
	p.stop(nodes[1])
	p.lose(nodes[:2]...)
	p.start(nodes[:2]...)
	p.put(0, "second", 10)
	p.holds(20, nodes...)
}

func regionDamaged(t *testing.T, p *place) {
	_, there := p.regions()
	p.stop(there)
	p.startDamaged(there)
	p.put(0, "second", 10)
	p.notReady(there, "backfilled from other regions")
	p.stop(there)
	p.lose(there)
	p.start(there)
	p.same(20)
	p.put(1, "third", 10)
	p.same(30)
}

func TestDamagedDevelopmentNode(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir := harness.Dir(t)
	_, port, err := net.SplitHostPort(harness.ClaimPorts(t).Address(t))
	must.Succeed(t, err)
	runUntil := func(says string) {
		dev := harness.Run(t, "dev", "dev", "--data", dir, "--port", port)
		must.Succeed(t, local.Until(ctx, "the node to say "+says, func(context.Context) (bool, error) { return strings.Contains(dev.Output(), says), nil }))
		must.Succeed(t, dev.Terminate(ctx))
		if strings.Contains(dev.Output(), "restarting") {
			t.Errorf("the node restarts:\n%s", dev.Output())
		}
	}
	runUntil("Roundtable is ready")
	damage(t, dir, "node.json")
	runUntil("The files are still in " + dir)
	damage(t, dir, "node.json")
	runUntil("Roundtable is ready")
}

// repaired waits until a node has been rebuilt.
func (w *world) repaired(what string, n func() *node.Node) {
	w.t.Helper()
	w.await("the repair of "+what, func() bool {
		return n() != nil && slices.ContainsFunc(n().Checker.Status().Findings, func(f finding.Finding) bool { return f.State == finding.Repaired })
	})
}

func TestHostAndEmbeddedNodeAreRepairedSeparately(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.deploy(false)
		stores := func() (host, embedded string) {
			return w.At("a").Node().Catalog().State().Nodes["c"].Store, w.embedded("eu").Catalog().State().Nodes["c@us"].Store
		}
		embedded := func() *node.Node {
			if clusters := w.At("c").Clusters(); len(clusters) > 1 {
				return clusters[1].Node()
			}
			return nil
		}
		host1, embedded1 := stores()
		w.Stop("c")
		damage(w.t, w.At("c").Dir(), "unions/*/log/identity")
		w.Start("c")
		w.repaired("the embedded node", embedded)
		host2, embedded2 := stores()

		w.Stop("c")
		damage(w.t, w.At("c").Dir(), "log/identity")
		standIn, err := w.Open("c")
		must.Succeed(w.t, err)
		if err := standIn.Start(w.t.Context()); !errors.Is(err, node.ErrRestart) {
			w.t.Fatalf("the damaged host starts with %v", err)
		}
		w.Stop("c")
		w.Start("c")
		w.repaired("the host", w.At("c").Node)
		if host3, embedded3 := stores(); host2 != host1 || embedded2 == embedded1 || host3 == host2 || embedded3 != embedded2 {
			w.t.Errorf("the host had disks %s, the embedded node %s", []string{host1, host2, host3}, []string{embedded1, embedded2, embedded3})
		}
		w.Stop("ap")
		time.Sleep(10 * time.Second)
		w.holds("c", strongItems)
	})
}

func TestEmbeddedNodeRebuildsSinglePeers(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.deploy(false)
		w.Stop("c") // which writes an SSTable
		w.Start("c")
		w.await("the embedded node", func() bool {
			clusters := w.At("c").Clusters()
			return len(clusters) > 1 && clusters[1].Node() != nil && clusters[1].Node().Ready() == nil
		})
		embedded := w.At("c").Clusters()[1].Node()
		damage(w.t, w.At("c").Dir(), "unions/*/state/*.sst")
		_, err := embedded.Verify(w.t.Context(), nil, integrity.VerifyOptions{}, nil)
		must.Succeed(w.t, err)
		w.repaired("the embedded node, without a restart", func() *node.Node { return embedded })
		w.Stop("ap")
		time.Sleep(10 * time.Second)
		w.holds("c", strongItems)
	})
}
