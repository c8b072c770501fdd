package lost

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/admin"
)

func nodeStops(_ *testing.T, p *place) {
	nodes := p.region()
	must.Succeed(p.t, nodes[2].Process().Kill())
	p.put(0, "second", 10)
	p.start(nodes[2])
	p.holds(20, nodes...)
}

func oneDiskLost(_ *testing.T, p *place) {
	nodes := p.region()
	must.Succeed(p.t, nodes[2].Process().Kill())
	p.lose(nodes[2])
	p.start(nodes[2])
	p.put(0, "second", 10)
	p.holds(20, nodes...)
	must.Succeed(p.t, nodes[1].Process().Kill())
	p.holds(20, nodes[0], nodes[2])
}

func keyLost(t *testing.T, p *place) {
	key := func(name, digit string) string {
		path := filepath.Join(t.TempDir(), name)
		must.Succeed(t, os.WriteFile(path, []byte(strings.Repeat(digit, 64)), 0o600))
		return path
	}
	nodes := p.region("--encryption-key-file", key("lost", "1"))
	p.stop(nodes[1])
	nodes[1].Args = with(nodes[1].Args, "--encryption-key-file", key("other", "2"))
	p.ends(nodes[1], "it needs the key")
	p.put(0, "meanwhile", 10)
	p.lose(nodes[1])
	p.start(nodes[1])
	p.holds(20, nodes...)
}

func oneDiskBack(_ *testing.T, p *place) {
	nodes := p.region()
	p.stop(nodes[2])
	putBack := p.copies(nodes[2])
	p.start(nodes[2])
	p.put(0, "second", 50)
	p.stop(nodes[2])
	putBack()
	p.start(nodes[2])
	p.holds(60, nodes...)
}

func firstDiskBack(t *testing.T, p *place) {
	p.Deployment = harness.New(t, local.Options{})
	nodes := p.Regions[0].Nodes
	first, joining := nodes[0], nodes[0].Args
	at := slices.Index(joining, "--seeds")
	first.Args = with(slices.Delete(slices.Clone(joining), at, at+2), "--expect", "1")
	p.start(first)
	must.Succeed(t, sdk.CreateTable(p.ctx, sdk.NodeClient(first), table))
	p.stop(first)
	putBack := p.copies(first)
	p.start(first)
	p.start(nodes[1:]...)
	must.Succeed(t, harness.Until(p.ctx, "the region to have three copies", func(ctx context.Context) (bool, error) {
		list, err := harness.Partitions(ctx, first, table)
		if err != nil || slices.ContainsFunc(list.Partitions, func(p admin.Partition) bool { return len(p.Nodes) < len(nodes) }) {
			return false, err
		}
		out, healthy := p.run("status", "--endpoint", first.Operations, "--check")
		if !healthy {
			return false, errors.New(out)
		}
		return true, nil
	}))
	p.put(0, "first", 10)
	p.stop(first)
	putBack()
	p.ends(first, "the node was the only voter")
	p.ends(first, "the node was the only voter")
	p.holds(10, nodes[1:]...)
	p.lose(first)
	first.Args = joining
	p.start(first)
	p.holds(10, nodes...)
}

func twoDisksLost(t *testing.T, p *place) {
	nodes := p.region()
	left := nodes[2]
	p.stop(nodes...)
	p.lose(nodes[:2]...)
	must.Succeed(t, left.Start())
	must.Succeed(t, harness.Until(p.ctx, "eventual reads of the last disk", func(ctx context.Context) (bool, error) {
		page, err := sdk.NodeClient(left, sdk.Once).Scan(ctx, &dynamodb.ScanInput{TableName: aws.String(table)})
		return err == nil && page.Count == 10, err
	}))
	if _, err := left.Ask(p.ctx, "/readyz"); err == nil {
		t.Error("one of three nodes is ready")
	}
	p.stop(left)

	recovery := harness.Run(t, "recover", "recover", "--data-dir", left.Dir, "--yes")
	must.Succeed(t, recovery.Wait(p.ctx))
	if said := recovery.Output(); !strings.Contains(said, "are lost, unless") || !strings.Contains(said, "now consists of node c") {
		t.Errorf("the recovery says:\n%s", said)
	}
	p.start(left)
	p.holds(10, left)
	p.start(nodes[:2]...)
	p.put(0, "second", 10)
	p.holds(20, nodes...)
}

func regionLost(t *testing.T, p *place) {
	here, there := p.regions()
	p.put(1, "second", 10)
	p.same(20)
	must.Succeed(t, there.Process().Kill())
	p.put(0, "third", 10)
	p.lose(there)
	p.start(there)
	must.Succeed(t, harness.Until(p.ctx, "the table in the region that was founded anew", func(ctx context.Context) (bool, error) {
		out, err := sdk.NodeClient(there, sdk.Once).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
		return err == nil && out.Table.TableStatus == types.TableStatusActive, err
	}))
	p.holds(30, there)
	status, err := here.Status(p.ctx)
	must.Succeed(t, err)
	if len(status.Replication) != 1 || status.Replication[0].Rebootstrapped.IsZero() {
		t.Errorf("the other region has not noticed: %+v", status.Replication)
	}
	p.put(1, "fourth", 10)
	p.same(40)
}

func regionBack(_ *testing.T, p *place) {
	_, there := p.regions()
	p.stop(there)
	putBack := p.copies(there)
	p.start(there)
	p.put(1, "second", 10)
	p.same(20)
	p.stop(there)
	putBack()
	p.start(there)
	p.same(20)
}

func regionGone(t *testing.T, p *place) {
	here, there := p.regions()
	must.Succeed(t, there.Process().Kill())
	must.Succeed(t, harness.Until(p.ctx, "the region to be unlinked", func(context.Context) (bool, error) {
		_, ok := p.run("region", "unlink", there.Region, "--force", "--endpoint", "http://"+here.Operations)
		return ok, nil
	}))
	_, err := p.client(0).UpdateTable(p.ctx, &dynamodb.UpdateTableInput{
		TableName: aws.String(table),
		ReplicaUpdates: []types.ReplicationGroupUpdate{{
			Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String(there.Region)},
		}},
	})
	must.Succeed(t, err)
	must.Succeed(t, sdk.AwaitActive(p.ctx, p.client(0), table, 0))
	p.put(0, "second", 10)
	p.holds(20, here)
}

func sharingRegionLost(_ *testing.T, p *place) {
	p.Deployment = harness.Start(p.t, local.Options{Regions: 3, Nodes: 1})
	must.Succeed(p.t, sdk.StrongTable(p.ctx, p.Regions, table))
	p.put(2, "first", 10)
	gone := p.Regions[2].Nodes[0]
	must.Succeed(p.t, gone.Process().Kill())
	p.lose(gone)
	p.put(0, "second", 10)
	p.holds(20, p.Regions[0].Nodes[0], p.Regions[1].Nodes[0])
	p.start(gone)
	must.Succeed(p.t, harness.Until(p.ctx, "the region to have its table again", func(ctx context.Context) (bool, error) {
		held, err := sdk.Scan(ctx, sdk.NodeClient(gone), table)
		return len(held) == 20, err
	}))
}

func allBack(_ *testing.T, p *place) {
	here, there := p.regions()
	p.stop(here)
	hereBack := p.copies(here)
	p.start(here)
	p.put(0, "second", 10)
	p.same(20)
	p.stop(there)
	thereBack := p.copies(there)
	p.start(there)
	p.put(1, "third", 10)
	p.same(30)
	p.stop(here, there)
	hereBack()
	thereBack()
	p.start(here, there)
	p.same(20)
}

func runsTwice(t *testing.T, p *place) {
	nodes := p.region()
	p.stop(nodes[2])
	twin := *nodes[2]
	twin.Dir = filepath.Join(harness.Dir(t), "twin")
	must.Succeed(t, os.CopyFS(twin.Dir, os.DirFS(nodes[2].Dir)))
	p.start(nodes[2])
	twin.Args = with(twin.Args, "--data-dir", twin.Dir)
	ports := harness.ClaimPorts(t)
	for _, flag := range []string{"--api-listen", "--ops-listen", "--peer-listen", "--gossip-listen"} {
		twin.Args = with(twin.Args, flag, ports.Address(t))
	}
	second := harness.Run(t, "the twin", append([]string{"serve"}, twin.Args...)...)
	if err := second.Wait(p.ctx); err == nil || !strings.Contains(second.Output(), "the id of node c is in use at "+nodes[2].Peer) {
		t.Errorf("the twin ends with %v:\n%s", err, second.Output())
	}
	p.holds(10, nodes...)
}

func regionsOfOne(t *testing.T, p *place) {
	p.Deployment = harness.New(t, local.Options{})
	nodes := p.Regions[0].Nodes
	var settings [][]string
	for _, n := range nodes {
		settings = append(settings, n.Args)
		at := slices.Index(n.Args, "--seeds")
		n.Args = with(slices.Delete(slices.Clone(n.Args), at, at+2), "--expect", "1")
	}
	p.start(nodes...)
	must.Succeed(t, sdk.CreateTable(p.ctx, sdk.NodeClient(nodes[0]), table))
	p.stop(nodes...)
	for i, n := range nodes {
		n.Args = settings[i]
		must.Succeed(t, n.Start())
	}
	for i, n := range nodes {
		other := nodes[(i+1)%len(nodes)]
		must.Succeed(t, local.Until(p.ctx, n.Name()+" to name "+other.Name(), func(ctx context.Context) (bool, error) {
			_, err := n.Ask(ctx, "/readyz")
			return err != nil && strings.Contains(err.Error(), "node "+other.ID+" at "+other.Peer), err
		}))
	}
	p.stop(nodes[1:]...)
	p.lose(nodes[1:]...)
	p.start(nodes[1:]...)
	p.put(0, "first", 10)
	p.holds(10, nodes...)
}

func misnamed(_ *testing.T, p *place) {
	nodes := p.region()
	p.stop(nodes[2])
	args := nodes[2].Args
	nodes[2].Args = append(slices.Clone(args), "--cluster", "Roundtable")
	p.ends(nodes[2], "belongs to cluster roundtable, not to cluster Roundtable")
	nodes[2].Args = with(args, "--region", "us-east-2")
	p.ends(nodes[2], "belongs to node c of region us-east-1")
	nodes[2].Args = with(args, "--node-id", "d")
	p.ends(nodes[2], "belongs to node c of region us-east-1")
	nodes[2].Args = args
	p.start(nodes[2])
	p.holds(10, nodes...)
}
