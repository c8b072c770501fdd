package lost

import (
	"context"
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
)

// recoverSays runs roundtable recover, and checks its outcome and its output.
func (p *place) recoverSays(succeeds bool, args []string, phrases ...string) {
	p.t.Helper()
	run := harness.Run(p.t, "recover", append([]string{"recover"}, args...)...)
	err := run.Wait(p.ctx)
	if (err == nil) != succeeds || slices.ContainsFunc(phrases, func(s string) bool { return !strings.Contains(run.Output(), s) }) {
		p.t.Fatalf("recover %v ends with %v, and should say %q:\n%s", args, err, phrases, run.Output())
	}
}

// twoSharingRegionsLost runs with encrypted disks and peer TLS. The survivors are killed too, so
// the items exist only in their log tails.
func twoSharingRegionsLost(t *testing.T, p *place) {
	dir := harness.Dir(t)
	key := []string{"--encryption-key-file", filepath.Join(dir, "key")}
	must.Succeed(t, os.WriteFile(key[1], []byte(strings.Repeat("1", 64)), 0o600))
	tls := func(region string) []string {
		return []string{"--tls-ca", filepath.Join(dir, "ca.pem"), "--tls-cert", filepath.Join(dir, region+".pem"), "--tls-key", filepath.Join(dir, region+"-key.pem")}
	}
	p.Deployment = harness.New(t, local.Options{Regions: 3, Nodes: 1, NodesIn: map[string]int{"us-east-1": 3}, Args: key})
	var here, there []*local.Node
	for _, r := range p.Regions {
		must.Succeed(t, harness.Run(t, "cert", "cert", "--dir", dir, "--region", r.Name).Wait(p.ctx))
		for _, n := range r.Nodes {
			n.Args = slices.Concat(n.Args, tls(r.Name), []string{"--checkpoint-every", "1h"})
		}
		if len(r.Nodes) > 1 {
			here = r.Nodes
		} else {
			there = append(there, r.Nodes...)
		}
	}
	home := slices.IndexFunc(p.Regions, func(r *local.Region) bool { return r.Name == here[0].Region })
	must.Succeed(t, p.Start(p.ctx))
	must.Succeed(t, sdk.StrongTable(p.ctx, p.Regions, table))
	online := []string{"--lost-regions", there[0].Region + "," + there[1].Region, "--endpoint", "http://" + here[0].Operations}
	p.recoverSays(false, append(online, "--yes"), "is not lost")

	p.stop(here[2])
	offline := append([]string{"--data-dir", here[2].Dir}, key...)
	p.recoverSays(false, offline, "--tls-cert", table+" (partitions", "--lost-regions", "nothing was changed")
	p.recoverSays(false, append(offline, tls(here[2].Region)...), "is not lost")
	p.start(here[2])

	p.stop(there[0]) // so that every write needs this region
	p.put(home, "first", 10)
	for _, n := range append(there[1:], here...) {
		must.Succeed(t, n.Process().Kill())
	}
	p.lose(there...)
	for _, n := range here {
		must.Succeed(t, n.Start())
	}
	for _, n := range here {
		must.Succeed(t, harness.Until(p.ctx, "the region", func(ctx context.Context) (bool, error) {
			_, err := sdk.NodeClient(n, sdk.Once).ListTables(ctx, nil)
			return err == nil, err
		}))
	}
	p.recoverSays(false, online, table, "acknowledged are lost", "nothing was changed")
	p.recoverSays(true, append(online, "--yes"), "has recovered")
	p.holds(10, here...)
	must.Succeed(t, harness.Until(p.ctx, "a regional table", func(ctx context.Context) (bool, error) {
		out, err := p.client(home).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
		return err == nil && out.Table.TableStatus == types.TableStatusActive && out.Table.MultiRegionConsistency == "", err
	}))
	p.put(home, "second", 10)
	p.holds(20, here...)
}
