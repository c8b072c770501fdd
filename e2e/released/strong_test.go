package released

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// strongContents is what bcb3fea6-regions holds. testdata/README.md describes the fields.
type strongContents struct {
	contents
	Posts     map[string][]map[string]any
	Merged    []map[string]any
	Transfers []json.RawMessage
	Made      int64
	Earlier   struct {
		Time  string
		Items map[string][]map[string]any
	}
	Backup recordedBackup
}

// loadStrong unpacks bcb3fea6-regions, and returns the options of one node that uses its object store.
func loadStrong(t *testing.T) (want strongContents, dir string, o local.Options) {
	dir = load(t, "bcb3fea6-regions", &want)
	must.Succeed(t, compare("the sizes of the record", []int{5, 2, 30, 20, 2, 36},
		[]int{len(want.Items), len(want.Posts), len(want.Merged), len(want.Transfers), len(want.Earlier.Items), len(want.Backup.Items)}))
	return want, dir, local.Options{Nodes: 1, Args: []string{"--object-store", "file://" + filepath.Join(dir, "objects")}}
}

// await waits until a region has the items of some tables, also in their indexes.
func (s *strongContents) await(ctx context.Context, t *testing.T, r *local.Region, tables ...string) {
	t.Helper()
	want := contents{Items: map[string][]map[string]any{}, Descriptions: s.Descriptions}
	for _, table := range tables {
		if want.Items[table] = s.Items[table]; table == "posts" {
			want.Items[table] = s.Posts[r.Name]
		}
	}
	eventually(ctx, t, fmt.Sprint(tables, " in ", r.Name), func() error { return want.checkItems(ctx, sdk.Client(r)) })
}

// startAfter starts all nodes with their clocks at some time after the release stopped.
func (s *strongContents) startAfter(ctx context.Context, t *testing.T, d *local.Deployment, elapsed time.Duration) {
	ahead := time.Until(time.Unix(s.Made, 0).Add(elapsed))
	for _, n := range d.Nodes() {
		must.Succeed(t, n.Try(ahead, 0))
		must.Succeed(t, n.Start())
	}
	must.Succeed(t, d.Nodes()[0].Ready(ctx)) // a region that is cut off from its strong tables is never ready
}

// Three regions, of which one was cut off, open with their items. Once they are connected, they merge their
// writes, and their strong tables still know the tokens and the expiry times.
func TestStrongRegionsOpen(t *testing.T) {
	t.Parallel()
	want, dir, o := loadStrong(t)
	o.Regions, o.FaultInjection, o.Dir = 3, true, func(region, node string) string { return filepath.Join(dir, perNode(region, node)) }
	ctx, d := deadline(t), harness.New(t, o)
	us, eu := d.Regions[0], d.Regions[1]
	d.WAN.Cut(eu.Name)
	want.startAfter(ctx, t, d, 5*time.Second)
	want.await(ctx, t, us, "padded", "points", "orders", "posts", "ledger", "sessions")
	want.await(ctx, t, eu, "posts")
	awaitVectors(ctx, t, us, "points", want.Items["points"])
	awaitPrices(ctx, t, us, want.Items["points"])

	d.WAN.Heal(eu.Name)
	for _, r := range d.Regions[:2] {
		want.Posts[r.Name] = want.Merged
		want.await(ctx, t, r, "posts")
	}
	for i, transfer := range want.Transfers {
		eventually(ctx, t, fmt.Sprint("the retry of transfer ", i), func() error {
			_, err := describeCall{"DynamoDB_20120810.TransactWriteItems", string(transfer), ""}.send(ctx, d.Regions[i%3])
			return err
		})
	}
	for _, r := range d.Regions {
		want.await(ctx, t, r, "ledger", "sessions")
		for table := range want.Descriptions[r.Name] {
			eventually(ctx, t, "the description of "+table, func() error { return want.checkDescription(ctx, r, table) })
		}
	}
	call := describeCall{"DynamoDB_20120810.DescribeBackup", fmt.Sprintf(`{"BackupArn":%q}`, want.Backup.ARN), ""}
	eventually(ctx, t, "the backup of posts", func() error { return call.check(ctx, us, want.Backup.Description) })
	restore(ctx, t, sdk.Client(us), want.Backup.ARN, "restored")
	awaitTable(ctx, t, sdk.Client(us), "restored", want.Backup.Items, want.indexes("posts"))

	must.Succeed(t, local.Kill(d.Nodes()...))
	want.startAfter(ctx, t, d, 25*time.Hour)
	want.Items["sessions"] = slices.DeleteFunc(want.Items["sessions"], func(it map[string]any) bool { return it["pk"].(map[string]any)["S"] == "due" })
	want.await(ctx, t, eu, "sessions")
	for table := range want.Descriptions[us.Name] {
		writeTo(ctx, t, d.Regions[:1], table)
	}
	for _, r := range d.Regions {
		peersAgree(ctx, t, r)
	}
}

// An empty node restores a regional and a strong table to a time in the middle of their archives.
func TestStrongArchiveRestores(t *testing.T) {
	t.Parallel()
	want, _, o := loadStrong(t)
	ctx, r := deadline(t), harness.Start(t, o).Regions[0]
	for table, list := range want.Earlier.Items {
		restoreTime(ctx, t, r, table, want.Earlier.Time, list)
	}
}

// restoreTime restores a table of us-east-1 to a time in its archive, and checks its items.
func restoreTime(ctx context.Context, t *testing.T, r *local.Region, table, at string, want []map[string]any) {
	t.Helper()
	p := harness.Run(t, "backup restore", "backup", "restore", "--source-region", "us-east-1", "--table", table,
		"--time", at, "--endpoint", "http://"+r.Nodes[0].Operations)
	if err := p.Wait(ctx); err != nil {
		t.Fatalf("%v:\n%s", err, p.Output())
	}
	awaitTable(ctx, t, sdk.Client(r), table, want, nil)
}
