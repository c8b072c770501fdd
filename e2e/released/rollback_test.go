package released

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Three encrypted regions are upgraded from the previous release under a hold, rolled back and upgraded again, while
// clients write to a global and a strong table. The first region has three nodes and is held by the command.
// The others have one node, and are held by the flag.
func TestRollingUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	r := &rollout{upgrade: startPrevious(t, local.Options{Regions: 3, NodesIn: map[string]int{"eu-west-1": 1, "ap-northeast-1": 1}})}
	for i, phase := range []func(){r.createTables, r.upgradeFirstNode, r.upgradeUnderHold, r.rollBack, r.finalizeFirstRegion, r.finalizeOtherRegions} {
		began := time.Now()
		phase()
		t.Logf("phase %d took %v", i+1, time.Since(began).Round(time.Second))
	}
}

// rollout is the state that the phases of TestRollingUpgradeAndRollback share.
type rollout struct {
	*upgrade
	region    *local.Region // the first
	client    *dynamodb.Client
	markers   markers
	documents documents
	// backup is the latest backup of the table ledger.
	backup backup
}

func (r *rollout) createTables() {
	t, ctx := r.t, r.ctx
	r.region, r.client = r.Regions[0], sdk.Client(r.Regions[0])
	must.Succeed(t, sdk.GlobalTable(ctx, r.Regions, "shared"))
	must.Succeed(t, sdk.GlobalTable(ctx, r.Regions[:2], "posts"))
	must.Succeed(t, r.tag(r.region, "posts", catalog.CountersTag, "likes"))
	must.Succeed(t, r.tag(r.region, "posts", catalog.ConflictResolutionTag, catalog.ResolveByAttribute))
	must.Succeed(t, sdk.StrongTable(ctx, r.Regions, "strong"))
	must.Succeed(t, sdk.CreateTable(ctx, r.client, "ledger"))
	r.enableRecovery(r.client, "ledger")
	must.Succeed(t, transact(ctx, r.client, "ledger", "shared"))
	r.backup = r.backUp(r.client, "ledger")
	r.enableStream(r.region, "shared")
	r.markers = markers{region: r.region, table: "shared"}
	r.markers.write(ctx, t)
	r.documents = r.createDocuments(r.client)
	r.documents.add(r.client, 4)
	r.payments = []*payments{r.regionalPayments(), r.strongPayments()}
	r.pay()
}

// upgradeFirstNode leaves a region with nodes of both releases, and uses it through both.
func (r *rollout) upgradeFirstNode() {
	t, ctx, upgraded, old := r.t, r.ctx, r.region.Nodes[0], r.region.Nodes[2]
	r.underLoad(func() {
		r.replace(r.current, upgraded)
		r.awaitStatus(upgraded, fmt.Sprintf("Cluster version %d; to reach version %d, upgrade these nodes: b, c\n", previous.clusterVersion, command.NewestVersion))
		r.expectUpgrade(r.region, "hold", previous.clusterVersion, true)
		if out, err := r.upgradeCommand(r.region, "finalize"); err == nil || !strings.Contains(string(out), "upgrade these nodes: b, c") {
			t.Errorf("finalize in a mixed region: %v: %s", err, out)
		}
		r.readsStreamAcross(upgraded, old)
		split(ctx, t, r.region, "shared")
	})
	r.markers.write(ctx, t)
	r.restores(sdk.NodeClient(upgraded), r.backup, "restored-via-new")
	must.Succeed(t, put(ctx, sdk.NodeClient(old), "restored-via-new", "k"))
	r.replaceFirstDisk() // the release sends snapshots to this build
}

// upgradeUnderHold upgrades all other nodes, and has them write what the release must read after the rollback.
func (r *rollout) upgradeUnderHold() {
	r.underLoad(func() {
		r.replace(r.current, r.Nodes()[1:]...)
		r.awaitStatus(r.region.Nodes[2], fmt.Sprintf("Cluster version %d, held; to reach version %d, run roundtable upgrade finalize\n", previous.clusterVersion, command.NewestVersion))
		split(r.ctx, r.t, r.region, "strong")
	})
	r.markers.write(r.ctx, r.t)
	r.backup = r.backUp(r.client, "ledger")
	r.documents.revise(r.client) // TestSingleNodeRollsBackAfterCompactions covers compactions
	for _, region := range r.Regions {
		r.expectUpgrade(region, "status", previous.clusterVersion, true)
	}
}

func (r *rollout) rollBack() {
	// A bad release is as likely to crash as to stop.
	must.Succeed(r.t, local.Kill(r.region.Nodes[0]))
	r.underLoad(func() { r.replace(r.previous, r.region.Nodes[0]) })
	r.keptFiles()
	r.replaceFirstDisk() // this build sends snapshots to the release
	r.underLoad(func() { r.replace(r.previous, r.Nodes()[1:]...) })
	for _, region := range r.Regions {
		r.awaitStatus(region.Nodes[0], fmt.Sprintf("Cluster version %d, held\n", previous.clusterVersion))
	}
	r.markers.write(r.ctx, r.t)
	r.markers.expectInStream(r.ctx, r.t)
	r.documents.check()
	r.keptFiles()
	r.restores(r.client, r.backup, "restored-after-rollback")
	r.recoversLatest(r.client, "ledger")
}

// finalizeFirstRegion takes one region to the newest cluster version, beside two that run the release.
func (r *rollout) finalizeFirstRegion() {
	r.underLoad(func() {
		r.replace(r.current, r.region.Nodes...)
		r.expectUpgrade(r.region, "status", previous.clusterVersion, true) // the hold has outlasted the rollback
		r.expectUpgrade(r.region, "finalize", command.NewestVersion, false)
		r.pay()
		r.refusesDowngrade(r.region.Nodes[2])
	})
	r.replicatesBesideOldRegion()
	mergedPosts{r.Deployment, r.t, r.ctx, simpleKey}.followCurrentRules()
}

func (r *rollout) finalizeOtherRegions() {
	held, released := r.Regions[1], r.Regions[2]
	r.underLoad(func() {
		r.replace(r.current, held.Nodes...)
		r.expectUpgrade(held, "status", previous.clusterVersion, true)
		r.expectUpgrade(held, "finalize", command.NewestVersion, false)

		// Before an upgrade, finalize only ends the hold. The version then rises by itself.
		r.expectUpgrade(released, "finalize", previous.clusterVersion, false)
		r.heldByFlag = nil
		r.replace(r.current, released.Nodes...)
		r.awaitVersion(command.NewestVersion)
		r.awaitStrongVersion()
		r.pay()
	})
	r.markers.write(r.ctx, r.t)
	r.markers.expectInStream(r.ctx, r.t)
	r.documents.check()
	peersAgree(r.ctx, r.t, r.region)
}

// refusesDowngrade checks that the release exits on the data of a finalized node, and that the node then starts again.
func (u *upgrade) refusesDowngrade(n *local.Node) {
	u.awaitStatus(n, fmt.Sprintf("Cluster version %d\n", command.NewestVersion))
	must.Succeed(u.t, n.Process().Terminate(u.ctx))
	u.expectExit(u.previous, n, fmt.Sprint("cluster version ", command.NewestVersion))
	must.Succeed(u.t, n.Restart(u.ctx))
}

func (u *upgrade) enableRecovery(c *dynamodb.Client, table string) {
	_, err := c.UpdateContinuousBackups(u.ctx, &dynamodb.UpdateContinuousBackupsInput{
		TableName: &table, PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
	})
	must.Succeed(u.t, err)
}

// recoversLatest restores an idle table to its latest time, from an archive that both releases have written.
func (u *upgrade) recoversLatest(c *dynamodb.Client, table string) {
	want, err := sdk.Scan(u.ctx, c, table)
	must.Succeed(u.t, err)
	idleSince, target := time.Now(), table+"-recovered"
	eventually(u.ctx, u.t, "the recovery of "+table, func() error {
		at := idleSince.Add(time.Second)
		_, err := c.RestoreTableToPointInTime(u.ctx, &dynamodb.RestoreTableToPointInTimeInput{SourceTableName: &table, TargetTableName: &target, RestoreDateTime: &at})
		return err
	})
	must.Succeed(u.t, sdk.AwaitActive(u.ctx, c, target, 0))
	got, err := sdk.Scan(u.ctx, c, target)
	must.Succeed(u.t, err)
	if !maps.Equal(got, want) {
		u.t.Errorf("%s has %d items, want the %d of %s", target, len(got), len(want), table)
	}
}
