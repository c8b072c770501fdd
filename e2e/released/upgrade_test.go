package released

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

const holdFlag = "--hold-version"

// upgrade is a deployment whose nodes run the previous release or this build.
type upgrade struct {
	*local.Deployment
	t   *testing.T
	ctx context.Context
	// These are the binaries. Only startOutdated sets the first, and only startPrevious the second.
	outdated, previous, current string
	// heldByFlag are the nodes that get holdFlag with this build.
	heldByFlag []*local.Node
	// eachStep is called whenever replace has stopped or started a node.
	eachStep func()
	// payments take a step whenever replace has restarted a node.
	payments []*payments
	// loads counts the calls of underLoad.
	loads int
}

func newUpgrade(t *testing.T, d *local.Deployment) *upgrade {
	return &upgrade{Deployment: d, t: t, ctx: deadline(t), current: d.Nodes()[0].Binary, eachStep: func() {}}
}

// startPrevious starts encrypted regions with an object store on the previous release.
func startPrevious(t *testing.T, o local.Options) *upgrade {
	binary := previous.binary(t)
	// Made before the deployment, so that they are removed after the nodes have stopped.
	store, key := harness.Dir(t), filepath.Join(t.TempDir(), "key")
	must.Succeed(t, os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600))
	o.Args = []string{
		"--object-store=file://" + store, "--encryption-key-file=" + key,
		"--shutdown-delay=0s", // the clients use no load balancer
		// Frequent checkpoints fill level 0 with little data. With short logs, a new peer needs a snapshot.
		"--checkpoint-every=300ms", "--trailing-logs=16", "--snapshot-threshold=16", "--snapshot-interval=300ms",
	}
	u := newUpgrade(t, harness.New(t, o))
	u.previous, u.heldByFlag = binary, u.Nodes()[len(u.Regions[0].Nodes):]
	for _, n := range u.Nodes() {
		n.Binary = binary
	}
	must.Succeed(t, local.Restart(u.ctx, u.Nodes()...))
	u.awaitVersion(previous.clusterVersion)
	return u
}

// underLoad calls f while clients write to the tables shared, strong and ledger in the first region. It checks that
// no write fails, and that all regions get them all.
func (u *upgrade) underLoad(f func()) {
	u.loads++
	c, prefix := harness.Paced(sdk.Client(u.Regions[0])), fmt.Sprint("load-", u.loads)
	writers := []*sdk.Counters{sdk.StartCounters(u.ctx, c, "shared", prefix, 1), sdk.StartCounters(u.ctx, c, "strong", prefix, 1)}
	u.eachStep = func() {
		for _, w := range writers {
			must.Succeed(u.t, w.Progress(u.ctx, 4))
		}
		must.Succeed(u.t, transact(u.ctx, c, "ledger", "shared"))
	}
	f()
	u.eachStep()
	u.eachStep = func() {}
	for _, w := range writers {
		w.Stop()
	}
	for _, w := range writers {
		if u.t.Log(w); w.Failed() > 0 {
			u.t.Errorf("%d writes failed", w.Failed())
		}
		u.awaitWrites(w)
	}
}

// replace restarts nodes in turn with a binary.
func (u *upgrade) replace(binary string, nodes ...*local.Node) {
	for _, n := range nodes {
		if n.Running() {
			must.Succeed(u.t, n.Process().Terminate(u.ctx))
		}
		u.eachStep()
		n.Binary, n.Args = binary, slices.DeleteFunc(n.Args, func(arg string) bool { return arg == holdFlag })
		if binary == u.current && slices.Contains(u.heldByFlag, n) {
			n.Args = append(n.Args, holdFlag)
		}
		must.Succeed(u.t, n.Restart(u.ctx))
		u.eachStep()
		u.pay()
	}
}

// expectExit starts a binary with the settings of a stopped node, and some more. It must fail with a message.
func (u *upgrade) expectExit(binary string, n *local.Node, message string, more ...string) {
	u.t.Helper()
	out, err := exec.CommandContext(u.ctx, binary, slices.Concat([]string{"serve"}, n.Args, more)...).CombinedOutput()
	if err == nil || u.ctx.Err() != nil || !strings.Contains(string(out), message) {
		u.t.Fatalf("%s as %s: got %v, want an exit with %q:\n%s", filepath.Base(binary), n.Name(), err, message, out)
	}
}

func (u *upgrade) awaitWrites(w *sdk.Counters) {
	for _, r := range u.Regions {
		eventually(u.ctx, u.t, "all writes in "+r.Name, func() error { return w.Check(u.ctx, sdk.Client(r)) })
	}
}

// awaitVersion waits until all regions have a cluster version, and no node supports a higher one.
func (u *upgrade) awaitVersion(clusterVersion command.ClusterVersion) {
	for _, r := range u.Regions {
		u.awaitStatus(r.Nodes[0], fmt.Sprintf("Cluster version %d\n", clusterVersion))
	}
}

// awaitStrongVersion waits until the one multi-region cluster has the newest cluster version.
func (u *upgrade) awaitStrongVersion() {
	eventually(u.ctx, u.t, "the version of the strong tables", func() error {
		if s := u.expectUpgrade(u.Regions[0], "status", command.NewestVersion, false).StrongClusters; len(s) != 1 || s[0].ClusterVersion != command.NewestVersion {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// awaitStatus waits until `roundtable status` prints a line.
func (u *upgrade) awaitStatus(n *local.Node, line string) {
	binary := u.current
	if n.Binary == u.outdated { // this build does not read its status
		binary = u.outdated
	}
	eventually(u.ctx, u.t, line, func() error {
		out, err := exec.CommandContext(u.ctx, binary, "status", "--endpoint", "http://"+n.Operations).CombinedOutput()
		if err != nil || !strings.Contains(string(out), line) {
			return fmt.Errorf("status of %s: %v\n%s", n.Name(), err, out)
		}
		return nil
	})
}

func (u *upgrade) upgradeCommand(r *local.Region, verb string) ([]byte, error) {
	return exec.CommandContext(u.ctx, u.current, "upgrade", verb, "--json", "--endpoint", "http://"+r.Nodes[0].Operations).CombinedOutput()
}

func (u *upgrade) expectUpgrade(r *local.Region, verb string, version command.ClusterVersion, held bool) (got hosted.Upgrade) {
	u.t.Helper()
	eventually(u.ctx, u.t, "upgrade "+verb+" in "+r.Name, func() error {
		out, err := u.upgradeCommand(r, verb)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return json.Unmarshal(out, &got)
	})
	if got.ClusterVersion != version || got.Held != held {
		u.t.Fatalf("upgrade %s: got %+v, want version %d, held %v", verb, got, version, held)
	}
	return got
}

func enableTTL(ctx context.Context, c *dynamodb.Client, table string) error {
	_, err := c.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
		TableName:               &table,
		TimeToLiveSpecification: &types.TimeToLiveSpecification{Enabled: aws.Bool(true), AttributeName: aws.String("expires")},
	})
	return err
}

func transact(ctx context.Context, c *dynamodb.Client, tables ...string) error {
	var in dynamodb.TransactWriteItemsInput
	for _, table := range tables {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{
			TableName: &table, Item: map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: rand.Text()}},
		}})
	}
	_, err := c.TransactWriteItems(ctx, &in)
	return err
}

func put(ctx context.Context, c *dynamodb.Client, table, key string) error {
	_, err := c.PutItem(ctx, &dynamodb.PutItemInput{
		TableName: aws.String(table),
		Item:      map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}},
	})
	return err
}
