package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
)

func apply(t testing.TB, e *Engine, fill func(*Batch)) {
	t.Helper()
	var b Batch
	fill(&b)
	if err := e.Commit(&b); err != nil {
		t.Error(err)
	}
}

// Enough keys for a skip list of many levels, added concurrently, and with some that the view must not see.
func TestDeltaOrdersManyKeys(t *testing.T) {
	e := inMemory(t)
	e.plan.delta = 1 << 40
	const writers, keys = 4, 20_000
	key := func(n int) []byte { return fmt.Appendf(nil, "%06d%s", n, strings.Repeat("x", n%9)) }
	add := func(parity int) {
		var writing sync.WaitGroup
		for w := range writers {
			writing.Go(func() {
				for _, n := range rand.New(rand.NewPCG(uint64(w/2), 0)).Perm(keys / 2) {
					apply(t, e, func(b *Batch) { b.Put(key(2*n + parity)) })
				}
			})
		}
		writing.Wait()
	}
	add(0)
	view := e.View()
	defer view.Close()
	add(1)
	for _, r := range [][2]int{{0, keys}, {1, 2}, {777, 7777}, {778, 7778}} {
		var want [][]byte
		for n := r[0] + r[0]%2; n < r[1]; n += 2 {
			want = append(want, key(n))
		}
		for _, reverse := range []bool{false, true} {
			var got [][]byte
			it := view.Iterate(key(r[0]), key(r[1]), reverse)
			for it.Next() {
				got = append(got, bytes.Clone(it.Key()))
			}
			if it.Close(); reverse {
				slices.Reverse(got)
			}
			if !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("%v, reverse %t: got %d keys, want %d in order", r, reverse, len(got), len(want))
			}
		}
	}
}

func TestKeysWithTheSameHashAreDistinct(t *testing.T) {
	var k keySet
	k.init(0)
	shard := &keyShard{byHash: map[uint64]address{}}
	for _, key := range []string{"a", "b", "c"} {
		s, free := k.probe(shard, 7, []byte(key))
		if s != nil {
			t.Fatalf("found %q for the new key %q", s.key(), key)
		}
		shard.byHash[free], _ = k.newSlot([]byte(key), 1)
	}
	for _, key := range []string{"a", "b", "c"} {
		if s, _ := k.probe(shard, 7, []byte(key)); s == nil || string(s.key()) != key {
			t.Errorf("key %q is lost", key)
		}
	}
}

// All writers replace the same keys, and move one of their own, while deltas are frozen under them.
func TestConcurrentCommitsAreAtomic(t *testing.T) {
	e := inMemory(t)
	e.plan.delta = 16 << 10
	const writers, commits, shared = 4, 500, 8
	write := func(writer, n int) {
		apply(t, e, func(b *Batch) {
			for key := range shared {
				b.Put(fmt.Append(nil, "shared", (key+writer)%shared), fmt.Append(nil, writer, n))
			}
			b.Remove(fmt.Append(nil, "own", writer, n-1), 0)
			b.Insert(fmt.Append(nil, "own", writer, n))
		})
	}
	var running sync.WaitGroup
	for writer := range writers {
		write(writer, 0)
	}
	for writer := range writers {
		running.Go(func() {
			for n := 1; n < commits && !t.Failed(); n++ {
				write(writer, n)
				view := e.View()
				runtime.Gosched()
				keys, values := 0, map[string]bool{}
				it := view.Iterate(nil, nil, n%2 == 0)
				for ; it.Next(); keys++ {
					value, _ := it.Value()
					values[string(value)] = true
				}
				it.Close()
				if _, err := view.Get(fmt.Append(nil, "own", writer, n)); err != nil || keys != shared+writers || len(values) != 2 {
					t.Errorf("a view has %d keys with the values %v, and for the last commit %v", keys, values, err)
				}
				view.Close()
			}
		})
	}
	running.Wait()
}

func TestReadsDoNotWaitForTheEngineLock(t *testing.T) {
	e := inMemory(t)
	commit(t, e, "flushed", "1")
	checkpoint(t, e)
	commit(t, e, "fresh", "2")
	e.mu.Lock()
	defer e.mu.Unlock()
	view := e.View()
	defer view.Close()
	if got := list(t, view, nil, nil, false); !strings.Contains(got, "flushed") || !strings.Contains(got, "fresh") {
		t.Errorf("got %q", got)
	}
	for _, key := range []string{"flushed", "fresh"} {
		if _, err := e.Get([]byte(key)); err != nil {
			t.Error(err)
		}
	}
}

func TestCollectorDoesNotScanDeltasOrTheCache(t *testing.T) {
	scanned := func() int64 {
		runtime.GC()
		sample := []metrics.Sample{{Name: "/gc/scan/heap:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	const keys = 200_000
	var c cache
	c.init(1 << 30)
	d, before := newDelta(0), scanned()
	for n := range uint64(keys) {
		key := binary.BigEndian.AppendUint64([]byte("key"), n)
		d.publish(d.stage(nil, []*Batch{batchOf(string(key), "value")}))
		c.fill(key, []byte("value"), c.freezes.Load())
	}
	if grown := scanned() - before; grown > 4*keys {
		t.Errorf("the collector scans %d more bytes for %d keys, which is over half a pointer each", grown, keys)
	}
	runtime.KeepAlive(d)
	runtime.KeepAlive(&c)
}

func TestHintsSaveTheLookupsOfAFlush(t *testing.T) {
	key, value := []byte("key"), []byte("value")
	for name, c := range map[string]struct {
		flushed bool
		writes  func(*Batch)
		lookups int64
		// stored says that Badger gets a deletion, and freed is what it counts for.
		stored bool
		freed  int
	}{
		"Delete":                 {true, func(b *Batch) { b.Delete(key) }, 1, true, 8},
		"Remove":                 {true, func(b *Batch) { b.Remove(key, 5) }, 0, true, 8},
		"Remove of a large one":  {true, func(b *Batch) { b.Remove(key, 1<<20) }, 0, true, 3 + pointerSize},
		"Remove of nothing":      {false, func(b *Batch) { b.Remove(key, 0) }, 0, true, 3},
		"Insert, Delete":         {false, func(b *Batch) { b.Insert(key, value); b.Delete(key) }, 0, false, 0},
		"Insert, Put, Remove":    {false, func(b *Batch) { b.Insert(key); b.Put(key, value); b.Remove(key, 5) }, 0, false, 0},
		"Put, Remove":            {false, func(b *Batch) { b.Put(key, value); b.Remove(key, 5) }, 1, false, 0},
		"Remove, Insert, Remove": {true, func(b *Batch) { b.Remove(key, 5); b.Insert(key); b.Remove(key, 0) }, 0, true, 8},
		"Delete, Insert, Remove": {true, func(b *Batch) { b.Delete(key); b.Insert(key); b.Remove(key, 0) }, 1, true, 8},
	} {
		t.Run(name, func(t *testing.T) {
			e := onDisk(t)
			if c.flushed {
				commit(t, e, string(key), string(value))
				checkpoint(t, e)
			}
			apply(t, e, c.writes)
			before := e.Stats().Lookups
			if err := e.onFlusher(e.flushAll); err != nil {
				t.Fatal(err)
			}
			if got := e.Stats().Lookups - before; got != c.lookups {
				t.Errorf("got %d lookups, want %d", got, c.lookups)
			}
			if got := stored(e); (got != "") != c.stored || e.reclaimer.deleted != int64(c.freed) {
				t.Errorf("Badger has %q, and %d bytes count as deleted", got, e.reclaimer.deleted)
			}
			if _, err := e.Get(key); !errors.Is(err, ErrNotFound) {
				t.Errorf("got %v for the deleted key", err)
			}
		})
	}
}
