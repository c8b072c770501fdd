package archive

import (
	"fmt"
	"slices"
	"testing"
)

// Partitions, snapshot parts and tasks end at any key, also inside an item collection.
func TestSplitTreesMatchTheModel(t *testing.T) {
	deepest := 0
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			w.anyCuts = true
			for range 3 {
				for range 8 {
					w.split()
					w.run(4)
				}
				deepest = max(deepest, generations(w.Partitions))
				w.compare(w.archive, 11)
				w.Expire(w.Resolved - w.rand.Int64N(40))
				w.publish()
				w.collect()
			}
			w.compare(w.archive, 5)
			w.expireAll()
			w.collect()
			w.expectLatest(w.archive)
			if slices.ContainsFunc(w.Partitions, func(p Partition) bool { return p.Retired != 0 || len(p.Parents) > 0 }) {
				t.Errorf("the manifest keeps expired lineage: %+v", w.Partitions)
			}
		})
	}
	if deepest < 5 {
		t.Errorf("the trees had only %d generations", deepest)
	}
}

func generations(partitions []Partition) (most int) {
	depth := map[uint64]int{}
	for _, p := range partitions {
		for _, parent := range p.Parents {
			depth[p.Group] = depth[parent] + 1
		}
		most = max(most, depth[p.Group])
	}
	return most
}

// A rollback can bring a parent back, and another cluster can use its ID.
func TestParentMayBeListedAgain(t *testing.T) {
	m := &Manifest{Dir: testDir, Schemas: []Schema{{}}, Partitions: []Partition{
		{Group: 1, Retired: 10},
		{Group: 2, Range: Range{Hi: []byte{5}}, Parents: []uint64{1}, Retired: 20},
		{Group: 3, Range: Range{Lo: []byte{5}}, Parents: []uint64{1}, Retired: 20},
		{Group: 1},
	}}
	check(t, m.validate())
	if m.Partitions = withChangesFrom(m.Partitions, 15); len(m.Partitions) != 3 {
		t.Fatalf("after expiry: %+v", m.Partitions)
	}
	check(t, m.validate())
}
