// Package lost tests each row of the table in docs/recover/README.md, which tells operators what to do after a
// loss or a rollback. It uses real processes.
package lost

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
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

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // for the regions on virtual time
	os.Exit(harness.Main(m))
}

const table = "orders"

// walks holds the test of each row, by the row's first cell.
var walks = map[string]func(*testing.T, *place){
	"a node or its machine stops":                                           nodeStops,
	"one disk is lost":                                                      oneDiskLost,
	"a node's encryption key is lost":                                       keyLost,
	"one disk is rolled back":                                               oneDiskBack,
	"a single node's disk is restored after its region has grown":           firstDiskBack,
	"a file of one node is damaged":                                         oneNodeDamaged,
	"all copies of a partition are damaged, as on a single node":            lastCopyDamaged,
	"the only node of a region needs a full rebuild":                        onlyNodeDamaged,
	"two of three nodes need a full rebuild":                                twoNodesDamaged,
	"all nodes of a region need a full rebuild":                             regionDamaged,
	"two of three disks are lost":                                           twoDisksLost,
	"all disks of a region are lost":                                        regionLost,
	"a region is restored from simultaneous snapshots":                      regionBack,
	"a region is permanently lost":                                          regionGone,
	"one region of a strong table is lost":                                  sharingRegionLost,
	"two regions of a strong table are lost":                                twoSharingRegionsLost,
	"all regions are restored from snapshots":                               allBack,
	"a copied data directory runs twice":                                    runsTwice,
	"nodes without seeds bootstrapped separate clusters":                    regionsOfOne,
	"a node is started with another `--cluster`, `--region` or `--node-id`": misnamed,
}

func TestEachRow(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/recover/README.md")
	must.Succeed(t, err)
	_, section, ok := strings.Cut(string(text), "## Failure scenarios\n")
	if !ok {
		t.Fatal("docs/recover/README.md has no such section")
	}
	section, _, _ = strings.Cut(section, "\n## ")
	rows := 0
	for line := range strings.Lines(section) {
		cells := strings.Split(line, "|")
		if len(cells) != 4 || strings.HasPrefix(line, "|--") || strings.HasPrefix(line, "| Failure") {
			continue
		}
		rows++
		row := strings.TrimSpace(cells[1])
		t.Run(row, func(t *testing.T) {
			t.Parallel()
			walk := walks[row]
			if walk == nil {
				t.Fatal("nobody has walked through this row")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			walk(t, &place{t: t, ctx: ctx})
		})
	}
	if rows != len(walks) {
		t.Errorf("the table has %d rows, and %d are known here", rows, len(walks))
	}
}

// place is the environment in which a row is tested.
type place struct {
	t   *testing.T
	ctx context.Context
	*local.Deployment
}

// region starts one region of three nodes with a table of ten items.
func (p *place) region(settings ...string) []*local.Node {
	p.t.Helper()
	p.Deployment = harness.Start(p.t, local.Options{Args: settings})
	must.Succeed(p.t, sdk.CreateTable(p.ctx, p.client(0), table))
	p.put(0, "first", 10)
	return p.Regions[0].Nodes
}

// regions starts two regions of one node with a global table of ten items.
func (p *place) regions() (here, there *local.Node) {
	p.t.Helper()
	p.Deployment = harness.Start(p.t, local.Options{Regions: 2, Nodes: 1})
	must.Succeed(p.t, sdk.GlobalTable(p.t.Context(), p.Regions, table))
	p.put(0, "first", 10)
	p.same(10)
	return p.Regions[0].Nodes[0], p.Regions[1].Nodes[0]
}

func (p *place) client(region int) *dynamodb.Client { return sdk.Client(p.Regions[region]) }

func (p *place) put(region int, name string, items int) {
	p.t.Helper()
	for i := range items {
		_, err := p.client(region).PutItem(p.ctx, &dynamodb.PutItemInput{
			TableName: aws.String(table), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: fmt.Sprint(name, i)}},
		})
		must.Succeed(p.t, err)
	}
}

// holds makes sure that each node that runs finds so many items.
func (p *place) holds(items int, nodes ...*local.Node) {
	p.t.Helper()
	for _, n := range nodes {
		held, err := sdk.Scan(p.ctx, sdk.NodeClient(n), table)
		if err != nil || len(held) != items {
			p.t.Errorf("%s finds %d items, want %d: %v", n.Name(), len(held), items, err)
		}
	}
}

// same waits until all regions have so many items.
func (p *place) same(items int) {
	p.t.Helper()
	must.Succeed(p.t, harness.Until(p.ctx, fmt.Sprint("all regions with ", items, " items"), func(ctx context.Context) (bool, error) {
		n, err := sdk.Same(ctx, p.Regions, table)
		return n == items, err
	}))
}

func (p *place) stop(nodes ...*local.Node) {
	p.t.Helper()
	for _, n := range nodes {
		must.Succeed(p.t, n.Process().Terminate(p.ctx))
	}
}

func (p *place) start(nodes ...*local.Node) {
	p.t.Helper()
	must.Succeed(p.t, local.Restart(p.ctx, nodes...))
}

func (p *place) lose(nodes ...*local.Node) {
	p.t.Helper()
	for _, n := range nodes {
		must.Succeed(p.t, os.RemoveAll(n.Dir))
	}
}

// copies copies the disks of stopped nodes, and returns a function that restores them.
func (p *place) copies(nodes ...*local.Node) (putBack func()) {
	p.t.Helper()
	to := harness.Dir(p.t)
	for _, n := range nodes {
		must.Succeed(p.t, os.CopyFS(filepath.Join(to, n.Region, n.ID), os.DirFS(n.Dir)))
	}
	return func() {
		p.t.Helper()
		p.lose(nodes...)
		for _, n := range nodes {
			must.Succeed(p.t, os.CopyFS(n.Dir, os.DirFS(filepath.Join(to, n.Region, n.ID))))
		}
	}
}

// ends starts a node that must refuse to run, and looks for the reason in its output.
func (p *place) ends(n *local.Node, reason string) {
	p.t.Helper()
	must.Succeed(p.t, n.Start())
	if err := n.Process().Wait(p.ctx); err == nil || !strings.Contains(n.Process().Output(), reason) {
		p.t.Errorf("%s ends with %v, and does not say %q:\n%s", n.Name(), err, reason, n.Process().Output())
	}
}

// with gives a setting of a node another value.
func with(args []string, flag, value string) []string {
	args = slices.Clone(args)
	args[slices.Index(args, flag)+1] = value
	return args
}
