package keyspace

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// interrupted returns a registry whose peer of group 7 has received two chunks in term 3.
func interrupted(t *testing.T, header []byte, chunks [][]byte) (*engine.Engine, *Registry, *Installer) {
	t.Helper()
	e := memory(t)
	r := openRegistry(t, e)
	_, err := r.Create(1, layout.Meta{Group: 7})
	check(t, err)
	i, err := r.Resume(7, 3, header)
	check(t, err)
	check(t, i.Add(chunks[0]))
	check(t, i.Add(chunks[1]))
	return e, r, i
}

func TestResume(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	_, want, err := Hash(sampleEngine(t), 1, 7)
	check(t, err)
	for _, crash := range []bool{false, true} {
		e, r, i := interrupted(t, header, chunks)
		// The second interruption follows the end chunk, which must then be sent again.
		for _, next := range []int{2, len(chunks) - 1} {
			if crash {
				r = openRegistry(t, e)
			} else {
				i.Suspend()
			}
			sweep(t, r)
			i, err = r.Resume(7, 3, header)
			check(t, err)
			if int(i.Next()) != next {
				t.Fatalf("crash %v: resumes at chunk %d, want %d", crash, i.Next(), next)
			}
			if err := i.Finish(); storage.KindOf(err) != storage.Corrupt {
				t.Fatalf("finishing an incomplete snapshot: %v", err)
			}
			for _, chunk := range chunks[next:] {
				check(t, i.Add(chunk))
			}
		}
		check(t, i.Finish())
		if _, got, err := Hash(e, i.keyspace, 7); err != nil || got != want {
			t.Errorf("crash %v: hash %x, want %x: %v", crash, got, want, err)
		}
		if p, err := readPosition(e, i.keyspace); p != nil || err != nil {
			t.Errorf("the position remains: %v", err)
		}
	}
}

func TestIncompleteSnapshotIsDeleted(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	later := (&Snapshot{meta: layout.Meta{Group: 7, AppliedIndex: sampleIndex + 1}}).Header()
	startsOver := func(i *Installer, err error) {
		check(t, err)
		if i.Next() != 0 {
			t.Errorf("another snapshot resumes at chunk %d", i.Next())
		}
		i.Suspend()
	}
	for name, end := range map[string]func(*Registry){
		"another term":  func(r *Registry) { startsOver(r.Resume(7, 4, header)) },
		"another index": func(r *Registry) { startsOver(r.Resume(7, 3, later)) },
		"not resumable": func(r *Registry) { startsOver(r.Install(7, header)) },
		"discarded":     func(r *Registry) { r.Discard(7) },
		"destroyed":     func(r *Registry) { check(t, r.Destroy(7, 1)) },
	} {
		e, r, i := interrupted(t, header, chunks)
		i.Suspend()
		end(r)
		_, err := r.Sweep(1)
		check(t, err)
		if left := openRegistry(t, e).Suspended(); len(left) > 0 {
			t.Errorf("%s: a partly deleted snapshot is resumable after a restart", name)
		}
		sweep(t, r)
		if keys := dump(t, e, i.keyspace); len(keys) > 0 {
			t.Errorf("%s: %d keys remain", name, len(keys))
		}
	}
}

func TestChunksFrom(t *testing.T) {
	e := memory(t)
	var b engine.Batch
	layout.InitMeta(&b, 1, layout.Meta{Group: 7, AppliedIndex: sampleIndex, Items: markEvery + 4, Bytes: (markEvery + 4) * chunkBytes / 2})
	value := make([]byte, chunkBytes/2) // one pair per chunk
	for i := range byte(markEvery + 4) {
		b.Put(layout.ItemKey(1, []byte{i}), record(value))
		b.Put(layout.ChangeKey(1, 7, uint64(i)), value)
	}
	check(t, e.Commit(&b))
	s, err := NewSnapshot(e, 1, 7)
	check(t, err)
	defer s.Close()
	read := func(first uint32) (heads [][]byte, err error) {
		for chunk, err := range s.Chunks(first) {
			if err != nil {
				return nil, err
			}
			heads = append(heads, slices.Clone(chunk[:chunkHead])) // with the checksum
		}
		return heads, nil
	}
	unmarked, err := read(markEvery + 1)
	check(t, err)
	all, err := read(0)
	check(t, err)
	if len(s.marks) != 2 || int(s.Reached()) != len(all) || !slices.EqualFunc(unmarked, all[markEvery+1:], bytes.Equal) {
		t.Fatalf("%d marks, %d of %d chunks reached, or the first read differs", len(s.marks), s.Reached(), len(all))
	}
	for _, first := range []uint32{1, markEvery, markEvery + 5, 2 * markEvery, s.Reached() - 1} {
		if got, err := read(first); err != nil || !slices.EqualFunc(got, all[first:], bytes.Equal) {
			t.Errorf("the chunks from %d differ: %v", first, err)
		}
	}
	if _, err := read(s.Reached()); storage.KindOf(err) != storage.Corrupt {
		t.Errorf("beyond the end: %v", err)
	}
}

// A crash leaves ingested chunks beyond the stored position.
func TestLargeSnapshotResumesAfterACrash(t *testing.T) {
	dir, crashed := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		source := memory(t)
		var b engine.Batch
		layout.InitMeta(&b, 1, layout.Meta{Group: 7, AppliedIndex: sampleIndex})
		const itemBytes = 4096
		size := loadAfter + 8<<20
		for n := range uint32(size / itemBytes) {
			key := binary.BigEndian.AppendUint32(nil, n)
			b.Put(layout.ItemKey(1, key), bytes.Repeat(key, itemBytes/len(key)))
		}
		check(t, source.Commit(&b))
		s, err := NewSnapshot(source, 1, 7)
		check(t, err)
		defer s.Close()
		receive := func(r *Registry, limit uint64) *Installer {
			i, err := r.Resume(7, 3, s.Header())
			check(t, err)
			for chunk, err := range s.Chunks(i.Next()) {
				check(t, err)
				if check(t, i.Add(chunk)); i.Received() > limit {
					break
				}
			}
			return i
		}

		e, err := engine.Open(engine.Options{Dir: dir})
		check(t, err)
		r := openRegistry(t, e)
		_, err = r.Create(1, layout.Meta{Group: 7})
		check(t, err)
		keyspace := receive(r, loadAfter+5<<20).keyspace
		synctest.Wait()
		check(t, sparse.CopyDir(crashed, dir))
		check(t, e.Close())

		e, err = engine.Open(engine.Options{Dir: crashed})
		check(t, err)
		defer func() { check(t, e.Close()) }()
		p, err := readPosition(e, keyspace)
		if stored := len(dump(t, e, keyspace)); p == nil || stored <= int(p.chunks.hash.pairs)+1 {
			t.Fatalf("%d keys at position %+v: %v", stored, p, err)
		}
		check(t, receive(openRegistry(t, e), 2*size).Finish())
		_, want, err := Hash(source, 1, 7)
		check(t, err)
		if _, got, err := Hash(e, keyspace, 7); err != nil || got != want {
			t.Errorf("hash %x, want %x: %v", got, want, err)
		}
	})
}

func TestIncomingBytes(t *testing.T) {
	header, chunks := sampleSnapshot(t)
	e, r, i := interrupted(t, header, chunks)
	i.Suspend()
	for _, r := range []*Registry{r, openRegistry(t, e)} {
		if got := r.IncomingBytes(); got == 0 || got != int64(i.Received()) {
			t.Errorf("incoming bytes = %d, want %d", got, i.Received())
		}
		r.Discard(i.group)
		if got := r.IncomingBytes(); got != 0 {
			t.Errorf("incoming bytes after Discard = %d", got)
		}
	}
}
