package process

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// ended waits until a node has stopped by itself, not in good order, and with
// words for the operator.
func ended(t *testing.T, ctx context.Context, n *local.Node, words ...string) {
	t.Helper()
	if err := n.Process().Wait(ctx); err == nil || ctx.Err() != nil {
		t.Fatalf("%s: %v, want another exit code than 0", n.Name(), err)
	}
	for _, w := range words {
		if !strings.Contains(n.Process().Output(), w) {
			t.Errorf("%s ended without the words %q", n.Name(), w)
		}
	}
}

// newDisk mounts a small disk until the test ends.
func newDisk(t *testing.T) *fault.Disk {
	t.Helper()
	d, err := fault.NewDisk(t.TempDir(), 1024)
	if errors.Is(err, fault.ErrNotPermitted) {
		harness.Missing(t, "%v", err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, d.Close()) })
	return d
}

// When data have filled the disks of all nodes, what grows is refused by name, and all
// is read and can be deleted, also after the nodes have started anew. When there is
// space again, all goes on.
func TestFullDisks(t *testing.T) {
	var disks []*fault.Disk
	d := harness.Start(t, local.Options{Dir: func(string, string) string {
		disks = append(disks, newDisk(t))
		return filepath.Join(disks[len(disks)-1].Dir, "data")
	}})
	r := d.Regions[0]
	ctx := within(t, 4*time.Minute)
	client := sdk.Client(r)
	must(t, sdk.CreateTable(ctx, client, "full"))
	c := sdk.StartCounters(ctx, client, "full", "k", 4)
	must(t, c.Progress(ctx, 20))
	c.Stop()
	t.Log(c)
	for _, key := range []string{"one", "two"} {
		must(t, put(ctx, client, "full", key, 1))
	}
	for _, disk := range disks {
		must(t, disk.Fill(130<<20))
	}
	for _, key := range []string{"one", "two"} {
		must(t, local.Until(ctx, "puts to be refused", func(ctx context.Context) (bool, error) {
			err := put(ctx, client, "full", "grows", 1)
			return sdk.Code(err) == "ItemCollectionSizeLimitExceededException", err
		}))
		must(t, c.Check(ctx, client))
		_, err := client.DeleteItem(ctx, &dynamodb.DeleteItemInput{
			TableName: aws.String("full"), Key: map[string]types.AttributeValue{sdk.PK: &types.AttributeValueMemberS{Value: key}},
		})
		must(t, err)
		must(t, local.Kill(r.Nodes...))
		must(t, local.Restart(ctx, r.Nodes...))
	}
	for _, disk := range disks {
		must(t, disk.Free())
	}
	must(t, local.Until(ctx, "puts to be taken again", func(ctx context.Context) (bool, error) {
		err := put(ctx, client, "full", "grows", 1)
		return err == nil, err
	}))
	must(t, c.Check(ctx, client))
	for _, n := range r.Nodes {
		if !strings.Contains(n.Process().Output(), "the disk is nearly full") {
			t.Errorf("%s has not warned", n.Name())
		}
	}
}

// A node that loses its disk ends, with words for the operator: by itself as soon as
// it needs the disk, and when it is told to stop.
func TestLostDisk(t *testing.T) {
	for name, lose := range map[string]func(d *fault.Disk) error{
		"removed":       func(d *fault.Disk) error { return os.RemoveAll(filepath.Join(d.Dir, "data")) },
		"no more files": (*fault.Disk).NoMoreFiles,
	} {
		t.Run(name, func(t *testing.T) {
			disk := newDisk(t)
			d := harness.Start(t, local.Options{Nodes: 1, Dir: func(string, string) string { return filepath.Join(disk.Dir, "data") }})
			n := d.Nodes()[0]
			ctx := within(t, 2*time.Minute)
			client := sdk.NodeClient(n, sdk.Once)
			must(t, sdk.CreateTable(ctx, client, "lost"))
			must(t, put(ctx, client, "lost", "k", 1))
			must(t, lose(disk))
			if err := n.Process().Terminate(ctx); err == nil || ctx.Err() != nil {
				t.Errorf("the node ended with %v, want another exit code than 0", err)
			}
			if !strings.Contains(n.Process().Output(), "node stopped by a fatal error") {
				t.Error("the node does not say why it ended")
			}
		})
	}
}

// A write that was under way when the power went was never acknowledged, and
// is cut off.
func TestTornLog(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Nodes: 1})
	n := d.Nodes()[0]
	ctx := within(t, time.Minute)
	client := sdk.NodeClient(n)
	must(t, sdk.CreateTable(ctx, client, "torn"))
	for range 2 {
		c := sdk.StartCounters(ctx, client, "torn", "k", 4)
		must(t, c.Progress(ctx, 10))
		must(t, n.Process().Kill())
		c.Stop()
		must(t, fault.Tear(n.Dir))
		must(t, n.Restart(ctx))
		must(t, c.Check(ctx, client))
	}
}

// What was durable and is unreadable now may have been acknowledged: the node
// must not pretend otherwise, and is rebuilt from the others.
func TestDamagedLog(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{})
	r := d.Regions[0]
	ctx := within(t, time.Minute)
	must(t, sdk.CreateTable(ctx, sdk.Client(r), "damaged"))
	c := sdk.StartCounters(ctx, sdk.Client(r), "damaged", "k", 4)
	must(t, c.Progress(ctx, 20))
	n := r.Nodes[1]
	must(t, n.Process().Kill())
	must(t, fault.Flip(n.Dir))
	must(t, n.Restart(ctx))
	if said := n.Process().Output(); !strings.Contains(said, ".log is damaged") {
		t.Errorf("the node does not report the damage:\n%s", said)
	}
	must(t, c.Progress(ctx, 20))
	c.Stop()
	t.Log(c)
	must(t, c.Check(ctx, sdk.NodeClient(n)))
}

// No other account of the machine can read what a node keeps: neither what it writes
// now, nor what a directory had that everybody could read.
func TestPrivateFiles(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Nodes: 1})
	n := d.Nodes()[0]
	ctx := within(t, time.Minute)
	must(t, sdk.CreateTable(ctx, sdk.NodeClient(n), "private"))
	must(t, put(ctx, sdk.NodeClient(n), "private", "k", 1))
	open := func() (names []string) {
		must(t, filepath.WalkDir(n.Dir, func(name string, e fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := e.Info()
			if err == nil && info.Mode().Perm()&0o077 != 0 {
				names = append(names, name)
			}
			return err
		}))
		return names
	}
	if names := open(); len(names) > 0 {
		t.Errorf("others can read %v", names)
	}
	must(t, n.Process().Terminate(ctx))
	must(t, filepath.WalkDir(n.Dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chmod(name, 0o755)
	}))
	must(t, n.Restart(ctx))
	if names := open(); len(names) > 0 {
		t.Errorf("others can still read %v", names)
	}
}
