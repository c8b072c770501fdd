package engine

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLevels(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	small, large := (&Options{MemoryBudget: 256 * mib}).plan(), (&Options{MemoryBudget: 16 * gib}).plan()
	for _, c := range []struct {
		plan  plan
		total uint64
		want  levels
	}{
		{small, gib, levels{low: 240 * mib, tight: 144 * mib, full: 120 * mib}},
		{small, 100 * gib, levels{low: 5 * gib, tight: 576 * mib, full: 336 * mib}},
		{large, 1000 * gib, levels{low: 50 * gib, tight: 2304 * mib, full: 1344 * mib}},
	} {
		if got := c.plan.levels(c.total); got != c.want {
			t.Errorf("of %d MiB: %d, %d and %d MiB", c.total/mib, got.low/mib, got.tight/mib, got.full/mib)
		}
	}
}

// disk is one whose free space a test sets.
type disk struct{ free atomic.Uint64 }

func newDisk(free uint64) *disk {
	d := &disk{}
	d.free.Store(free)
	return d
}

func (d *disk) space(string) (Space, error) { return Space{Free: d.free.Load(), Total: 1 << 40}, nil }

// On a full disk, a store opens and serves reads. Commits wait in memory, up to its limit, and are flushed once
// space is freed.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(1 << 40)
		opts := Options{Dir: dir, FreeSpace: d.space, Fatal: func(err error) { t.Errorf("fatal: %v", err) }}
		e, err := Open(opts)
		if err != nil {
			t.Fatal(err)
		}
		commit(t, e, "before", "1")
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		d.free.Store(1 << 20)
		if e, err = Open(opts); err != nil {
			t.Fatal(err)
		}
		if _, spaceState, err := e.Space(); spaceState != Full || err != nil {
			t.Errorf("the disk is %v, %v", spaceState, err)
		}
		if got, err := e.Get([]byte("before")); string(got) != "1" {
			t.Errorf("got %q, %v", got, err)
		}
		if err := e.Checkpoint(); !errors.Is(err, ErrDiskFull) {
			t.Errorf("Checkpoint: %v", err)
		}
		e.plan.delta = 100 << 10
		const writes = 30
		var done atomic.Int32
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for i := range writes {
				commit(t, e, fmt.Sprint(i), string(make([]byte, 10<<10)))
				done.Add(1)
			}
		}()
		time.Sleep(time.Hour)
		if n := done.Load(); n < 10 || n == writes {
			t.Errorf("%d commits went through", n)
		}
		if debt := e.Debt(); debt != 1 {
			t.Errorf("the debt is %v while commits wait", debt)
		}
		if got, err := e.Get([]byte("0")); len(got) != 10<<10 {
			t.Errorf("got %d bytes, %v", len(got), err)
		}
		d.free.Store(1 << 40)
		<-ended
		checkpoint(t, e)
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// On a nearly full disk, deletions free space even without further writes.
func TestDeletionsFreeSpace(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(500 << 20)
		e, err := Open(Options{Dir: dir, FreeSpace: d.space, memtable: 1 << 20, large: 20_000, valueFile: 1 << 20, sweep: 4 << 20})
		if err != nil {
			t.Fatal(err)
		}
		if _, spaceState, _ := e.Space(); spaceState != Tight {
			t.Fatalf("the disk is %v: the test proves nothing", spaceState)
		}
		size := func() (tables, values uint64) {
			for _, table := range e.db.Tables() {
				tables += uint64(table.OnDiskSize)
			}
			return tables, e.values.Length()
		}
		each := func(do func(b *Batch, key []byte, size int)) {
			for i := range 1_000 {
				var b Batch
				do(&b, fmt.Appendf(nil, "small%08d", i), 10_000)
				if i%10 == 0 {
					do(&b, fmt.Appendf(nil, "large%08d", i), 100_000)
				}
				if err := e.Commit(&b); err != nil {
					t.Fatal(err)
				}
			}
			checkpoint(t, e)
		}
		each(func(b *Batch, key []byte, size int) { b.Put(key, []byte(noise(0, size))) })
		time.Sleep(time.Minute)
		if tables, values := size(); tables < 8<<20 || values < 9<<20 {
			t.Fatalf("%d bytes in tables and %d in values: the test proves nothing", tables, values)
		}
		each(func(b *Batch, key []byte, _ int) { b.Delete(key) })
		for range 30 {
			time.Sleep(10 * time.Second)
			checkpoint(t, e)
		}
		if tables, values := size(); tables > 3<<20 || values > 3<<20 {
			t.Errorf("%d bytes are left in tables and %d in values", tables, values)
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}
