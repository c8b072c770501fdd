package engine

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestIterateBounded(t *testing.T) {
	for name, checkpoints := range map[string]int{"in the delta": 1, "partly in the delta": 2, "in Badger": 3} {
		t.Run(name, func(t *testing.T) {
			e := open(t, Options{Dir: t.TempDir(), Sync: skipSync})
			const deleted = 100
			var puts, overwrites, deletions Batch
			for i := range deleted {
				puts.Put(fmt.Appendf(nil, "b%03d", i), []byte("old"))
				if i%2 == 0 {
					overwrites.Delete(fmt.Appendf(nil, "b%03d", i))
				} else {
					deletions.Delete(fmt.Appendf(nil, "b%03d", i))
				}
			}
			for _, key := range []string{"a", "c", "d"} {
				puts.Put([]byte(key), []byte("old"))
				overwrites.Put([]byte(key), []byte("new"))
			}
			for i, b := range []*Batch{&puts, &overwrites, &deletions} {
				if err := e.Commit(b); err != nil {
					t.Fatal(err)
				}
				if i < checkpoints {
					checkpoint(t, e)
				}
			}
			v := e.View()
			defer v.Close()
			for limit, want := range map[int]struct {
				pairs []string
				err   error
			}{
				deleted - 1: {[]string{"a=new"}, ErrSkipLimit},
				3 * deleted: {[]string{"a=new", "c=new"}, nil},
			} {
				it := v.IterateBounded([]byte("a"), []byte("d"), limit)
				var got []string
				for it.Next() {
					value, err := it.Value()
					if err != nil {
						t.Fatal(err)
					}
					got = append(got, fmt.Sprintf("%s=%s", it.Key(), value))
				}
				if !slices.Equal(got, want.pairs) || !errors.Is(it.Err(), want.err) || it.Next() {
					t.Errorf("with a limit of %d: %v, %v; want %v", limit, got, it.Err(), want)
				}
				it.Close()
			}
		})
	}
}

// noise returns a value that does not compress.
func noise(seed, size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(b)
	return string(b)
}

// countSkips reads one page of all keys.
func countSkips(t *testing.T, v *View, reverse bool, limit int) (skipped int, atLimit bool) {
	t.Helper()
	it := v.IteratePage(nil, nil, reverse, limit)
	defer it.Close()
	for it.Next() {
	}
	if atLimit = errors.Is(it.Err(), ErrSkipLimit); it.Err() != nil && !atLimit {
		t.Error(it.Err())
	}
	return it.Skipped(), atLimit
}

func TestSkipsCountBytes(t *testing.T) {
	const keys, medium = 10, 15_000
	for _, c := range []struct {
		size            int
		delete, flushed bool
		each            int
	}{
		{100, true, false, 2},
		{100, true, true, 2},
		{100, false, false, 0},
		{100, false, true, 1},
		{medium, true, false, 2 + medium/skipBytes},
		{medium, true, true, 2 + medium/skipBytes},
		{medium, false, false, medium / skipBytes},
		{medium, false, true, 1 + medium/skipBytes},
		{maxCached + 1, true, true, 2}, // in the value log
	} {
		e := open(t, Options{Dir: t.TempDir(), Sync: skipSync})
		var b Batch
		for i := range keys {
			key := fmt.Sprint(i)
			if commit(t, e, key, noise(i, c.size)); c.delete {
				b.Delete([]byte(key))
			} else {
				b.Put([]byte(key))
			}
		}
		checkpoint(t, e)
		if err := e.Commit(&b); err != nil {
			t.Fatal(err)
		}
		if c.flushed {
			checkpoint(t, e)
		}
		v := e.View()
		for _, reverse := range []bool{false, true} {
			if skipped, _ := countSkips(t, v, reverse, math.MaxInt); skipped != keys*c.each {
				t.Errorf("%+v, reverse %v: %d skips", c, reverse, skipped)
			}
			if skipped, atLimit := countSkips(t, v, reverse, 2*keys); atLimit != (c.size == medium) || skipped > 2*(keys+c.each) {
				t.Errorf("%+v, reverse %v: a page has %d skips, and is at its limit: %v", c, reverse, skipped, atLimit)
			}
		}
		v.Close()
		mustClose(t, e)
	}
}

// The keys have more versions than the smaller limits, and the delta has live keys among flushed deletions.
func TestIteratePageResumes(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), Sync: skipSync})
	live := map[string]bool{}
	for round, step := range []int{1, 1, 1, 1, 2, 3, 5} {
		checkpoint(t, e)
		var b Batch
		for i := 0; i < 60; i += step {
			key := fmt.Sprintf("k%02d", i)
			if live[key] = true; round < 4 || i%4 == 0 && round == 6 {
				b.Put([]byte(key))
			} else {
				b.Delete([]byte(key))
				delete(live, key)
			}
		}
		if err := e.Commit(&b); err != nil {
			t.Fatal(err)
		}
	}
	v := e.View()
	defer v.Close()
	want := slices.Sorted(maps.Keys(live))
	for _, reverse := range []bool{false, true} {
		for limit := range 30 {
			var got []string
			for lo, hi, more := []byte("k"), []byte("l"), true; more; {
				it := v.IteratePage(lo, hi, reverse, limit)
				for it.Next() {
					got = append(got, string(it.Key()))
				}
				if more = errors.Is(it.Err(), ErrSkipLimit); reverse {
					hi = slices.Clone(it.Key())
				} else {
					lo = append(slices.Clone(it.Key()), 0)
				}
				if it.Close(); it.Skipped() > limit+7 || more && it.Skipped() <= limit {
					t.Fatalf("%d skips with a limit of %d", it.Skipped(), limit)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("reverse %v, limit %d: %v, want %v", reverse, limit, got, want)
			}
		}
		slices.Reverse(want)
	}
}

// Every key is overwritten and every SSTable replaced, or the keys are dropped, while the iterator is open.
func TestLongIteratorReleasesReplacedSSTables(t *testing.T) {
	const size = 8000
	keys := 2 * renewBytes / size
	for _, drop := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			e := open(t, Options{Dir: dir, Sync: skipSync})
			defer mustClose(t, e)
			putEvery(t, e, keys, 1, size)
			must.Succeed(t, e.onFlusher(e.checkpointToTable))
			first := e.tree.Tables()[0].ID
			v := e.View()
			defer v.Close()
			it := v.Iterate(nil, nil, false)
			defer it.Close()
			putEvery(t, e, keys+1, 1, 10)
			must.Succeed(t, e.onFlusher(e.checkpointToTable))
			must.Succeed(t, e.tree.MergeLevel0())
			if drop {
				must.Succeed(t, e.Drop(t.Context(), []Span{{[]byte("k"), []byte("l")}}))
			}
			read, want := 0, noise(0, size)
			for ; it.Next(); read++ {
				if string(it.Key()) != fmt.Sprintf("k%08d", read) || string(must.Get(it.Value())) != want {
					t.Fatalf("drop %v: entry %d is wrong, and has the key %q", drop, read, it.Key())
				}
				if _, err := os.Stat(table.NewFilename(first, dir)); read == 0 || read == keys-1 {
					if kept := err == nil; kept != (read == 0 || drop) {
						t.Errorf("drop %v: at entry %d, the replaced SSTable exists: %v", drop, read, kept)
					}
				}
			}
			if read != keys || it.Err() != nil {
				t.Errorf("drop %v: read %d of %d keys: %v", drop, read, keys, it.Err())
			}
		})
	}
}
