package released

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"testing"
	"time"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// startOutdated starts regions on a release that cannot work beside this build. The gate skips such tests.
func startOutdated(t *testing.T, o local.Options) *upgrade {
	binary := outdated.binary(t)
	o.Args = append(o.Args, "--shutdown-delay=0s")
	u := newUpgrade(t, harness.New(t, o))
	u.outdated = binary
	must.Succeed(t, local.Restart(u.ctx, withBinary(binary, u.Nodes()...)...))
	u.awaitVersion(outdated.clusterVersion)
	return u
}

func withBinary(binary string, nodes ...*local.Node) []*local.Node {
	for _, n := range nodes {
		n.Binary = binary
	}
	return nodes
}

func (u *upgrade) stop(nodes ...*local.Node) {
	for _, n := range nodes {
		must.Succeed(u.t, n.Process().Terminate(u.ctx))
	}
}

// keySet is the keys that a table must have.
type keySet struct {
	*upgrade
	table string
	keys  map[string]bool
}

func (u *upgrade) keysOf(table string) *keySet { return &keySet{u, table, map[string]bool{}} }

func (s *keySet) put(c *dynamodb.Client, key string) {
	s.t.Helper()
	eventually(s.ctx, s.t, "the put of "+key+" into "+s.table, func() error { return put(s.ctx, c, s.table, key) })
	s.keys[sdk.Text(&types.AttributeValueMemberS{Value: key})] = true
}

func (s *keySet) delete(c *dynamodb.Client, key string) {
	s.t.Helper()
	value := &types.AttributeValueMemberS{Value: key}
	eventually(s.ctx, s.t, "the deletion of "+key+" from "+s.table, func() error {
		_, err := c.DeleteItem(s.ctx, &dynamodb.DeleteItemInput{TableName: &s.table, Key: map[string]types.AttributeValue{sdk.PK: value}})
		return err
	})
	delete(s.keys, sdk.Text(value))
}

func (s *keySet) await(regions ...*local.Region) {
	s.t.Helper()
	for _, r := range regions {
		eventually(s.ctx, s.t, "the keys of "+s.table+" in "+r.Name, func() error {
			got, err := sdk.Scan(s.ctx, sdk.Client(r), s.table)
			return errors.Join(err, compare("keys", slices.Sorted(maps.Keys(s.keys)), slices.Sorted(maps.Keys(got))))
		})
	}
}

// An operator makes every mistake while upgrading a region with mTLS from before 1.0.0. No write is lost.
func TestOutdatedNodes(t *testing.T) {
	t.Parallel()
	tls := harness.Certify(t, t.TempDir(), "us-east-1", 24*time.Hour)
	u := startOutdated(t, local.Options{Args: []string{"--tls-ca", tls.CA, "--tls-cert", tls.Certificate, "--tls-key", tls.Key}})
	r, items := u.Regions[0], u.keysOf("items")
	a, b, c := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	old, client := a.Binary, sdk.Client(r)
	must.Succeed(t, sdk.CreateTable(u.ctx, client, items.table))
	items.put(client, "deleted")

	// A rolling upgrade is refused, and the old binary goes on.
	u.stop(a)
	u.refusesMigration(a, fmt.Sprintf("still run a release before 1.0.0: b at %s, c at %s. The directory is unchanged. Either stop all nodes", b.Peer, c.Peer))
	items.put(client, "after the refusal")
	must.Succeed(t, a.Restart(u.ctx))
	items.put(sdk.NodeClient(a), "through the refused node")

	// Only one node of the stopped region is upgraded. It cannot go back, and does not stop the other two.
	u.stop(a, b, c)
	must.Succeed(t, withBinary(u.current, a)[0].Start())
	u.awaitLog("msg=starting", a)
	must.Succeed(t, local.Kill(a))
	u.expectExit(old, a, fmt.Sprint("cluster version ", command.MinVersion))
	must.Succeed(t, a.Start())
	u.awaitLog("msg=starting", a)
	must.Succeed(t, errors.Join(b.Start(), c.Start()))
	u.awaitLog("runs a release before 1.0.0", a)
	items.put(sdk.NodeClient(b), "by the old majority")
	items.delete(sdk.NodeClient(b), "deleted")

	// The majority changes sides.
	u.stop(b, c)
	must.Succeed(t, withBinary(u.current, b)[0].Start())
	u.awaitStatus(a, awaitsUpgradeOf("c"))
	const late = "only for upgraded nodes"
	items.put(client, late)
	items.await(r)

	// The last node returns with the old binary.
	must.Succeed(t, sdk.CreateTable(u.ctx, client, "load"))
	w := sdk.StartCounters(u.ctx, client, "load", "load", 1)
	must.Succeed(t, w.Progress(u.ctx, 10))
	u.expectExit(old, c, fmt.Sprintf("is at cluster version %d, but the binary of node c supports up to version %d", command.MinVersion, outdated.clusterVersion))
	must.Succeed(t, w.Progress(u.ctx, 10))
	if w.Stop(); w.Failed() > 0 {
		t.Errorf("while the old node ran: %v", w)
	}
	if stores(t, c, late) {
		t.Error("the old node has received an entry")
	}

	must.Succeed(t, local.Restart(u.ctx, withBinary(u.current, c)...))
	u.awaitVersion(command.NewestVersion)
	items.await(r)
	u.awaitWrites(w)
	peersAgree(u.ctx, t, r)
	if u.stop(c); !stores(t, c, late) {
		t.Error("the search for an entry does not find one that the node has")
	}
}

// A region that has rolled to 1.0.0 under a hold rolls on without finalizing. The hold moves to the version of
// 1.0.0, which can still be rolled back to.
func TestOutdatedHoldMoves(t *testing.T) {
	t.Parallel()
	u := startOutdated(t, local.Options{})
	r, items := u.Regions[0], u.keysOf("items")
	must.Succeed(t, sdk.CreateTable(u.ctx, sdk.Client(r), items.table))
	u.eachStep = func() { items.put(sdk.Client(r), fmt.Sprint(len(items.keys))) }
	u.expectUpgrade(r, "hold", outdated.clusterVersion, true)
	u.replace(previous.binary(t), r.Nodes...)
	u.expectUpgrade(r, "status", outdated.clusterVersion, true)
	for _, binary := range []string{u.current, previous.binary(t)} {
		u.replace(binary, r.Nodes...)
		u.expectUpgrade(r, "status", previous.clusterVersion, true)
		items.await(r)
	}
}

// stores reports whether a file of a stopped, unencrypted node contains a text.
func stores(t *testing.T, n *local.Node, text string) (found bool) {
	eachFile(t, n.Dir, func(_ string, _ fs.FileInfo, content []byte) { found = found || bytes.Contains(content, []byte(text)) })
	return found
}

// Three linked regions are upgraded from before 1.0.0, one after the other, and take writes at every stage. The
// first region has created the tables, and the other two are alike.
func TestOutdatedRegions(t *testing.T) {
	t.Parallel()
	// A stage has a letter for each region: o for the outdated release, p for the previous one, n for this build.
	// It is in upper case if the region serves the strong table.
	for name, stages := range map[string][]string{
		"creator first":         {"nOO", "NNo", "NNN"},
		"creator second":        {"OnO", "NNo", "NNN"},
		"creator last":          {"OnO", "oNN", "NNN"},
		"1.0.0 upgraded last":   {"OPO", "nPO", "NPN", "NNN"},
		"1.0.0 upgraded second": {"OPO", "nPO", "NNo", "NNN"},
		"1.0.0 as the majority": {"nOO", "nPO", "nPP", "NNP", "NNN"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := startOutdated(t, local.Options{Regions: 3, Nodes: 1})
			l := linkedRegions{u, u.keysOf("shared"), u.keysOf("strong")}
			binaries := map[rune]string{'o': outdated.binary(t), 'p': previous.binary(t), 'n': u.current}
			l.createTables(stages)
			for _, stage := range stages {
				var serving []*local.Region
				runs := map[rune][]*local.Region{}
				for i, letter := range stage {
					r, release := u.Regions[i], unicode.ToLower(letter)
					if runs[release] = append(runs[release], r); letter != release {
						serving = append(serving, r)
					}
					if n := r.Nodes[0]; n.Binary != binaries[release] {
						u.stop(n)
						must.Succeed(t, withBinary(binaries[release], n)[0].Start())
					}
				}
				l.writeShared(stage)
				l.writeStrong(stage, serving)
				l.expectPause(stage, runs['n'], runs['o'], len(runs['p']) > 0)
			}
			u.awaitVersion(command.NewestVersion)
			u.awaitStrongVersion()
			l.shared.await(u.Regions...)
			for _, r := range u.Regions {
				peersAgree(u.ctx, t, r)
			}
		})
	}
}

// linkedRegions have a global and a strong table.
type linkedRegions struct {
	*upgrade
	shared, strong *keySet
}

func doomedKey(stage string, r *local.Region) string {
	return "deleted at " + stage + " in " + r.Name
}
func addedKey(stage string, r *local.Region) string { return "added at " + stage + " in " + r.Name }

func (l linkedRegions) createTables(stages []string) {
	must.Succeed(l.t, sdk.GlobalTable(l.ctx, l.Regions, l.shared.table))
	must.Succeed(l.t, sdk.StrongTable(l.ctx, l.Regions, l.strong.table))
	for _, table := range []*keySet{l.shared, l.strong} {
		for _, r := range l.Regions {
			c := sdk.Client(r)
			for _, stage := range stages {
				table.put(c, doomedKey(stage, r))
			}
		}
		table.await(l.Regions...)
	}
}

// writeShared has each region add an item, and delete one that the next region has just written again.
func (l linkedRegions) writeShared(stage string) {
	for i, r := range l.Regions {
		l.shared.put(sdk.Client(l.Regions[(i+1)%len(l.Regions)]), doomedKey(stage, r))
	}
	time.Sleep(10 * time.Millisecond) // so that the deletions have later versions
	for _, r := range l.Regions {
		l.shared.put(sdk.Client(r), addedKey(stage, r))
		l.shared.delete(sdk.Client(r), doomedKey(stage, r))
	}
}

// writeStrong checks that exactly some regions serve the strong table.
func (l linkedRegions) writeStrong(stage string, serving []*local.Region) {
	for _, r := range serving {
		l.strong.put(sdk.Client(r), addedKey(stage, r))
		l.strong.delete(sdk.Client(r), doomedKey(stage, r))
	}
	l.strong.await(serving...)
	for _, r := range l.Regions {
		if slices.Contains(serving, r) {
			continue
		}
		ctx, cancel := context.WithTimeout(l.ctx, 2*time.Second)
		_, err := sdk.Scan(ctx, sdk.Client(r, sdk.Once), l.strong.table)
		if cancel(); err == nil {
			l.t.Errorf("at %s, %s reads the strong table without a quorum", stage, r.Name)
		}
	}
}

// expectPause checks that upgraded regions say why they do not replicate with outdated ones. Unless a
// region in between passes them on, neither side has the other's writes.
func (l linkedRegions) expectPause(stage string, upgraded, old []*local.Region, bridged bool) {
	for _, r := range upgraded {
		for _, o := range old {
			l.awaitStatus(r.Nodes[0], fmt.Sprintf("region %s is unreachable from %s", o.Name, r.Name))
			l.awaitStatus(r.Nodes[0], fmt.Sprintf("its cluster version is below %d, so replication is paused", command.MinVersion))
			for from, to := range map[*local.Region]*local.Region{r: o, o: r} {
				got, err := sdk.Scan(l.ctx, sdk.Client(to), l.shared.table)
				must.Succeed(l.t, err)
				if _, has := got[sdk.Text(&types.AttributeValueMemberS{Value: addedKey(stage, from)})]; has && !bridged {
					l.t.Errorf("at %s, %s has a write of %s", stage, to.Name, from.Name)
				}
			}
		}
	}
}
