package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

const diskDelay = time.Millisecond

func coldKey(i int) []byte { return fmt.Appendf(nil, "key%05d", i) }

// coldStore has n uncached values on a slow disk. It must be in a bubble.
func coldStore(t *testing.T, n int, value string) *Engine {
	e := onDisk(t)
	for i := range n {
		commit(t, e, string(coldKey(i)), value)
	}
	checkpoint(t, e)
	e.InjectReadDelay(diskDelay)
	return e
}

// diskWaits returns how many reads in a row f has waited for.
func diskWaits(f func()) int {
	began := time.Now()
	f()
	return int(time.Since(began) / diskDelay)
}

func TestPrefetchesOverlap(t *testing.T) {
	for _, value := range []string{"", "small", strings.Repeat("v", maxCached+1)} {
		synctest.Test(t, func(t *testing.T) {
			const n = maxPrefetchers
			e := coldStore(t, n-1, value)
			view := e.View()
			defer view.Close()
			for _, store := range []interface {
				Prefetch([]byte)
				Get([]byte) ([]byte, error)
			}{view, e} {
				for i := range n {
					store.Prefetch(coldKey(i))
				}
				synctest.Wait()
				waits := diskWaits(func() {
					for i := range n {
						if got, err := store.Get(coldKey(i)); i < n-1 && (got == nil || string(got) != value) || errors.Is(err, ErrNotFound) != (i == n-1) {
							t.Fatalf("key %d = %.10q, %v", i, got, err)
						}
					}
				})
				if synctest.Wait(); waits != 1 || e.prefetches.bytes != 0 || e.prefetches.count.Load() != 0 {
					t.Errorf("%T waited for %d reads, and left %d bytes", store, waits, e.prefetches.bytes)
				}
			}
		})
	}
}

func TestPrefetchNeverChangesAResult(t *testing.T) {
	for _, flush := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			e := coldStore(t, 2, "old")
			before := e.View()
			defer before.Close()
			for i := range 3 {
				e.Prefetch(coldKey(i))
			}
			time.Sleep(2 * diskDelay)
			var b Batch
			b.Put(coldKey(0), []byte("new"))
			b.Delete(coldKey(1))
			b.Put(coldKey(2), []byte("added"))
			if err := e.Commit(&b); err != nil {
				t.Fatal(err)
			}
			if flush {
				checkpoint(t, e)
			}
			for i, want := range [][2]string{{"new", "old"}, {"", "old"}, {"added", ""}} {
				now, _ := e.Get(coldKey(i))
				then, _ := before.Get(coldKey(i))
				if got := [2]string{string(now), string(then)}; got != want {
					t.Errorf("flush %v, key %d: got %q, want %q", flush, i, got, want)
				}
			}
		})
	}
}

func TestPrefetchDoesNotHideAnIngestedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: t.TempDir()})
		defer mustClose(t, e)
		commit(t, e, "a", "v")
		checkpoint(t, e)
		e.Prefetch([]byte("m00000000"))
		synctest.Wait()
		if !load(t, e, loadBatch("m")) {
			t.Error("the batch was not ingested")
		}
		checkLoaded(t, e, "m")
	})
}

func TestPrefetchesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := coldStore(t, 100, strings.Repeat("v", 40<<10))
		p := &e.prefetches
		for i := range 10_000 {
			e.Prefetch(coldKey(i % 5000))
		}
		for range 100 {
			synctest.Wait()
			p.mu.Lock()
			if p.workers > maxPrefetchers || p.bytes > p.limit {
				t.Errorf("%d workers hold %d bytes", p.workers, p.bytes)
			}
			p.mu.Unlock()
			time.Sleep(diskDelay)
		}
		// Results that nobody has taken make room for new ones.
		e.Prefetch(coldKey(5000))
		time.Sleep(2 * diskDelay)
		if waits := diskWaits(func() { _, _ = e.Get(coldKey(5000)) }); waits != 0 {
			t.Error("the prefetch was dropped")
		}
	})
}

func TestNeitherGetNorCloseWaitsForQueuedPrefetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := coldStore(t, 1, "v")
		for i := 1000; i >= 0; i-- {
			e.Prefetch(coldKey(i))
		}
		if waits := diskWaits(func() { _, _ = e.Get(coldKey(0)) }); waits != 1 {
			t.Errorf("Get waited for %d reads", waits)
		}
		if waits := diskWaits(func() { mustClose(t, e) }); waits > 1 || e.prefetches.workers != 0 {
			t.Errorf("Close waited for %d reads, and left %d workers", waits, e.prefetches.workers)
		}
		if e.Prefetch(coldKey(2000)); e.prefetches.workers != 0 {
			t.Error("a closed store prefetches")
		}
	})
}

func TestReadReportsDamageThatAPrefetchMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := Open(Options{Dir: t.TempDir(), large: 1000, valueFile: 10_000, sweep: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		commit(t, e, "a", strings.Repeat("v", 5000))
		checkpoint(t, e)
		flipBit(t, filepath.Join(e.opts.Dir, "00000001.values"), 8*12)
		e.Prefetch([]byte("a"))
		synctest.Wait()
		if _, err := e.Get([]byte("a")); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("got %v", err)
		}
	})
}

func TestFlushOverlapsLookupsOfDeletedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 3 * deletionChunk
		e := coldStore(t, n/2, "v")
		var b Batch
		for i := range n {
			if i%4 == 0 {
				b.Put(coldKey(i), []byte("kept"))
			} else {
				b.Delete(coldKey(i))
			}
		}
		if err := e.Commit(&b); err != nil {
			t.Fatal(err)
		}
		if waits := diskWaits(func() { checkpoint(t, e) }); waits > 2*n/deletionReaders {
			t.Errorf("the flush waited for %d reads", waits)
		}
		view := e.View()
		defer view.Close()
		if left := list(t, view, nil, nil, false); strings.Count(left, "=kept") != n/4 || strings.Contains(left, "=v") {
			t.Errorf("left %s", left)
		}
	})
}
