package integration

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Two of three disks are rolled back, and the third node restores the writes that they lost. Its
// copy of the index has an entry for an item that has moved since.
func TestRestoredWritesLeaveNoStaleEntry(t *testing.T) {
	root, copies := t.TempDir(), t.TempDir()
	options := processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: partitions, Durable: true, Configure: func(c *process.Config) {
		c.PartitionedIndexes, c.Node.Dir = true, filepath.Join(root, string(c.Node.ID))
	}}
	processtest.Run(t, options, func(t *testing.T, d *processtest.Deployment) {
		r, majority := indexRig{d.At("eu-2"), t, d}, []string{"eu-2", "eu-3"}
		r.CreateTable(orders, withIndexByG)
		r.awaitPartitioned()
		d.Stop(majority...)
		for _, name := range majority {
			must.Succeed(r.t, os.CopyFS(filepath.Join(copies, name), os.DirFS(filepath.Join(root, name))))
		}
		d.Start(majority...)
		r.Put(orders, order("lost", 1, 0), order("moved", 1, 0))
		indexRig{d.At("eu-1"), t, d}.awaitEntries(2)

		d.Stop(d.NodesOf("eu")...)
		for _, name := range majority {
			must.Succeed(r.t, os.RemoveAll(filepath.Join(root, name)))
			must.Succeed(r.t, os.Rename(filepath.Join(copies, name), filepath.Join(root, name)))
		}
		d.Start(majority...)
		r.Put(orders, order("moved", 1, 1))
		r.awaitEntries(1) // the index has a new history too
		d.Start("eu-1")
		host := d.At("eu-1").Node().Host()
		d.Await("the lost writes to be restored", func() bool {
			out, err := r.Client.Scan(t.Context(), &dynamodb.ScanInput{TableName: aws.String(orders), ConsistentRead: aws.Bool(true)})
			return err == nil && out.Count == 2 && !slices.ContainsFunc(host.Groups(), func(g *group.Group) bool { return host.Diverged(g.ID()) })
		})
		r.awaitEntries(2)
		r.awaitMatch()
	})
}

// awaitEntries waits until this node's own peers of "byG" have a number of entries.
func (r indexRig) awaitEntries(want int) {
	r.t.Helper()
	r.d.Await("the entries of the index", func() bool {
		hidden, entries := r.hidden(), 0
		if hidden == nil {
			return false
		}
		for _, p := range hidden.Partitions {
			if g, ok := r.Node.Node().Host().Group(p.Group); ok {
				entries += int(g.Machine().Meta().Items)
			}
		}
		return entries == want
	})
}

// Otherwise nothing would contradict a partition of the index that loses the parent's updates.
func TestIdleChildrenGetReceiptsFromTheWholeIndex(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: partitions, Configure: byDefault}, func(t *testing.T, d *processtest.Deployment) {
		r := indexRig{d.At("eu"), t, d}
		r.CreateTable(orders, withIndexByG)
		r.awaitPartitioned()
		r.SplitAt(orders, []byte{0x10})
		d.Await("an update from each child", func() bool {
			return !slices.ContainsFunc(r.hidden().Partitions, func(p *catalog.Partition) bool {
				state, err := r.Node.Node().GroupClient(p.Group).IndexState(t.Context())
				must.Succeed(r.t, err)
				children := slices.DeleteFunc(slices.Clone(state.Sources), func(s command.IndexSource) bool {
					return r.Record(orders).Find(s.Lo).Parent == 0 || uint64(r.Record(orders).Find(s.Lo).Group) != s.Group
				})
				return len(children) != 2
			})
		})
	})
}
