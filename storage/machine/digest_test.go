package machine

import (
	"fmt"
	"maps"
	"testing"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// digestAll adds up a whole partition, a few keys at a time.
func digestAll(t *testing.T, p *Partition, until hlc.Timestamp, wanted Buckets) Digest {
	t.Helper()
	all := Digest{Sums: map[uint32]uint64{}}
	for {
		d, err := p.Digest(DigestRequest{From: all.Next, Limit: 7, Until: until, Wanted: wanted})
		if err != nil {
			t.Fatal(err)
		}
		for bucket, sum := range d.Sums {
			all.Sums[bucket] += sum
		}
		all.Items, all.Head, all.Next = all.Items+d.Items, d.Head, d.Next
		all.States = append(all.States, d.States...)
		if d.Next == nil {
			return all
		}
	}
}

// Digests ignore key order and collected tombstones, but detect a newer version.
func TestDigestsAreComparable(t *testing.T) {
	const items = 50
	made := func(n int) hlc.Version { return at(int64(1000+n), "eu") }
	key := func(region, n int) string { return fmt.Sprintf("%08d item %d", (1-2*region)*(n-items), n) }
	var rigs [2]*rig
	for region := range rigs {
		r := newRig(t)
		rigs[region] = r
		for n := range items {
			r.must(merge(key(region, n), made(n), "n", fmt.Sprint(n)))
		}
		if region == 0 {
			r.must(mergeDelete(key(region, items), made(items)))
		}
	}
	const late = hlc.Timestamp(1 << 62)
	a, b := digestAll(t, rigs[0].p, late, nil), digestAll(t, rigs[1].p, late, nil)
	if a.Items != items || !maps.Equal(a.Sums, b.Sums) {
		t.Fatalf("%d and %d items, in %d and %d buckets, differ", a.Items, b.Items, len(a.Sums), len(b.Sums))
	}

	rigs[1].must(merge(key(1, 7), made(5000), "n", "new"))
	b = digestAll(t, rigs[1].p, late, nil)
	var differ Buckets
	for bucket, sum := range a.Sums {
		if b.Sums[bucket] != sum {
			differ.Add(bucket)
		}
	}
	found := digestAll(t, rigs[1].p, late, differ)
	if len(found.States) != 1 || string(found.States[0].Key) != key(1, 7) || found.States[0].Version != made(5000) || !found.States[0].Exists {
		t.Errorf("what differs is %+v", found.States)
	}
	if found.Head != rigs[1].p.Meta().NextSeq-1 {
		t.Errorf("as of change %d", found.Head)
	}
	if found = digestAll(t, rigs[1].p, made(4000).Time, differ); len(found.States) != 0 {
		t.Errorf("what is too new is %+v", found.States)
	}

	var all Buckets
	for bucket := range uint32(DigestBuckets) {
		all.Add(bucket)
	}
	if found = digestAll(t, rigs[0].p, late, all); len(found.States) != items+1 {
		t.Errorf("%d states, with a deletion", len(found.States))
	}
}
