package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"
)

// Whoever has seen a commit, by Get or in a View, never again finds less by
// either, whatever is read from the deltas, from the cache and from Badger.
func TestReadersNeverGoBack(t *testing.T) {
	e := inMemory(t)
	e.plan.delta = 40 * 16 * writeOverhead // a flush every few commits
	// Room for a few values: they come and go.
	e.cache.init(16 * 3 * (hashEntryBytes + 24))
	key := func(i uint64) []byte { return fmt.Appendf(nil, "key%d", i) }
	const keys, commits = 16, 600
	write := func(n uint64) {
		var b Batch
		for i := range uint64(keys) {
			b.Put(key(i), binary.BigEndian.AppendUint64(nil, n))
		}
		if err := e.Commit(&b); err != nil {
			t.Error(err)
		}
	}
	write(0)
	done := make(chan struct{})
	var wg sync.WaitGroup
	for r := range 4 {
		wg.Go(func() {
			var seen uint64
			check := func(value []byte, err error) {
				if err != nil {
					t.Error(err)
					return
				}
				n := binary.BigEndian.Uint64(value)
				if n < seen {
					t.Errorf("read %d after %d", n, seen)
				}
				seen = max(seen, n)
			}
			for i := uint64(r); ; i++ {
				select {
				case <-done:
					return
				default:
				}
				check(e.Get(key(i % keys)))
				view := e.View()
				check(view.Get(key((i + 1) % keys)))
				view.Close()
			}
		})
	}
	for n := range uint64(commits) {
		write(n + 1)
	}
	close(done)
	wg.Wait()
}

// A value that was read before a delta was frozen and comes in after it would
// be found for ever.
func TestFillAfterFreeze(t *testing.T) {
	e := onDisk(t)
	commit(t, e, "a", "old")
	checkpoint(t, e)
	freezes := e.cache.freezes.Load()
	stale, err := e.read([]byte("a"))
	if err != nil {
		t.Fatal(err)
	}
	commit(t, e, "a", "new")
	checkpoint(t, e)
	e.cache.fill([]byte("a"), stale, freezes)
	if got, err := e.Get([]byte("a")); err != nil || string(got) != "new" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestCacheFollowsFlushes(t *testing.T) {
	e := onDisk(t)
	commit(t, e, "a", "1", "b", "1")
	get := func(key, want string) {
		t.Helper()
		for n := range 3 { // from the delta, from the cache or Badger, from the cache
			if n == 1 {
				checkpoint(t, e)
			}
			got, err := e.Get([]byte(key))
			if want == "" && !errors.Is(err, ErrNotFound) || want != "" && (err != nil || string(got) != want) {
				t.Errorf("%s: %q, %v, want %q", key, got, err, want)
			}
		}
	}
	get("a", "1")
	get("b", "1")
	commit(t, e, "a", "2", "a", "3")
	get("a", "3")
	var b Batch
	b.Delete([]byte("b"))
	if err := e.Commit(&b); err != nil {
		t.Fatal(err)
	}
	get("b", "")
	get("c", "")
	commit(t, e, "c", "1", "empty", "")
	get("c", "1")
	if got, err := e.Get([]byte("empty")); err != nil || got == nil || len(got) != 0 {
		t.Errorf("an empty value is %q, %v", got, err)
	}
	commit(t, e, "a", "4")
	big := string(make([]byte, maxCached+1))
	commit(t, e, "a", big)
	get("a", big)
	if _, ok := e.cache.find([]byte("a")); ok {
		t.Error("a value that is too long is kept")
	}
}

func TestCacheIsBounded(t *testing.T) {
	e := onDisk(t)
	const limit = 64 << 10
	e.cache.init(limit)
	for i := range 2000 {
		key := fmt.Sprintf("key%d", i)
		if _, err := e.Get([]byte(key)); !errors.Is(err, ErrNotFound) {
			t.Fatal(err)
		}
		commit(t, e, key, fmt.Sprintf("%100d", i))
	}
	checkpoint(t, e) // gives the keys that are here their values
	var bytes, counted int64
	for i := range e.cache.shards {
		s := &e.cache.shards[i]
		bytes += s.bytesLocked()
		counted += int64(len(s.byHash)) * hashEntryBytes
		for _, chunk := range s.chunks {
			counted += int64(cap(chunk.entries))
		}
	}
	if bytes != counted || bytes > limit || bytes < limit/2 {
		t.Errorf("%d bytes are counted, %d are there, %d are allowed", bytes, counted, limit)
	}
}

// TestFindSaysHowDeep looks for keys in a delta, in Badger, and in the cache, to which
// the second look brings them.
func TestFindSaysHowDeep(t *testing.T) {
	e := onDisk(t)
	commit(t, e, "flushed", "1")
	checkpoint(t, e)
	commit(t, e, "fresh", "2")
	for _, tt := range []struct {
		key  string
		deep [2]bool
		err  error
	}{
		{"fresh", [2]bool{}, nil},
		{"flushed", [2]bool{true, false}, nil},
		{"nowhere", [2]bool{true, false}, ErrNotFound},
	} {
		for n, want := range tt.deep {
			value, deep, err := e.Find([]byte(tt.key))
			if deep != want || !errors.Is(err, tt.err) || err == nil && len(value) == 0 {
				t.Errorf("%s, look %d: %q, deep: %t, %v", tt.key, n+1, value, deep, err)
			}
		}
	}
}

// The keys of a commit share one allocation, which a single cached key must not keep alive.
func TestCacheDoesNotRetainCommits(t *testing.T) {
	var c cache
	c.init(1 << 20)
	c.fill([]byte("key"), nil, c.freezes.Load())
	w := write{key: strings.Repeat("key", 1000)[:3], value: []byte("value")}
	c.replace(&w)
	shard, hash := c.shard("key")
	if _, entry := shard.entryLocked(hash); string(entry.key()) != "key" || &entry.key()[0] == unsafe.StringData(w.key) || &entry.value()[0] == &w.value[0] {
		t.Errorf("the cache has the entry %q, want one in memory of its own", entry)
	}
}

// The cache may forget anything, but must not return a wrong value, change one that it has returned, or exceed its limit.
func TestCacheAgainstAMap(t *testing.T) {
	for _, limit := range []int64{0, 1 << 10, 100 << 10, 20 << 20} {
		var c cache
		c.init(limit)
		chance := rand.New(rand.NewPCG(uint64(limit), 0))
		stored := map[string][]byte{}
		var returned, copies [][]byte
		for n := range 30_000 {
			key := fmt.Sprint(chance.IntN(3000))
			switch value, ok := c.find([]byte(key)); {
			case !ok:
				c.fill([]byte(key), stored[key], c.freezes.Load())
			case !bytes.Equal(value, stored[key]) || (value == nil) != (stored[key] == nil):
				t.Fatalf("key %s has %d bytes, want %d", key, len(value), len(stored[key]))
			case n%100 == 0:
				returned, copies = append(returned, value), append(copies, bytes.Clone(value))
			}
			w := write{key: key, deleted: chance.IntN(8) == 0}
			if stored[key] = nil; !w.deleted {
				size := []int{0, 10, 1000, maxCached, maxCached + 1}[chance.IntN(5)]
				w.value = bytes.Repeat([]byte{byte(n)}, size)
				stored[key] = w.value
			}
			if c.replace(&w); n%10_000 == 9999 {
				limit /= 2
				c.resize(limit)
			}
			if s, _ := c.shard(key); s.bytesLocked() > limit/int64(len(c.shards)) {
				t.Fatalf("a shard of a cache of %d bytes has %d", limit, s.bytesLocked())
			}
		}
		if !slices.EqualFunc(returned, copies, bytes.Equal) {
			t.Error("a value has changed after it was returned")
		}
	}
}

// Small entries fill their chunks better, which must not keep them once they are cold.
func TestCacheAdaptsToNewKeys(t *testing.T) {
	const limit = 16 << 20
	var c cache
	c.init(limit)
	read := func(size, keys int) (misses int) {
		value := make([]byte, size)
		for i := range keys {
			key := fmt.Append(nil, size, "/", i)
			if _, ok := c.find(key); !ok {
				misses++
				c.fill(key, value, c.freezes.Load())
			}
		}
		return misses
	}
	read(100, limit/100)
	const size, keys = 4200, limit * 3 / 4 / 4200
	for range 4 * admitEvery {
		read(size, keys)
	}
	if misses := read(size, keys); misses > keys/10 {
		t.Errorf("%d of %d hot keys are not cached", misses, keys)
	}
}

func TestUpdatesDoNotEvictFromACacheWithRoom(t *testing.T) {
	const limit, size = 16 << 20, 1000
	const keys = limit / 2 / size
	var c cache
	c.init(limit)
	value, chance := make([]byte, size), rand.New(rand.NewPCG(1, 2))
	for i := range keys {
		c.fill(fmt.Append(nil, i), value, c.freezes.Load())
	}
	for range 20 * keys {
		c.replace(&write{key: fmt.Sprint(chance.IntN(keys / 4)), value: value})
	}
	missing := 0
	for i := range keys {
		if _, ok := c.find(fmt.Append(nil, i)); !ok {
			missing++
		}
	}
	if missing > keys/10 {
		t.Errorf("%d of %d keys were evicted from a cache that they half fill", missing, keys)
	}
}
