package process

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// spread reports whether the nodes hold equal shares of the peers, and none is moving. A partition
// does not survive the loss of a region in the moment in which its voter moves there.
func spread(nodes []status.Node, want int) bool {
	var counts []int
	for _, n := range nodes {
		if len(n.Peers) != n.Assigned || slices.ContainsFunc(n.Peers, func(p status.Peer) bool { return p.Changing }) {
			return false
		}
		counts = append(counts, n.Assigned)
	}
	return len(counts) == want && slices.Max(counts)-slices.Min(counts) <= 1
}

// A strong table in three regions behaves as a single table, wherever its clients are. Two regions continue without
// the third. An isolated region still serves eventually consistent reads.
func TestStrongTable(t *testing.T) {
	d := harness.Start(t, local.Options{Regions: 3, Nodes: 2, Delay: 5 * time.Millisecond})
	ctx := within(t, 3*time.Minute)
	must(t, sdk.StrongTable(ctx, d.Regions, "strong"))
	must(t, harness.Until(ctx, "the peers to be spread", func(ctx context.Context) (bool, error) {
		status, err := d.Regions[0].Status(ctx)
		return err == nil && len(status.StrongClusters) == 1 && spread(status.StrongClusters[0].Nodes, len(d.Nodes())), err
	}))
	// Clients of one region and those of another use the same items.
	everywhere := &local.Region{Name: d.Regions[0].Name, Nodes: d.Nodes()}
	clients := 9
	if testing.Short() {
		clients = 4
	}
	registers := sdk.StartRegisters(ctx, everywhere, "strong", "r", 7, clients)
	counters := sdk.StartCounters(ctx, sdk.Client(d.Regions[1]), "strong", "k", 3)
	must(t, counters.Progress(ctx, 20))

	alone := d.Regions[2]
	d.WAN.Cut(alone.Name)
	must(t, counters.Progress(ctx, 50))
	if _, err := get(ctx, sdk.Client(alone, sdk.Once), "strong", "k-0"); err == nil {
		t.Error("a region that is cut off answers consistent reads")
	}
	key := map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: "k-0"}}
	must(t, local.Until(ctx, "an eventual read", func(ctx context.Context) (bool, error) {
		out, err := sdk.Client(alone).GetItem(ctx, &dynamodb.GetItemInput{TableName: aws.String("strong"), Key: key})
		return err == nil && out.Item != nil, err
	}))
	d.WAN.Heal(alone.Name)
	must(t, harness.Until(ctx, "the region to serve again", func(ctx context.Context) (bool, error) {
		_, err := get(ctx, sdk.Client(alone), "strong", "k-0")
		return err == nil, err
	}))

	must(t, local.Kill(d.Regions[0].Nodes...))
	must(t, counters.Progress(ctx, 50))
	must(t, local.Restart(ctx, d.Regions[0].Nodes...))
	must(t, counters.Progress(ctx, 20))
	registers.Stop()
	counters.Stop()
	checked, err := registers.Check()
	t.Log(checked)
	must(t, err)
	must(t, counters.Check(ctx, sdk.Client(d.Regions[0])))
}
