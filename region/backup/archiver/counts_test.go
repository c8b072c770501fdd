package archiver_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// loseItem restarts nodes without the first item of the table.
func (r *rig) loseItem(names ...string) {
	for _, name := range names {
		n := r.d.At(name).Node()
		var key []byte
		r.d.Await("the items", func() bool {
			g, ok := n.Peer(n.Catalog().State().Tables[orders].Partitions[0].Group)
			if !ok || g.Machine().Meta().Items < 10 {
				return false
			}
			page, err := g.Machine().Scan(machine.PageRequest{Limit: 1})
			key = layout.ItemKey(g.Machine().Keyspace(), page.Last)
			return err == nil
		})
		r.d.Stop(name)
		e, err := engine.Open(engine.Options{Dir: filepath.Join(r.d.At(name).Dir(), "state"), MemoryBudget: 32 << 20})
		r.must(err)
		var b engine.Batch
		b.Delete(key)
		r.must(errors.Join(e.Commit(&b), e.Checkpoint(), e.Close()))
		r.d.Start(name)
	}
}

func TestPeerThatLacksItemsMakesNoBackup(t *testing.T) {
	run(t, processtest.Options{Durable: true, Partitions: 1}, func(r *rig) {
		r.put(10, "kept")
		r.loseItem(r.node.Name)
		if status := r.finished(r.create()); status == archiver.Available || !strings.Contains(r.job("backup").Error, "9 items instead of 10") {
			r.Errorf("the backup is %s: %+v", status, r.job("backup"))
		}
		if got := r.scan(orders); len(got) != 9 {
			r.Errorf("the remaining items: %v", got)
		}
	})
}

func TestBackupReadsTheOnlyCompletePeer(t *testing.T) {
	o := threeNodes
	o.Durable, o.Partitions = true, 1
	run(t, o, func(r *rig) {
		r.put(10, "kept")
		want := r.scan(orders)
		r.loseItem(r.d.NodesOf("eu")[:2]...)
		r.expect("the backup", r.readBackup(r.create()), want)
	})
}
