package released

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// divergedContents is what 68a1ba69-regions holds. testdata/README.md describes the fields.
type divergedContents struct {
	Items        map[string]map[string][]map[string]any
	Merged       []map[string]any
	Descriptions map[string]map[string]map[string]any
	Backup       recordedBackup
}

type recordedBackup struct {
	ARN         string
	Description any
	Items       []map[string]any
}

// loadDiverged unpacks 68a1ba69-regions, and returns the options of one node that uses its object store.
func loadDiverged(t *testing.T) (want divergedContents, dir string, o local.Options) {
	dir = load(t, "68a1ba69-regions", &want)
	us, eu := want.Items["us-east-1"], want.Items["eu-west-1"]
	must.Succeed(t, compare("the sizes of the record", []int{70, 4495, 210, 70, 70, 70},
		[]int{len(us["posts"]), len(us["points"]), len(us["padded"]), len(eu["posts"]), len(want.Merged), len(want.Backup.Items)}))
	return want, dir, local.Options{Nodes: 1, Args: []string{"--object-store", "file://" + filepath.Join(dir, "objects")}}
}

func (d *divergedContents) in(r *local.Region) *contents {
	return &contents{Items: d.Items[r.Name], Descriptions: d.Descriptions}
}

// await waits until each region has its items, also in its indexes.
func (d *divergedContents) await(ctx context.Context, t *testing.T, regions []*local.Region) {
	t.Helper()
	for _, r := range regions {
		want, client := d.in(r), sdk.Client(r)
		eventually(ctx, t, "the items in "+r.Name, func() error { return want.checkItems(ctx, client) })
		for table, list := range want.Items {
			if d.Descriptions[r.Name][table]["vectors"] != nil {
				awaitVectors(ctx, t, r, table, list)
			}
		}
	}
}

// awaitRestored waits until a table and its indexes have the items of the backup.
func (d *divergedContents) awaitRestored(ctx context.Context, t *testing.T, r *local.Region, table string) {
	t.Helper()
	awaitTable(ctx, t, sdk.Client(r), table, d.Backup.Items, d.in(r).indexes("posts"))
	awaitVectors(ctx, t, r, table, d.Backup.Items)
}

// Two regions that were killed with unreplicated writes open with their own items, and merge them
// per attribute once they are connected.
func TestDivergedRegionsOpen(t *testing.T) {
	t.Parallel()
	want, dir, o := loadDiverged(t)
	o.Regions, o.Dir = 2, func(region, node string) string { return filepath.Join(dir, perNode(region, node)) }
	o.Args = append(o.Args, "--shutdown-delay=0s")
	ctx, d := deadline(t), harness.New(t, o)
	us := d.Regions[0]
	d.WAN.Cut(us.Name)
	must.Succeed(t, d.Start(ctx))
	want.await(ctx, t, d.Regions)

	d.WAN.Heal(us.Name)
	for _, r := range d.Regions {
		want.Items[r.Name]["posts"] = want.Merged
	}
	want.await(ctx, t, d.Regions)
	// The descriptions are those of connected regions.
	for _, r := range d.Regions {
		for table := range want.Items[r.Name] {
			eventually(ctx, t, "the description of "+table, func() error { return want.in(r).checkDescription(ctx, r, table) })
		}
	}

	// The record lacks the backup's vector index, which the restore checks instead.
	call := describeCall{"DynamoDB_20120810.DescribeBackup", fmt.Sprintf(`{"BackupArn":%q}`, want.Backup.ARN), ""}
	eventually(ctx, t, "the backup of posts", func() error { return call.check(ctx, us, want.Backup.Description, ignore("VectorIndexes")) })
	restore(ctx, t, sdk.Client(us), want.Backup.ARN, "restored")
	want.awaitRestored(ctx, t, us, "restored")

	// Concurrent increments continue from the sums that the release has stored.
	key := primaryKey("sum", "0")
	d.WAN.Cut(us.Name)
	for _, r := range d.Regions {
		_, err := sdk.Client(r, sdk.Once, sdk.Impatient(time.Minute)).UpdateItem(ctx, &dynamodb.UpdateItemInput{
			TableName: aws.String("posts"), Key: key, UpdateExpression: aws.String("ADD likes :n"),
			ExpressionAttributeValues: map[string]types.AttributeValue{":n": &types.AttributeValueMemberN{Value: "10000"}},
		})
		must.Succeed(t, err)
	}
	d.WAN.Heal(us.Name)
	itemsOf(want.Merged)[keyOf(plainMap(key))]["likes"] = map[string]any{"N": "21113"}
	want.await(ctx, t, d.Regions)
	for table := range want.Items[us.Name] {
		writeTo(ctx, t, d.Regions[:1], table)
	}
	mergedPosts{d, t, ctx, firstKey}.surviveRestoredDisk()
	for _, r := range d.Regions {
		peersAgree(ctx, t, r)
	}
}

// An empty node restores the backup of a table with counters and a vector index.
func TestMergedBackupRestores(t *testing.T) {
	t.Parallel()
	want, _, o := loadDiverged(t)
	ctx, r := deadline(t), harness.Start(t, o).Regions[0]
	p := harness.Run(t, "backup restore", "backup", "restore", "--source-region", "us-east-1", "--table", "posts", "--endpoint", "http://"+r.Nodes[0].Operations)
	if err := p.Wait(ctx); err != nil {
		t.Fatalf("%v:\n%s", err, p.Output())
	}
	want.awaitRestored(ctx, t, r, "posts")
}
