package keyspace

import (
	"bytes"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func memory(t *testing.T) *engine.Engine {
	t.Helper()
	e, err := engine.Open(engine.Options{InMemory: true, MemoryBudget: 32 << 20})
	check(t, err)
	t.Cleanup(func() { check(t, e.Close()) })
	return e
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openRegistry(t *testing.T, e *engine.Engine) *Registry {
	t.Helper()
	r, err := Open(e)
	check(t, err)
	return r
}

const sampleIndex = 23

func record(content []byte) []byte {
	return append(layout.AppendRecord(nil, &layout.Record{Size: len(content)}), content...)
}

// sampleEngine holds group 7 in keyspace 1, with enough data for several chunks.
func sampleEngine(t *testing.T) *engine.Engine {
	t.Helper()
	e := memory(t)
	var b engine.Batch
	layout.InitMeta(&b, 1, layout.Meta{Group: 7, AppliedIndex: sampleIndex, Items: 12, Bytes: 1_200_000})
	for i := range byte(12) {
		b.Put(layout.ItemKey(1, []byte{i}), record(bytes.Repeat([]byte{i}, 100_000)))
	}
	b.Put(layout.ChangeKey(1, 7, 1), []byte("change"))
	check(t, e.Commit(&b))
	return e
}

func sampleSnapshot(t *testing.T) (header []byte, chunks [][]byte) {
	t.Helper()
	s, err := NewSnapshot(sampleEngine(t), 1, 7)
	check(t, err)
	defer s.Close()
	for chunk, err := range s.Chunks(0) {
		check(t, err)
		chunks = append(chunks, chunk)
	}
	return s.Header(), chunks
}

// sweep deletes all garbage in small steps.
func sweep(t *testing.T, r *Registry) {
	t.Helper()
	for range 1000 {
		more, err := r.Sweep(7)
		check(t, err)
		if !more {
			return
		}
	}
	t.Fatal("garbage remains after 1000 sweeps")
}

// dump returns the keys in a keyspace.
func dump(t *testing.T, e *engine.Engine, ks layout.Keyspace) (keys [][]byte) {
	t.Helper()
	view := e.View()
	defer view.Close()
	it := view.Iterate(layout.KeyspacePrefix(ks), layout.KeyspacePrefix(ks+1), false)
	defer it.Close()
	for it.Next() {
		keys = append(keys, bytes.Clone(it.Key()))
	}
	check(t, it.Err())
	return keys
}
