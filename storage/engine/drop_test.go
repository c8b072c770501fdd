package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/table"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// dropSpans has the keys that begin with m.
var dropSpans = []Span{{[]byte("m005"), []byte("n")}, {[]byte("m"), []byte("m005")}}

// dropFixture has keys before, in and after dropSpans. Level 0 and the memtable hide older versions in the last
// level, some of which point to collected files of the value log.
type dropFixture struct {
	*Engine
	disk *disk
	want map[string]string
}

func newDropFixture(t *testing.T, opts Options) *dropFixture {
	opts.Dir, opts.large, opts.valueFile = filepath.Join(t.TempDir(), "store"), 2000, 8<<10
	if opts.Sync == nil {
		opts.Sync = func(string) error { return nil }
	}
	f := &dropFixture{disk: newDisk(1 << 40)}
	f.Engine = openOn(t, f.disk, opts)
	t.Cleanup(func() { _ = f.Close() })
	for round, step := range []int{1, 5, 10, 20} {
		var b Batch
		for i := 0; i < 100; i += step {
			key, size := fmt.Appendf(nil, "m%03d", i), 1000
			if i%10 == 0 {
				size = 3000
			}
			if b.Put(key, []byte(noise(100*round+i, size))); round == 1 && i%10 == 5 {
				b.Delete(key)
			}
		}
		b.Put(fmt.Append(nil, "a", round))
		b.Delete(fmt.Append(nil, "a", round-1))
		b.Put([]byte("n"), fmt.Append(nil, round))
		must.Succeed(t, f.Commit(&b))
		if round < 3 {
			must.Succeed(t, f.onFlusher(f.checkpointToTable))
		}
		if round == 0 {
			must.Succeed(t, f.tree.MergeLevel0())
			last := f.tree.Tables()[0]
			must.Succeed(t, f.tree.Rewrite(last.Level, last.ID, 10<<10))
		}
	}
	idle(t, f.Engine)
	f.want = contents(t, f.Engine)
	return f
}

// remaining checks that only dropped keys have vanished and that none has changed. It returns how many are left.
func (f *dropFixture) remaining(t *testing.T, e *Engine) (n int) {
	t.Helper()
	got := contents(t, e)
	for key, value := range f.want {
		if _, ok := got[key]; key[0] == 'm' && ok {
			n++
		} else if key[0] == 'm' {
			got[key] = value
		}
	}
	if !maps.Equal(got, f.want) {
		t.Fatalf("the store has %.4q, want %.4q", got, f.want)
	}
	must.Succeed(t, e.Verify(t.Context(), func(int64) {}))
	return n
}

func (f *dropFixture) dropAll(t *testing.T, e *Engine) {
	t.Helper()
	must.Succeed(t, e.Drop(t.Context(), dropSpans))
	if n := f.remaining(t, e); n > 0 {
		t.Fatalf("%d keys remain", n)
	}
}

// recover opens what an interrupted drop has left, and finishes it.
func (f *dropFixture) recover(t *testing.T, dir string) (remained int) {
	t.Helper()
	opts := Options{Dir: dir, Sync: func(string) error { return nil }}
	if damage, err := VerifyDir(t.Context(), opts, func(int64) {}); err != nil || len(damage) > 0 {
		t.Fatalf("VerifyDir = %v, %v", damage, err)
	}
	e := openOn(t, f.disk, opts)
	defer mustClose(t, e)
	remained = f.remaining(t, e)
	f.dropAll(t, e)
	return remained
}

func TestDropFreesSpaceAfterOpenIterators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDropFixture(t, Options{Sealer: newSealer(t)})
		before, view := f.Size(), f.View()
		it := view.Iterate(nil, nil, false)
		_, err := f.Get([]byte("m001")) // fills the cache
		must.Succeed(t, err)
		f.Prefetch([]byte("m002"))
		f.dropAll(t, f.Engine)
		for _, key := range []string{"m001", "m002"} {
			_, now := f.Get([]byte(key))
			if _, old := view.Get([]byte(key)); !errors.Is(now, ErrNotFound) || !errors.Is(old, ErrDropped) {
				t.Errorf("%s: Get = %v, and %v in an earlier view", key, now, old)
			}
		}
		idle(t, f.Engine)
		got := map[string]string{}
		for it.Next() {
			value, _ := it.Value()
			got[string(it.Key())] = string(value)
		}
		if !maps.Equal(got, f.want) {
			t.Errorf("an open iterator saw %.4q, %v", got, it.Err())
		}
		it.Close()
		view.Close()
		if idle(t, f.Engine); f.Size() > before/10 {
			t.Errorf("%d of %d bytes remain", f.Size(), before)
		}
	})
}

func TestDropIsInterruptedAtEachSync(t *testing.T) {
	states := map[int]bool{}
	for step, reached := int32(1), true; reached; step++ {
		synctest.Test(t, func(t *testing.T) {
			var countdown atomic.Int32
			var f *dropFixture
			var crashed string
			f = newDropFixture(t, Options{Fatal: func(error) {}, Sync: func(string) error {
				if countdown.Add(-1) != 0 {
					return nil
				}
				crashed = powerCut(t, f.opts.Dir, logs(t, f.opts.Dir), rand.New(rand.NewPCG(0, 0)))
				return syscall.EIO
			}})
			countdown.Store(step)
			err := f.Drop(t.Context(), dropSpans)
			if reached = countdown.Swap(0) <= 0; reached != errors.Is(err, syscall.EIO) {
				t.Errorf("sync %d: Drop = %v", step, err)
			}
			if f.failure() == nil {
				f.remaining(t, f.Engine)
			}
			_ = f.Close()
			if f.recover(t, f.opts.Dir); reached {
				states[f.recover(t, crashed)] = true
			}
		})
	}
	if len(states) < 5 {
		t.Errorf("the crashes left only these numbers of keys: %v", states)
	}
}

func TestDropOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDropFixture(t, Options{})
		all := f.remaining(t, f.Engine)
		f.disk.free.Store(uint64(f.margin()) - 1)
		if err := f.Drop(t.Context(), dropSpans); !errors.Is(err, ErrDiskFull) || f.remaining(t, f.Engine) != all {
			t.Errorf("without a checkpoint, Drop = %v", err)
		}
		f.disk.free.Add(1)
		if err := f.Drop(t.Context(), dropSpans); !errors.Is(err, ErrDiskFull) || f.remaining(t, f.Engine) > all/2 {
			t.Errorf("without space for a rewrite, Drop = %v and leaves %d keys", err, f.remaining(t, f.Engine))
		}
		f.disk.free.Store(1 << 40)
		f.dropAll(t, f.Engine)
	})
}

func TestDropWaitsForACompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		f := newDropFixture(t, Options{compacts: func() {
			if slow.Swap(false) {
				time.Sleep(time.Minute)
			}
		}})
		slow.Store(true)
		merged := make(chan error, 1)
		go func() { merged <- f.tree.MergeLevel0() }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := f.Drop(ctx, dropSpans); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Drop = %v", err)
		}
		f.dropAll(t, f.Engine)
		must.Succeed(t, <-merged)
	})
}

func TestDropOfDamagedTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDropFixture(t, Options{Damaged: func() {}})
		var shared string
		for _, s := range f.tree.Tables() {
			if path := table.NewFilename(s.ID, f.opts.Dir); s.Level > 0 && s.Right[0] == 'm' {
				if flipBit(t, path, 800); s.Left[0] != 'm' {
					shared = path
				}
			}
		}
		if err := f.Drop(t.Context(), dropSpans); !errors.Is(err, ErrDamagePending) || !f.DamagePending(shared) {
			t.Fatalf("Drop = %v", err)
		}
		flipBit(t, shared, 800)
		discardAll(t, f.Engine)
		f.remaining(t, f.Engine)
		f.dropAll(t, f.Engine)
	})
}

// drop is an action of TestModel.
func (m *model) drop(t *rapid.T) {
	lo, hi := drawKey(t, "lo"), drawKey(t, "hi")
	if err := m.e.Drop(context.Background(), []Span{{[]byte(lo), []byte(hi)}}); err != nil {
		t.Fatal(err)
	}
	if lo >= hi || m.dir == "" {
		return
	}
	for _, v := range m.views {
		it := v.view.Iterate(nil, []byte(lo+"\x00"), false)
		more := it.Next()
		if it.Close(); more || !errors.Is(it.Err(), ErrDropped) {
			t.Fatalf("an earlier view reads dropped keys: %v", it.Err())
		}
		compareRange(t, v, nil, []byte(lo), false)
		compareRange(t, v, []byte(hi), nil, true)
	}
	m.closeViews()
	left := contents(t, m.e)
	maps.DeleteFunc(m.now, func(key, value string) bool {
		_, exists := left[key]
		mayHaveMoved := exists && (len(value) >= m.e.opts.large || m.logged[key])
		return lo <= key && key < hi && !mayHaveMoved
	})
	m.checkpoint(t)
}
