package released

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Three regions below the minimum version are killed after each step of their migration, and lose nothing.
// A blocked disk or a missing quorum keeps the next step from happening first.
func TestKillAfterEachStepOfMigration(t *testing.T) {
	t.Parallel()
	k, dir := loadKilled(t, "bcb3fea6-killed", 3)
	k.useStoreAndKey(dir)
	us, ap := k.Regions[0], k.Regions[2]
	a, b := us.Nodes[0], us.Nodes[1]
	k.ahead = time.Until(time.Unix(k.want.Made+5, 0))
	killAfter := func(step func(), sync time.Duration, nodes ...*local.Node) {
		for _, n := range nodes {
			must.Succeed(t, n.Try(k.ahead, sync))
			must.Succeed(t, n.Start())
		}
		step()
		must.Succeed(t, local.Kill(nodes...))
	}
	write := func(table string) {
		it := firstKey("written during the migration")
		eventually(k.ctx, t, "a write to "+table, func() error {
			_, err := sdk.NodeClient(a).PutItem(k.ctx, &dynamodb.PutItemInput{TableName: aws.String(table), Item: it})
			return err
		})
		k.want.Items[table] = append(k.want.Items[table], plainMap(it))
	}

	// The directory has the version, and the WAL has synced nothing.
	killAfter(func() { k.awaitLog("migrated the data directory", k.Nodes()...) }, time.Hour, k.Nodes()...)
	// The partitions are open, and have no leader.
	killAfter(func() { k.awaitLog("msg=starting", a) }, 0, a)
	// The catalog has the version. Node c keeps it from rising.
	killAfter(func() { k.awaitStatus(a, awaitsUpgradeOf("c")) }, 0, a, b)
	// A partition has an entry of that version.
	killAfter(func() { write("documents") }, 0, a, b)
	// So has a strong table, in two regions.
	killAfter(func() { write("stock") }, 0, slices.Concat(us.Nodes, ap.Nodes)...)

	killAfter(func() {
		k.awaitVersion(command.NewestVersion)
		k.awaitStrongVersion()
		k.awaitItems()
		k.awaitEvents(us, "orders")
		for _, r := range k.Regions {
			peersAgree(k.ctx, t, r)
		}
		k.keptFiles()
	}, 0, k.Nodes()...)
}

// A node with hold-version migrates nothing. It also creates no audit log or key file, and rotates no key.
func TestHoldVersionRefusesMigration(t *testing.T) {
	t.Parallel()
	k, dir := loadKilled(t, "bcb3fea6-killed", 3)
	credentials, key := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "key")
	must.Succeed(t, os.WriteFile(credentials, fmt.Appendf(nil, "[admin]\naws_access_key_id = %s\naws_secret_access_key = %s\n", adminKey[0], adminKey[1]), 0o600))
	must.Succeed(t, os.WriteFile(key, fmt.Appendf(nil, "%s\n%s", strings.Repeat("a7", 32), must.Get(os.ReadFile(filepath.Join(dir, "test-key")))), 0o600))
	plain, encrypted := k.Regions[0].Nodes[0], k.Regions[1].Nodes[0]
	plain.Args = append(plain.Args, "--object-store", "file://"+filepath.Join(dir, "objects"))
	encrypted.Args = append(encrypted.Args, "--encryption-key-file", key)
	for _, n := range []*local.Node{plain, encrypted} {
		n.Args = slices.DeleteFunc(n.Args, func(arg string) bool { return arg == "--any-credentials" })
		k.refusesMigration(n, "hold-version is set. The directory is unchanged. Either remove that setting", holdFlag, "--credentials", credentials, "--insecure-peers")
	}
}

// A recovery that the operator declines leaves the directory to the release that wrote it.
func TestDeclinedRecoveryMigratesNothing(t *testing.T) {
	t.Parallel()
	for verb, args := range map[string][]string{"recover": nil, "detach": {"--accept-missing"}} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			k, _ := loadKilled(t, "bcb3fea6-killed", 3)
			n := k.Regions[0].Nodes[0]
			p := harness.Run(t, verb, append([]string{verb, "--data-dir", n.Dir}, args...)...)
			if err := p.Wait(k.ctx); err == nil || !strings.Contains(p.Output(), "nothing was changed") {
				t.Fatalf("got %v, want it declined:\n%s", err, p.Output())
			}
			k.refusesMigration(n, fmt.Sprint("is at cluster version ", outdated.clusterVersion), holdFlag)
		})
	}
}

// awaitsUpgradeOf is the status line of a migrated region in which some nodes have not run this build yet.
func awaitsUpgradeOf(nodes string) string {
	return fmt.Sprintf("Cluster version %d; to reach version %d, upgrade these nodes: %s\n", command.MinVersion, command.NewestVersion, nodes)
}

// awaitLog waits until the current process of each node has logged a text.
func (u *upgrade) awaitLog(text string, nodes ...*local.Node) {
	u.t.Helper()
	for _, n := range nodes {
		eventually(u.ctx, u.t, n.Name()+" to log "+text, func() error {
			switch running := n.Running(); {
			case strings.Contains(n.Process().Output(), text):
				return nil
			case running:
				return fmt.Errorf("its log ends with %s", n.Process().Tail(1))
			}
			return &local.GiveUp{Reason: "it has exited"}
		})
	}
}

// refusesMigration checks that this build exits as a stopped node, and changes nothing in its directory.
func (u *upgrade) refusesMigration(n *local.Node, message string, more ...string) {
	u.t.Helper()
	state := func() map[string]string {
		found := map[string]string{}
		eachFile(u.t, n.Dir, func(name string, info fs.FileInfo, content []byte) {
			found[name] = fmt.Sprintf("%v %d %x", info.Mode(), len(content), crc32.ChecksumIEEE(content))
		})
		return found
	}
	before := state()
	u.expectExit(u.current, n, message, more...)
	must.Succeed(u.t, compare("the files of "+n.Name(), before, state()))
}

// eachFile visits a directory and all that it contains. Directories have no content.
func eachFile(t *testing.T, dir string, visit func(name string, info fs.FileInfo, content []byte)) {
	t.Helper()
	tree := os.DirFS(dir)
	must.Succeed(t, fs.WalkDir(tree, ".", func(name string, e fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !e.IsDir() {
			content, err = fs.ReadFile(tree, name)
		}
		if err == nil {
			visit(name, must.Get(e.Info()), content)
		}
		return err
	}))
}
