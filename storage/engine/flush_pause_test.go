package engine

import (
	"fmt"
	"testing"
)

func TestEveryStageOfAFlushPauses(t *testing.T) {
	pauses := 0
	e := open(t, Options{Dir: t.TempDir(), Pause: func() { pauses++ }})
	expect := func(stage string, least int, work func() error) {
		t.Helper()
		pauses = 0
		if err := e.onFlusher(work); err != nil || pauses < least {
			t.Errorf("%s: %d pauses and error %v, want at least %d", stage, pauses, err, least)
		}
	}
	change := func(keys int, op func(b *Batch, key []byte)) {
		var b Batch
		for i := range keys {
			op(&b, fmt.Appendf(nil, "key%05d", i))
		}
		if err := e.Commit(&b); err != nil {
			t.Fatal(err)
		}
	}
	put := func(b *Batch, key []byte) { b.Put(key, []byte(noise(0, 8<<10))) }

	change(640, func(b *Batch, key []byte) { b.Delete(key) })
	expect("looking up deleted keys", 10, e.flushAll)
	change(128, put)
	expect("filling the memtable", 16, e.flushAll)
	expect("building and writing the memtable's SSTable", 10+4, e.flushMemtable)
	change(512, put)
	expect("building and writing a delta's SSTable", 64+16, e.flushAll)
}

func TestPacedFlushIsBackgroundWorkOnlyAtItsEnd(t *testing.T) {
	for valueBytes, want := range map[int]int{8 << 10: 16, 64 << 10: 0} {
		pauses, before := 0, -1
		e := open(t, Options{
			Dir: t.TempDir(), Pause: func() { pauses++ },
			Background: func() func() { before = pauses; return func() {} },
		})
		for i := range 1 << 20 / valueBytes {
			commit(t, e, fmt.Sprint("key", i), string(make([]byte, valueBytes)))
		}
		if err := e.onFlusher(e.flushAll); err != nil || before != want {
			t.Errorf("values of %d bytes: reported after %d pauses with error %v, want %d", valueBytes, before, err, want)
		}
	}
}

func TestUrgentFlushIsBackgroundWorkFromItsFirstSlice(t *testing.T) {
	var e *Engine
	var memtableBytes int64
	e = open(t, Options{Dir: t.TempDir(), Background: func() func() { memtableBytes = e.tree.MemtableBytes(); return func() {} }})
	fill := func(keys int) {
		for i := range keys {
			commit(t, e, fmt.Sprint("key", i), string(make([]byte, 8<<10)))
		}
	}
	fill(128)
	if err := e.onFlusher(e.flushAll); err != nil {
		t.Fatal(err)
	}
	fill(512) // so large that the memtable is written out first
	e.mu.Lock()
	e.freezeLocked()
	e.mu.Unlock()
	fill(512) // over half of the next delta
	memtableBytes = 0
	if err := e.onFlusher(e.flush); err != nil || memtableBytes == 0 {
		t.Errorf("the flush was not reported before it had written the memtable; error: %v", err)
	}
}
