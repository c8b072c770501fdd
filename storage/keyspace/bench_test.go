package keyspace

import (
	"encoding/binary"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// BenchmarkInstall receives items of 2 KB on a disk. Use -benchtime 500000x for a snapshot of 1 GB.
func BenchmarkInstall(b *testing.B) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	e, err := engine.Open(engine.Options{Dir: b.TempDir(), MemoryBudget: 512 << 20})
	must(err)
	defer func() { must(e.Close()) }()
	r, err := Open(e)
	must(err)
	_, err = r.Create(1, layout.Meta{Group: 7})
	must(err)
	s := &Snapshot{meta: layout.Meta{Group: 7, AppliedIndex: 1}}
	i, err := r.Resume(7, 1, s.Header())
	must(err)
	w := chunkWriter{snapshot: s, hash: newContentHash(), yield: func(chunk []byte, _ error) bool {
		must(i.Add(chunk))
		return true
	}}
	w.begin()
	value := make([]byte, 2000)
	b.SetBytes(int64(len(value)))
	b.ResetTimer()
	for n := range uint64(b.N) {
		must(w.pair(binary.BigEndian.AppendUint64([]byte{layout.Items}, n), value))
	}
	must(w.end())
	must(i.Finish())
	must(e.Checkpoint())
	b.StopTimer()
}
