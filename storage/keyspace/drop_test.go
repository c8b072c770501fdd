package keyspace

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func putItems(t *testing.T, e *engine.Engine, ks layout.Keyspace, n int) {
	var b engine.Batch
	for i := range n {
		b.Put(layout.ItemKey(ks, fmt.Append(nil, i)))
	}
	check(t, e.Commit(&b))
}

func TestDropLeavesLittleGarbageToSweep(t *testing.T) {
	e, err := engine.Open(engine.Options{Dir: t.TempDir(), MemoryBudget: 32 << 20})
	check(t, err)
	defer e.Close()
	r := openRegistry(t, e)
	for keys, want := range map[int]int{leastDrop - 1: leastDrop - 1, leastDrop: 0} {
		p, err := r.Create(1, layout.Meta{Group: uint64(keys)})
		check(t, err)
		putItems(t, e, p.Keyspace, keys-1) // and the Meta
		check(t, r.Destroy(p.Group, 1))
		check(t, r.Drop(t.Context()))
		if got := len(dump(t, e, p.Keyspace)); got != want {
			t.Errorf("%d of %d keys remain, want %d", got, keys, want)
		}
	}
}

// A store in memory drops nothing, like one that crashes after the drop's checkpoint.
func TestOnlyUndroppedSnapshotsResume(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	e, r, i := interrupted(t, header, chunks)
	putItems(t, e, i.keyspace, leastDrop)
	i.Suspend()
	for _, want := range []int{1, 0} {
		check(t, r.Drop(t.Context()))
		if got := len(openRegistry(t, e).Suspended()); got != want {
			t.Errorf("%d snapshots resume after a restart, want %d", got, want)
		}
		r.Discard(7)
	}
}
