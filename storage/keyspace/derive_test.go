package keyspace

import (
	"hash/crc32"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestDerivedEntriesResume(t *testing.T) {
	const items, itemBytes = 600, 30_000 // one mark lies among the items, and one among the entries
	e := memory(t)
	r := openRegistry(t, e)
	_, err := r.Create(1, layout.Meta{Group: 7, Parent: 6, Items: items, Bytes: items * itemBytes})
	check(t, err)
	entriesOf := func(_ *layout.Meta, key, _ []byte, yield func([]byte)) {
		yield(slices.Concat([]byte{layout.TTLQueue}, make([]byte, itemBytes), key))
	}
	var sum uint64
	for i := range items {
		var b engine.Batch
		key := layout.ItemKey(1, []byte{byte(i >> 8), byte(i)})
		b.Put(key, record(make([]byte, itemBytes)))
		check(t, e.Commit(&b))
		entriesOf(nil, key[layout.KeyspaceSize:], nil, func(entry []byte) { sum += entryHash(entry, nil) })
	}
	s, err := r.SiblingSnapshot(1, 7, entriesOf)
	check(t, err)
	defer s.Close()
	s.derivation = &derivation{cheaper: true, stored: sum}
	read := func(first uint32) (sums []uint32) {
		for chunk, err := range s.Chunks(first) {
			check(t, err)
			sums = append(sums, crc32.ChecksumIEEE(chunk))
		}
		return sums
	}
	all := read(0)
	if len(s.marks) != 2 || s.marks[0].section != layout.Items || s.marks[1].section != layout.TTLQueue {
		t.Fatalf("marks: %+v", s.marks)
	}
	for _, first := range []uint32{markEvery + 1, 2 * markEvery, uint32(len(all) - 1)} {
		if !slices.Equal(read(first), all[first:]) {
			t.Errorf("the chunks from %d differ", first)
		}
	}
}

func TestViewDuringACommitHasTheEarlierChecksum(t *testing.T) {
	e := memory(t)
	r := openRegistry(t, e)
	m := layout.Meta{Group: 7, Parent: 6, AppliedIndex: 10}
	_, err := r.Create(1, m)
	check(t, err)
	var b engine.Batch
	entry := layout.TTLKey(1, 5, []byte("key"))
	m.AppliedIndex++
	b.Put(entry)
	b.Put(layout.MetaKey(1, 7), m.Append(nil))
	r.TrackEntries(&b, 1, &m)
	before, err := r.SiblingSnapshot(1, 7, nil)
	check(t, err)
	defer before.Close()
	check(t, e.Commit(&b))
	after, err := r.SiblingSnapshot(1, 7, nil)
	check(t, err)
	defer after.Close()
	_, err = before.CheckCounts(nil)
	check(t, err)
	if sum, _, ok := after.trackedSum(); !ok || sum != entryHash(entry[layout.KeyspaceSize:], nil) {
		t.Errorf("the checksum is %x (known: %v)", sum, ok)
	}
}

func TestEmptiedSiblingSharesNoScan(t *testing.T) {
	r := openRegistry(t, memory(t))
	_, err := r.Create(1, layout.Meta{Group: 7, Parent: 6, Emptied: true})
	check(t, err)
	s, err := r.SiblingSnapshot(1, 7, nil)
	check(t, err)
	defer s.Close()
	if _, err := s.CheckCounts(nil); err != nil || len(r.entries.scans) > 0 {
		t.Errorf("scans: %v, error: %v", r.entries.scans, err)
	}
}
